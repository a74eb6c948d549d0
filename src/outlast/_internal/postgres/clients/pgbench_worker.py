"""Records pgbench's transactions from its progress lines.

A progress line gives only a rate, so all the transactions that it covers are recorded at the time it is read.
"""

from __future__ import annotations

import re
import signal
import subprocess
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients.own_program import ProgramWorker
from outlast._internal.results.history.op import Outcome

PROGRESS_LINE: Final = re.compile(r"progress: ([0-9.]+) s, ([0-9.]+) tps")
_TOTAL: Final = re.compile(r"number of transactions actually processed: ([0-9]+)")
_ABORTED: Final = re.compile(r"client \d+ (script \d+ )?aborted")
_FINISH_S: Final = 2.0


class PgbenchWorker(ProgramWorker):
    """Runs pgbench. If pgbench stops committing, the transactions that it should have run are recorded as failed."""

    def __init__(self, config: WorkerConfig) -> None:
        super().__init__(config)
        self._last_tps = 0.0
        self._reported_s, self._counted, self._is_committing = 0.0, 0, False
        self._noted_ns = now_ns()
        self._alarm_ns = 0
        self._has_worked = self._has_lost_client = False

    def _once(self) -> tuple[int, str]:
        self._reported_s, self._counted, self._is_committing = 0.0, 0, False
        self._has_lost_client = False
        ended = super()._once()
        # Restart pgbench only if it has committed at least once: a script that never worked would fail again.
        self.restarts = self._has_worked
        return ended

    def _ask_to_end(self, process: subprocess.Popen[bytes], asked_ns: int) -> int:
        """Send SIGALRM first, which makes pgbench act as if its duration were over and print its total."""
        if self._has_lost_client and self._is_committing and process.poll() is None:
            self._has_lost_client = False
            # End pgbench, because only a restart reconnects an aborted client.
            process.send_signal(signal.SIGALRM)
        if self._stopped and self._is_committing and process.poll() is None:
            if not self._alarm_ns:
                self._alarm_ns = now_ns()
                process.send_signal(signal.SIGALRM)
            if seconds_between(self._alarm_ns, now_ns()) < _FINISH_S:
                return asked_ns
        return super()._ask_to_end(process, asked_ns)

    def _heard(self, line: str) -> str:
        self._log(line)
        self._has_lost_client |= bool(_ABORTED.search(line))
        if progress := PROGRESS_LINE.match(line):
            at_s, tps = float(progress[1]), float(progress[2])
            if tps:
                self._last_tps, self._is_committing = tps, True
                self._note_many(max(1, round(tps * (at_s - self._reported_s))), Outcome.OK)
            elif not self._stopped:
                self._is_committing = False
                self._note(
                    self._LINE_CLIENT, self._config.workload, Outcome.FAIL, "pgbench completed no transaction"
                )
            self._reported_s = at_s
        elif (total := _TOTAL.match(line)) and (self._is_committing or not self._counted):
            self._note_many(int(total[1]) - self._counted, Outcome.OK)
        return line

    def _note(self, client: int, f: str, outcome: Outcome, error: str) -> None:
        if client != self._LINE_CLIENT:
            super()._note(client, f, outcome, error)
            return
        due = (self._config.rate_per_s or self._last_tps) * seconds_between(self._noted_ns, now_ns())
        self._note_many(max(1, round(due)), outcome, error)

    def _note_many(self, count: int, outcome: Outcome, error: str = "") -> None:
        recorder = self._recorder
        f, tag = recorder.function(self._config.workload), recorder.tag(outcome, error=error)
        self._noted_ns = now_ns()
        for at_ns in range(self._noted_ns - 2 * count, self._noted_ns, 2):
            self._count += 1
            self._counted += outcome is Outcome.OK
            self._has_worked |= outcome is Outcome.OK
            recorder.invoke(self._LINE_CLIENT, f, self._count, at_ns)
            recorder.complete(self._LINE_CLIENT, tag, 0, at_ns + 1)

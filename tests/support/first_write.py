"""Runs a command exactly as written, and presses Ctrl-C once it has made its first write.

A test that shortens a command with options cannot show that the command's defaults work.
"""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import tempfile
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from program import Done, command, outlast
from residue import traces
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.run.load import is_probe_name
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import runs_folder, state_folder
from outlast._internal.results.history.access import writes
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import read_recent, recordings
from outlast._internal.results.history.store import RECORDINGS

START_TIMEOUT_S = 180.0
EXIT_TIMEOUT_S = 90.0
LAUNCHER_TIMEOUT_S = 2.0
POLL_S = 0.2

FAILED = 1
UNKNOWN = 2
INTERRUPTED = 130
VERDICT_WHEN_INTERRUPTED = {"soak": FAILED, "suite": UNKNOWN}
"""The commands that give an early end a verdict. All others exit with INTERRUPTED."""

CHECKS_THAT_WRITE = (
    "bootstrap",  # checklist: the dataset that was loaded is on every node
    "clinic-load",  # pgaf
    "end-to-end",  # integration
    "key-visible-on-all",  # consensus
    "lag",  # failover
    "open-transactions",  # application
    "same-bytes",  # replication
)
"""The first test of each suite that passes only after a write. These tests are code, so they leave no recording."""


@dataclass(frozen=True)
class RunningCommand:
    """A command in a process group of its own, as a shell starts it."""

    process: subprocess.Popen[bytes]
    output_file: Path

    def output(self) -> str:
        return self.output_file.read_text(errors="replace")

    def wait_for(self, condition: Callable[[], object], what: str) -> None:
        """Wait until the condition holds. The test fails if the command exits first."""

        def holds() -> bool:
            code = self.process.poll()
            assert code is None, f"the command exited with {code} before {what}"
            return bool(condition())

        until(holds, what, START_TIMEOUT_S, POLL_S)

    def interrupt(self, expected_codes: Collection[int]) -> None:
        """Press Ctrl-C, and check that the command ends cleanly."""
        os.killpg(self.process.pid, signal.SIGINT)
        code = self.process.wait(scaled(EXIT_TIMEOUT_S))
        assert code in expected_codes, f"the command exited with {code} after Ctrl-C"
        assert "Traceback" not in self.output(), "the command printed a traceback"


@contextmanager
def started(line: str) -> Iterator[RunningCommand]:
    """Start ``outlast LINE``. Any error in the block is reported together with the command's output."""
    with tempfile.NamedTemporaryFile(prefix="outlast-output-") as output:
        process = subprocess.Popen(
            command(*shlex.split(line)),
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
        running = RunningCommand(process, Path(output.name))
        try:
            yield running
        except BaseException as error:  # pytest's timeout is not an Exception
            error.add_note(f"$ outlast {line}\n{running.output()}")
            raise
        finally:
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(scaled(EXIT_TIMEOUT_S))
            process.kill()
            process.wait()


def run_to_first_write(line: str) -> None:
    """Interrupt ``outlast LINE`` after its first acknowledged write, and check that it removes the labs it started."""
    earlier_labs = lookup.labs()
    earlier_recordings = _workload_recordings()
    with started(line) as running:

        def has_written() -> bool:
            output = running.output()
            assert not re.search(r"^FAIL ", output, re.MULTILINE), "a test failed before the first write"
            new_recordings = _workload_recordings() - earlier_recordings
            return _has_acknowledged_write(new_recordings) or _has_passed_a_check_that_writes(output)

        running.wait_for(has_written, "its first acknowledged write")
        running.interrupt([VERDICT_WHEN_INTERRUPTED.get(line.split()[0], INTERRUPTED)])
        if earlier_labs:
            assert lookup.labs() == earlier_labs, f"the labs are now {lookup.labs()}, not {earlier_labs}"
        else:
            assert_nothing_left()


def run_to_end(line: str) -> Done:
    """Run ``outlast LINE``, which must succeed."""
    done = outlast(*shlex.split(line), timeout_s=300)
    transcript = f"$ outlast {line}\n{done.out}{done.err}"
    assert done.code == 0, f"the command exited with {done.code}\n{transcript}"
    assert "Traceback" not in done.err, transcript
    return done


def write_a_row() -> None:
    """Commit a row in the only running lab."""
    run_to_end("psql -- -c 'CREATE TABLE first_write AS SELECT 1 AS id'")


def assert_nothing_left() -> None:
    """Check that no lab, process or mount remains.

    If Ctrl-C arrives while a lab is being launched, its launcher ends by itself just after the command.
    """
    assert lookup.labs() == (), f"labs were left behind: {lookup.labs()}"
    try:
        until(lambda: not traces(state_folder()), "the last process to end", LAUNCHER_TIMEOUT_S, POLL_S)
    except AssertionError as error:
        error.add_note(f"left behind: {traces(state_folder())}")
        raise


@contextmanager
def labs_removed() -> Iterator[None]:
    """Remove the labs that a failed test leaves running."""
    try:
        yield
    finally:
        if lookup.labs():
            outlast("down", "--all")


def _workload_recordings() -> set[Path]:
    """Return the recordings of all runs. Outlast's own probes are left out: they write even if the workload cannot."""
    found: set[Path] = set()
    for folder in runs_folder().glob(f"**/{RECORDINGS}"):
        found.update(path for path in recordings(folder) if not is_probe_name(path.name))
    return found


def _has_acknowledged_write(paths: Collection[Path]) -> bool:
    ops = read_recent(paths, since_ns=0)
    return bool((writes(ops) & ops.outcome_is(Outcome.OK)).any())


def _has_passed_a_check_that_writes(output: str) -> bool:
    passed = re.findall(r"^PASS +([\w-]+):", output, re.MULTILINE)
    return any(name in CHECKS_THAT_WRITE for name in passed)

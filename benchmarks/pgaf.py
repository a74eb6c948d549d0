"""``bench pgaf``: the run time of the example specification, compared with the sum of its sleeps and timeouts."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from benchmarks.case import Case
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import HarnessError
from outlast._internal.systems.pg_auto_failover.pgaf.interpreter import TIMEOUT_S
from outlast._internal.systems.pg_auto_failover.pgaf.language import PgafCommand, load_pgaf

EXAMPLE = Path(__file__).parents[1] / "examples" / "power-failure.pgaf"


def cases() -> list[Case]:
    """Run the specification once, as a user would. It takes about 30 seconds."""
    allowed_s = sum(_allowed_s(command) for _, commands in load_pgaf(EXAMPLE).steps for command in commands)
    start = now_ns()
    argv = [sys.executable, "-m", "outlast._internal.frontends.cli.main", "drill", str(EXAMPLE)]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    if done.returncode:
        raise HarnessError(f"{EXAMPLE.name} did not pass: {(done.stdout or done.stderr).strip()}")
    return [
        Case(EXAMPLE.stem, seconds_between(start, now_ns()), "s", allowed_s, "sum of its timeouts and sleeps")
    ]


def _allowed_s(command: PgafCommand) -> float:
    """Return the duration of a sleep or the timeout of a wait. Each is the last argument."""
    is_timed = command.kind == "sleep" or command.kind.startswith("wait_")
    return float(command.arguments[-1] or TIMEOUT_S) if is_timed else 0.0

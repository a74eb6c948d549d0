"""The janitor runs what a killed Outlast had registered, and nothing else."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from waiting import until

from outlast._internal.places.kubernetes import janitor, janitor_process

OUTLAST = """
import os, signal
from outlast._internal.places.kubernetes import janitor

def register(name):
    return janitor.register(name, ["sh", "-c", f"echo {name} >> undone"])

register("before").dismiss()
register("relay")
healed = register("healed")
register("cordon")
healed.dismiss()
os.killpg(0, signal.SIGKILL)
"""


def command(script: str, done_if: str = "") -> janitor_process.Command:
    return {"what": "undo", "argv": ["sh", "-c", script], "done_if": done_if, "timeout_s": 30}


def test_it_outlives_the_process_group_and_undoes_the_newest_first(tmp_path: Path) -> None:
    killed = subprocess.run(
        [sys.executable, "-c", OUTLAST],
        cwd=tmp_path,
        env=os.environ | {"OUTLAST_STATE": str(tmp_path)},
        start_new_session=True,
        check=False,
    )
    assert killed.returncode == -signal.SIGKILL
    log = tmp_path / janitor.LOG_NAME
    until(lambda: log.exists() and "relay: done" in log.read_text(), "the janitor's log")
    assert (tmp_path / "undone").read_text().split() == ["cordon", "relay", "cordon", "relay"]


def test_a_command_that_fails_is_retried_and_delays_no_other(tmp_path: Path) -> None:
    commands = [command(f"test -e {tmp_path}/second"), command(f"touch {tmp_path}/second")]
    assert janitor_process.run_all(commands, time.monotonic() + 60) == []


def test_a_failure_is_reported_at_the_deadline_unless_it_means_done() -> None:
    denied, gone = (
        command("echo Forbidden >&2; false", "NotFound"),
        command("echo NotFound >&2; false", "NotFound"),
    )
    assert janitor_process.run_all([denied, gone], 0) == [(denied, "Forbidden")]


def test_a_line_that_was_cut_short_is_ignored() -> None:
    assert janitor_process.registered(['[0, {"what": "a"}]\n', '[1, {"wh']) == [{"what": "a"}]

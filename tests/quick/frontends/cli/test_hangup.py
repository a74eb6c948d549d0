"""A command still cleans up when its terminal closes, although it can no longer print there."""

import os
import pty
import signal
import subprocess
import sys
from pathlib import Path

from waiting import until

COMMAND = """
import asyncio, pathlib, sys
from outlast._internal.frontends.cli.output import run_async

async def work():
    try:
        pathlib.Path("started").touch()
        await asyncio.Event().wait()
    finally:
        print("removing the lab", file=sys.stderr, flush=True)
        pathlib.Path("removed").touch()

run_async(work())
"""


def test_progress_messages_do_not_stop_the_clean_up_after_a_hangup(tmp_path: Path) -> None:
    controller, terminal = pty.openpty()
    with subprocess.Popen([sys.executable, "-c", COMMAND], cwd=tmp_path, stderr=terminal) as process:
        try:
            os.close(terminal)
            until((tmp_path / "started").exists, "the command to start", 30)
            os.close(controller)
            process.send_signal(signal.SIGHUP)
            process.wait(30)
        finally:
            process.kill()
    assert (tmp_path / "removed").exists()

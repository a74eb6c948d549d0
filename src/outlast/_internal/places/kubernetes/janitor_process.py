"""The janitor: waits for Outlast to end, then runs the undo commands that are still registered. See ``janitor.py``.

It runs as a script with the standard library only, so it starts in milliseconds. Each line on stdin is
``[KEY, COMMAND]`` to register a command or ``[KEY, null]`` to dismiss it.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

GIVE_UP_S: Final = 600.0
RETRY_S: Final = 1.0
RETRY_MAX_S: Final = 30.0
IN_FLIGHT_S: Final = 3.0
"""The delay, in seconds, before all undo commands run a second time.

A kubectl that Outlast started just before it died may make its change after the first round of undo commands. The
second round undoes that change.
"""

Command = dict[str, Any]


def registered(lines: Iterable[str]) -> list[Command]:
    """Return the commands that were not dismissed, newest first."""
    commands: dict[int, Command | None] = {}
    for line in lines:
        # A line is incomplete if Outlast died while writing it. That is safe to skip, because Outlast registers an
        # undo command before it makes the change.
        with contextlib.suppress(ValueError):
            key, commands[key] = json.loads(line)
    return [command for command in reversed(commands.values()) if command]


def attempt(command: Command) -> str:
    """Run a command once. Return why it failed, or ""."""
    try:
        done = subprocess.run(
            command["argv"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=command["timeout_s"],
            check=False,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    if done.returncode == 0 or (command["done_if"] and re.search(command["done_if"], done.stderr)):
        return ""
    return " ".join(done.stderr.split()) or f"exit status {done.returncode}"


def run_all(commands: list[Command], deadline: float) -> list[tuple[Command, str]]:
    """Run commands in order, retrying failures. Return the commands that still fail at the deadline, with reasons."""
    pause_s = RETRY_S
    while True:
        failed = [(command, reason) for command in commands if (reason := attempt(command))]
        if not failed or time.monotonic() > deadline:
            return failed
        commands = [command for command, _reason in failed]
        time.sleep(pause_s)
        pause_s = min(2 * pause_s, RETRY_MAX_S)


def main(log: Path) -> None:
    """Wait until stdin closes, undo what is left, and log the result."""
    if not (commands := registered(sys.stdin)):
        return
    deadline = time.monotonic() + GIVE_UP_S
    if not (failed := run_all(commands, deadline)):
        time.sleep(IN_FLIGHT_S)
        failed = run_all(commands, deadline)
    reasons = {id(command): reason for command, reason in failed}
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("a") as file:
        for command in commands:
            reason = reasons.get(id(command))
            result = f"FAILED: {reason}; command: {shlex.join(command['argv'])}" if reason else "done"
            print(time.strftime("%Y-%m-%d %H:%M:%S"), f"{command['what']}: {result}", file=file)


if __name__ == "__main__":
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda _number, _frame: None)  # survive the signals that end Outlast
    if os.fork() == 0:  # detach, so that killing Outlast's process tree spares the janitor
        main(Path(sys.argv[1]))

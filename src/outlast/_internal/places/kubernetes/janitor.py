"""Undoes Outlast's changes to Kubernetes if Outlast dies, even from a SIGKILL to its process group.

Register the command that undoes a change before making the change, and dismiss it once the change is undone:

    undo = janitor.register("delete the pod relay", ["kubectl", ..., "delete", "pod", "relay", "--ignore-not-found"])
    ...
    undo.dismiss()

The commands are sent through a pipe to a detached process (``janitor_process.py``), which runs the remaining
ones when the pipe closes. That process exists only while a command is registered. If this machine dies too,
``leftovers.py`` later finds the cordons and Outlast's pods.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.errors import HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.state import state_folder

LOG_NAME: Final = "janitor.log"
"""The file, in Outlast's state directory, in which the cleanup process logs what it undid and failed to undo."""
COMMAND_TIMEOUT_S: Final = 30.0
START_TIMEOUT_S: Final = 10.0

_PROGRAM: Final = Path(__file__).with_name("janitor_process.py")


class _Journal:
    """The registered undo commands, and the pipe to the janitor: the process that runs them if Outlast dies."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._keys = itertools.count()
        self._commands: dict[int, dict[str, Any]] = {}
        self._pipe: int | None = None

    def add(self, command: dict[str, Any]) -> int:
        with self._lock:
            key = next(self._keys)
            try:
                if not self._send(key, command):
                    self._pipe = _start()
                    for entry in {**self._commands, key: command}.items():
                        if not self._send(*entry):
                            raise OSError("it exited immediately")
            except (OSError, subprocess.SubprocessError) as error:
                raise HostError(
                    f"cannot start the process that cleans up if Outlast is killed: {error}"
                ) from error
            self._commands[key] = command
            return key

    def remove(self, key: int) -> None:
        with self._lock:
            if self._commands.pop(key, None) is not None:
                self._send(key, None)
            if not self._commands:
                self._close()

    def disown(self) -> None:
        """Close the pipe in a forked child, because an open copy would hide the parent's death from the janitor."""
        self._lock, self._commands = threading.Lock(), {}
        self._close()

    def _send(self, key: int, command: dict[str, Any] | None) -> bool:
        """Send a command, or None to dismiss one. Return False if there is no janitor or it was killed."""
        if self._pipe is not None:
            with contextlib.suppress(BrokenPipeError), open(self._pipe, "w", closefd=False) as pipe:
                print(json.dumps([key, command]), file=pipe, flush=True)
                return True
        self._close()
        return False

    def _close(self) -> None:
        if self._pipe is not None:
            os.close(self._pipe)
            self._pipe = None


_JOURNAL: Final = _Journal()
os.register_at_fork(after_in_child=_JOURNAL.disown)


@dataclass(frozen=True, slots=True)
class Undo:
    """A handle to an undo command that is registered with the janitor."""

    key: int

    def dismiss(self) -> None:
        """Withdraw the command, because the change is undone or was never made. Safe to call again."""
        _JOURNAL.remove(self.key)


def register(what: str, argv: Sequence[str], *, done_if: str = "", timeout_s: float = 0.0) -> Undo:
    """Register a command that runs if this process ends without dismissing it.

    Commands run newest first, in this process's environment and directory. A failing command is retried for ten
    minutes. Each command must be safe to repeat, to run when the change was never made, and to run concurrently
    with a later Outlast process.

    Args:
        what: A description for the log, such as "uncordon node-2".
        argv: The command. A kubectl command must name its context and namespace explicitly. It must not contain a
            secret.
        done_if: A regular expression. A failure whose stderr matches it means that nothing is left to undo.
        timeout_s: The timeout of one attempt. The default is 30 s.

    Raises:
        HostError: The janitor cannot be started, so the change must not be made.
    """
    timeout_s = timeout_s or scaled(COMMAND_TIMEOUT_S)
    return Undo(_JOURNAL.add({"what": what, "argv": list(argv), "done_if": done_if, "timeout_s": timeout_s}))


def _start() -> int:
    """Start a janitor, wait until it has detached from this session and process tree, and return the pipe to it."""
    reading, writing = os.pipe()
    try:
        subprocess.run(
            [sys.executable, "-I", "-S", str(_PROGRAM), str(state_folder() / LOG_NAME)],
            stdin=reading,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            timeout=scaled(START_TIMEOUT_S),
            check=True,
        )
    except BaseException:
        os.close(writing)
        raise
    finally:
        os.close(reading)
    return writing

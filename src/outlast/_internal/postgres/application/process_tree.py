"""Finds the processes that a user's commands have started. Runs in a worker process on the clients' host.

Each command leads a POSIX session. A supervisor, such as uWSGI or honcho, gives its children sessions of their own, and
a daemon also leaves its parent, so both are followed too.
"""

from __future__ import annotations

import contextlib
import os
import resource
from collections.abc import Mapping
from pathlib import Path
from typing import Final, NamedTuple

# Positions in /proc/PID/stat after the command's name. See proc_pid_stat(5).
_PARENT: Final = 1
_SESSION: Final = 3
_START_TIME: Final = 19
_RLIMIT_LOCKS: Final = 10
_MANY_LOCKS: Final = 1 << 31


class _ListedProcess(NamedTuple):
    start_ticks: int
    pid: int
    parent: int
    session: int


def mark_descendants() -> int:
    """Give every process that this one starts from now on a mark, and return that.

    The mark is a value of RLIMIT_LOCKS, which every descendant inherits, and which Linux does not enforce.
    """
    _, hard = resource.getrlimit(_RLIMIT_LOCKS)
    mark = _MANY_LOCKS if hard == resource.RLIM_INFINITY else hard // 2
    resource.setrlimit(_RLIMIT_LOCKS, (mark, hard))
    return mark


class ProcessTree:
    """Follows the descendants of some commands, and remembers their labels after their parents have exited.

    Args:
        mark: The result of ``mark_descendants``. It identifies a daemon that left its parent before it was seen.
    """

    def __init__(self, mark: int | None = None) -> None:
        self._mark = mark
        self._labels: dict[int, str] = {}

    def labelled(self, commands: Mapping[int, str]) -> dict[int, str]:
        """Return the label of each process by its PID, given the label of each command by its session ID.

        A daemon whose command is unknown gets the label "".
        """
        processes = _oldest_first()
        sessions = {process.pid: process.session for process in processes}
        labels = {session: label for session, label in self._labels.items() if session in sessions.values()}
        labels.update(commands)
        for process in processes:
            if process.session in labels:
                continue
            parents_session = sessions.get(process.parent, 0)
            if parents_session in labels:
                labels[process.session] = labels[parents_session]
            elif self._is_daemon(process):
                labels[process.session] = ""
        self._labels = labels
        return {pid: labels[session] for pid, session in sessions.items() if session in labels}

    def _is_daemon(self, process: _ListedProcess) -> bool:
        if self._mark is None or process.session == os.getsid(0) or process.parent == os.getpid():
            return False
        try:
            return resource.prlimit(process.pid, _RLIMIT_LOCKS)[0] == self._mark
        except OSError:  # the process has exited, or belongs to another user
            return False


def _oldest_first() -> list[_ListedProcess]:
    processes = []
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):  # the process has exited
            fields = (entry / "stat").read_bytes().rpartition(b")")[2].split()
            start_ticks, parent, session = (int(fields[index]) for index in (_START_TIME, _PARENT, _SESSION))
            processes.append(_ListedProcess(start_ticks, int(entry.name), parent, session))
    return sorted(processes)

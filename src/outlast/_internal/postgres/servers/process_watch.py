"""Reads what PostgreSQL's processes are stuck on, from their titles.

PostgreSQL logs nothing while a shutdown waits for a WAL sender or while a commit waits for a standby. A server
that is shutting down also accepts no connections, so it cannot be queried. Source: PostgreSQL manual, "Standard
Unix Tools".
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from outlast._internal.lab.hosts.base import ProcessInfo

_WAITS: Final = (
    (re.compile(r" waiting for [0-9A-F]+/[0-9A-F]+"), "a commit waits for a synchronous standby"),
    (re.compile(r": startup .*waiting$"), "replay waits for a query"),
)
_SERVING: Final = re.compile(r": (background writer|startup)\b")
_HELPER: Final = re.compile(r": (walsender|archiver)\b")


def waits(processes: Sequence[ProcessInfo]) -> dict[tuple[int, str], str]:
    """Return a description of each waiting process on a host, keyed by the process's pid and title."""
    titled = [process for process in processes if process.title]
    found = {
        (process.pid, process.title): f"{meaning}: {process.title}"
        for process in titled
        for pattern, meaning in _WAITS
        if pattern.search(process.title)
    }
    if any(_SERVING.search(process.title) for process in titled):
        return found
    # The server is shutting down. The checkpointer waits for the logical WAL senders, and the physical WAL
    # senders and the archiver wait for the checkpointer. So while the checkpointer is running, only a logical WAL
    # sender can be blocking the shutdown.
    before_checkpoint = any(": checkpointer" in process.title for process in titled)
    for process in titled:
        is_logical = ": walsender" in process.title and not re.search(r" (streaming|catchup) ", process.title)
        if _HELPER.search(process.title) and (is_logical or not before_checkpoint):
            found[process.pid, process.title] = f"the shutdown waits for: {process.title}"
    return found

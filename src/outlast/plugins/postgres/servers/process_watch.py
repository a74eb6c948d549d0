"""Reads what PostgreSQL's processes are stuck on, from their titles.

PostgreSQL logs nothing while a shutdown waits for a WAL sender or a commit for a standby, and a server that is shutting
down accepts no connection that could ask. Source: PostgreSQL manual, "Standard Unix Tools".
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from outlast.hosts.base import ProcessInfo

_WAITS: Final = (
    (re.compile(r" waiting for [0-9A-F]+/[0-9A-F]+"), "a commit waits for a synchronous standby"),
    (re.compile(r": startup .*waiting$"), "replay waits for a query"),
)
_SERVING: Final = re.compile(r": (background writer|startup)\b")
_HELPER: Final = re.compile(r": (walsender|archiver)\b")


def waits(processes: Sequence[ProcessInfo]) -> dict[tuple[int, str], str]:
    """Return a line for each of a host's processes that waits, by pid and title."""
    titled = [process for process in processes if process.title]
    found = {
        (process.pid, process.title): f"{meaning}: {process.title}"
        for process in titled
        for pattern, meaning in _WAITS
        if pattern.search(process.title)
    }
    if any(_SERVING.search(process.title) for process in titled):
        return found
    # The checkpointer waits for logical WAL senders, and the physical ones and the archiver for the checkpointer.
    before_checkpoint = any(": checkpointer" in process.title for process in titled)
    for process in titled:
        is_logical = ": walsender" in process.title and not re.search(r" (streaming|catchup) ", process.title)
        if _HELPER.search(process.title) and (is_logical or not before_checkpoint):
            found[process.pid, process.title] = f"the shutdown waits for: {process.title}"
    return found

"""A yes-or-no question on the terminal, asked without blocking the event loop, so that Ctrl-C still works."""

from __future__ import annotations

import asyncio
import os
import sys
from typing import Final

from outlast._internal.results.report.literal import literal

ANSWER_TIMEOUT_S: Final = 300.0
_DECLINED: Final[set[str]] = set()
"""The questions that the user has declined, so that a suite does not ask again for each of its drills."""


async def confirm(question: str) -> bool:
    """Return whether the user answers yes. False without a terminal, and when no answer comes in time."""
    if question in _DECLINED or not can_ask():
        return False
    sys.stderr.write(f"{literal(question[0].upper() + question[1:])} [y/N] ")
    sys.stderr.flush()
    loop, stdin, typed = asyncio.get_running_loop(), sys.stdin.fileno(), asyncio.Event()
    loop.add_reader(stdin, typed.set)
    try:
        await asyncio.wait_for(typed.wait(), ANSWER_TIMEOUT_S)
        if os.read(stdin, 1024).strip().lower() in (b"y", b"yes"):
            return True
    except TimeoutError:
        sys.stderr.write("\n")
    finally:
        loop.remove_reader(stdin)
    _DECLINED.add(question)
    return False


def can_ask() -> bool:
    """Return whether this process can prompt on a terminal. A background job cannot: reading would suspend it."""
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        return False
    try:
        return os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except OSError:  # not the controlling terminal, so there is no job control
        return True

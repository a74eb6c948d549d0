"""Ensures that a worker process removes its reusable lab when it exits, even on SIGTERM."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import sys
from collections.abc import Iterator

from outlast._internal.drill.run.kept_lab import KeptLab


def exit_on_sigterm() -> None:
    def stop(_number: int, _frame: object) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        sys.exit(1)

    signal.signal(signal.SIGTERM, stop)


@contextlib.contextmanager
def removed_at_exit(kept: KeptLab) -> Iterator[None]:
    """Remove the kept lab when the ``with`` block ends, including when SIGTERM ends it."""
    exit_on_sigterm()
    try:
        yield
    finally:
        try:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
        # SIGTERM may arrive just before the call above takes effect, and raise SystemExit there. That is likely,
        # because a campaign that is killed closes the worker's stdin and sends SIGTERM at the same moment. The
        # inner ``finally`` removes the lab in that case too.
        finally:
            asyncio.run(kept.drop())

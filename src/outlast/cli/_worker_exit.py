"""Makes a worker process remove the lab that it keeps between runs when it exits, also on SIGTERM."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import sys
from collections.abc import Iterator

from outlast.run.kept_lab import KeptLab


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
        # SIGTERM may arrive before it is ignored, because a killed campaign closes stdin and sends SIGTERM at the
        # same moment. Remove the lab in that case too.
        finally:
            asyncio.run(kept.drop())

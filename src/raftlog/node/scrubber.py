"""Verifies, in the background, the partition files that were not read at startup.

The aim is to find corruption while other nodes still have good copies.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable

from raftlog.disk import storage_error
from raftlog.errors import RaftlogError, failure_of
from raftlog.store.partition_file import PartitionFile

log = logging.getLogger("raftlog")


async def scrub(files: list[PartitionFile], fail: Callable[[RaftlogError], None]) -> None:
    """Verify the files one at a time in a thread. After each file, pause for as long as its verification took.

    Args:
        fail: Stops the node with an error.
    """
    try:
        while files:
            began = time.monotonic()
            await asyncio.to_thread(_verify, files.pop())
            await asyncio.sleep(time.monotonic() - began)
    except OSError as error:
        fail(storage_error("cannot verify a partition", error))
    except Exception as error:  # noqa: BLE001 - any error must stop the node
        fail(failure_of(error))
    else:
        log.info("finished verifying all stored messages")


def _verify(file: PartitionFile) -> None:
    # Retention may have deleted the file.
    with contextlib.suppress(FileNotFoundError), file.path.open("rb") as opened:
        file.verify(opened.fileno(), 0, file.length)

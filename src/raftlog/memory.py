"""Giving memory back, by the clock: cycles to Python's allocator, and what is free to the kernel.

What a node makes itself is freed by reference counting, and counting its entries would only make the collector walk
them again and again. But TLS streams, logins, boto3 and exceptions leave cycles: few objects, with large buffers.
And glibc keeps what is free below the top of its heaps, so a node would stay as large as its worst moment.
Source: docs.python.org, "gc"; devguide.python.org, "Garbage collector design"; mallopt(3), malloc_trim(3).
"""

from __future__ import annotations

import asyncio
import ctypes
import gc
import time
from typing import Final

EVERY_S: Final = 10.0
STALL_S_MAX: Final = 0.03
"""Of processor time. A collection holds up heartbeats, so what survives a longer one is not walked again."""
_M_ARENA_MAX: Final = -8
_LIBC: Final = ctypes.CDLL(None)
_IS_GLIBC: Final = hasattr(_LIBC, "gnu_get_libc_version")


def use_one_heap() -> None:
    """Have all threads share a heap, since the top of a thread's own is never trimmed. Call it before they start."""
    if _IS_GLIBC:
        _LIBC.mallopt(_M_ARENA_MAX, 1)


def reclaim_from_now_on() -> None:
    """Exempt all that is alive now, and reclaim the rest every EVERY_S in the running event loop."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(200_000, 20, 100)
    asyncio.get_running_loop().call_later(EVERY_S, _reclaim)


def _reclaim() -> None:
    asyncio.get_running_loop().call_later(EVERY_S, _reclaim)
    began = time.thread_time()
    gc.collect()
    if time.thread_time() - began > STALL_S_MAX:
        gc.freeze()
    if _IS_GLIBC:
        _LIBC.malloc_trim(ctypes.c_size_t(0))

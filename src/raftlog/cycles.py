"""When the garbage collector runs: by the clock, since its own count of objects says nothing about their bytes.

What a node makes itself is freed by reference counting, and counting its entries would only make the collector walk
them again and again. But TLS streams, logins, boto3 and exceptions leave cycles: few objects, with large buffers.
Source: docs.python.org, "gc"; devguide.python.org, "Garbage collector design".
"""

from __future__ import annotations

import asyncio
import gc
import time
from typing import Final

EVERY_S: Final = 10.0
STALL_S_MAX: Final = 0.03
"""Of processor time. A collection holds up heartbeats, so what survives a longer one is not walked again."""


def collect_from_now_on() -> None:
    """Exempt all that is alive now, and collect every EVERY_S in the running event loop."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(200_000, 20, 100)
    asyncio.get_running_loop().call_later(EVERY_S, _collect)


def _collect() -> None:
    asyncio.get_running_loop().call_later(EVERY_S, _collect)
    began = time.thread_time()
    gc.collect()
    if time.thread_time() - began > STALL_S_MAX:
        gc.freeze()

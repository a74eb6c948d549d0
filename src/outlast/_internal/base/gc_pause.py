"""Pauses the cyclic garbage collector for code that allocates many objects and creates no reference cycles."""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def pause_gc() -> Iterator[None]:
    """Disable the cyclic garbage collector within a ``with`` block.

    Repeatedly scanning millions of live objects takes a third of the time of a parse or a search. Reference
    counting still frees objects that are no longer used.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()

"""Sharing the event loop: clients have it until the node's next tick is due, and then take turns.

Heartbeats leave on ticks, and a leader whose heartbeats are late is deposed. So whatever a client causes asks here
between its steps. It goes on at once as long as no tick is overdue, which costs one look at the clock. Otherwise it
queues, and the queue is worked off in slices with timers and peers in between.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Iterable
from time import monotonic
from typing import Final, TypeVar

SLICE_S: Final = 0.01
"""So long one kind of work keeps the event loop while others wait."""

T = TypeVar("T")


class Turns:
    """Whose turn it is. until: the monotonic time at which clients must give way; each tick sets it to the next."""

    def __init__(self) -> None:
        self.until = 0.0
        self._queue: OrderedDict[Callable[[], None] | asyncio.Future[None], None] = OrderedDict()
        self._is_serving = False

    def is_over(self) -> bool:
        """Whether clients must give way now."""
        return monotonic() > self.until

    def later(self, step: Callable[[], None] | asyncio.Future[None]) -> None:
        """Call a step, or complete a future, when it is its turn; one that waits already keeps its place."""
        self._queue[step] = None
        if not self._is_serving:
            self._is_serving = True
            asyncio.get_running_loop().call_soon(self._serve)

    def run(self, step: Callable[[], None]) -> None:
        """Call a step now, or later if clients must give way."""
        if self.is_over():
            self.later(step)
        else:
            step()

    async def wait(self) -> None:
        """Return at once, or at the caller's next turn if clients must give way."""
        if self.is_over():
            self.later(turn := asyncio.get_running_loop().create_future())
            await turn
            self.until = monotonic() + SLICE_S

    async def each(self, items: Iterable[T]) -> AsyncIterator[T]:
        """Yield items, giving way between them."""
        for item in items:
            await self.wait()
            yield item

    def _serve(self) -> None:
        self.until = monotonic() + SLICE_S
        try:
            while self._queue:
                step, _ = self._queue.popitem(last=False)
                if not isinstance(step, asyncio.Future):
                    step()
                elif not step.done():
                    step.set_result(None)
                    break  # the next slice is that task's
                if self.is_over():
                    break
        finally:
            self._is_serving = bool(self._queue)
            if self._is_serving:
                asyncio.get_running_loop().call_soon(self._serve)

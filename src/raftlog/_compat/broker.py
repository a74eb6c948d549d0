"""The methods that ``KafkaBroker`` had in release 0.2. ``ProduceService`` does their work."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from itertools import chain

from raftlog.kafka import produce_fetch
from raftlog.kafka.produce_fetch import PartitionData, Produce
from raftlog.kafka.produce_run import ProduceRun
from raftlog.kafka.produces import ProduceService, ProduceStep
from raftlog.node.shard import Shard
from raftlog.security.users import User

Results = list[tuple[PartitionData, int, int]]
"""Each batch of a request, with its error code and its base offset."""
Produced = Callable[[Results, dict[int, str]], None]
"""Receives a request's results, and the reasons for rejections by position."""


class ReleasedBroker:
    """A mixin of ``KafkaBroker``."""

    produces: ProduceService
    _deferred: asyncio.Task[None] | None = None
    """The task that finishes the last request that had to wait. Later requests must not overtake it."""

    def produce(
        self, user: User, produce: Produce, done: Produced
    ) -> tuple[Iterator[None], Callable[[], None]]:
        """Return the steps that propose a request's batches, and a function that reports late ones as timed out.

        The caller need not wait between the steps. ``done`` is called once.
        """

        def report(results: list[produce_fetch.Produced]) -> None:
            reasons = {position: result.message for position, result in enumerate(results) if result.message}
            done([(result.asked, result.error, result.offset) for result in results], reasons)

        steps, finish = self.produces.produce(user, produce, report)
        return self._without_waiting(steps), finish

    def admit(self, user: User, run: ProduceRun, stream: bytearray, requests_max: int) -> Shard | None:
        """Extend a run from ``stream`` and return its shard, or return None if it must go through ``produce``."""
        if self._is_deferring():
            return None
        place = self.produces.admit(user, run, stream, requests_max)
        return place[0] if place else None

    def in_sequence(self, shard: Shard, data: PartitionData, command: bytes) -> bytes:
        """Return ``command``, wrapped in a check if its batch could overtake the producer's first batch."""
        partition = shard.machine.partition(data.topic, data.partition)
        return command if partition is None else self.produces.in_sequence(partition, data, command)

    def _is_deferring(self) -> bool:
        return self._deferred is not None and not self._deferred.done()

    def _without_waiting(self, steps: Iterator[ProduceStep]) -> Iterator[None]:
        """Run steps until one has to wait, and leave the rest to a task."""
        for step in steps:
            if step is not None or self._is_deferring():
                self._deferred = asyncio.create_task(_run_steps(chain([self._deferred, step], steps)))
                return
            yield


async def _run_steps(steps: Iterator[ProduceStep]) -> None:
    for step in steps:
        if step is not None:
            await asyncio.wait([step])

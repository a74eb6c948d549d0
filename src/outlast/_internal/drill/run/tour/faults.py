"""Injects the faults of a step of the tour."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Fault, with_defaults
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.drill.run.cluster_subject import ClusterSubject
from outlast._internal.drill.run.injections import Injections, OpenInjection
from outlast._internal.drill.run.plan import step_rng
from outlast._internal.drill.run.worst_timing import wait_for_worst_moment
from outlast._internal.results.history.coverage import PAUSED_NS


class TourFaults(Injections):
    """The injections of one step.

    Attributes:
        planned: The one entry of the drill's timeline.
    """

    def __init__(self, subject: ClusterSubject, injector: Callable[[str], Fault]) -> None:
        super().__init__(subject.cluster, 0, subject.request.say)
        (self.planned,) = subject.prepared.plan
        self._injector, self._seed = injector, subject.request.seed

    async def start(self, name: str, hosts: Sequence[str], **params: JSON) -> OpenInjection:
        """Inject a fault. Raises HostError if it did not take effect, and StalledError if an operation hung."""
        kind, rng = self._injector(name), step_rng(self._seed, len(self.records))
        opened = await self.inject(kind, tuple(hosts), with_defaults(kind, params), rng)
        if not self.record(opened).effective:
            raise HostError(f"{name} did not take effect: {self.record(opened).evidence}")
        return opened

    async def start_planned(self) -> OpenInjection:
        """Inject the timeline's fault on the hosts that it names. Raises what ``start`` raises."""
        planned, rng = self.planned, partial(step_rng, self._seed, 0)
        if planned.worst_timing:
            await wait_for_worst_moment(self._cluster, planned, rng(), self._say, is_first=True)
        return await self.start(
            planned.fault, await resolve(planned.on, self._cluster, rng()), **planned.params
        )

    @contextlib.asynccontextmanager
    async def replication_cut(self, primary: str, standbys: Sequence[str]) -> AsyncIterator[OpenInjection]:
        """Keep the primary's WAL from some standbys until the block ends."""
        cut = await self.start("net_partition", [primary], kind="replication-only", peers=",".join(standbys))
        try:
            yield cut
        finally:
            await self.heal(cut)

    def note_pause(self, opened: OpenInjection, from_ns: int, until_ns: int) -> None:
        """Record that the tour itself kept the clients from writing, so that the period is not downtime."""
        self._update(opened, details={**self.record(opened).details, PAUSED_NS: [from_ns, until_ns]})

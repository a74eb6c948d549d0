"""Reuses a lab between runs, but only if nothing that one run leaves behind can change the next run's verdict."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterable
from contextvars import ContextVar
from dataclasses import dataclass, fields
from typing import Final

from outlast._internal.base.config import ClusterSpec, DrillSpec
from outlast._internal.base.errors import ClusterError, OutlastError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Fault
from outlast._internal.drill.faults.registry import TRACELESS, fault
from outlast._internal.drill.run.injections import OPERATIONS
from outlast._internal.drill.run.load import CLIENT_HOST
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.base import Cluster, Progress
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.system import ClusterState

RUNS_MAX: Final = 50
"""The maximum number of runs on one lab.

The number is limited because the lab's logs, WAL and timeline history grow with every run.
"""
_TOPOLOGY: Final = ("name", "nodes", "dcs", "services", "ports", "ports_if_free", "container_names")
"""The fields of a cluster spec that ``is_symmetric`` does not search for node names.

Elsewhere, a node's name means that the node is treated specially. In these fields, it does not.
"""


def reuse_obstacle(spec: ClusterSpec, faults: Iterable[Fault] = ()) -> str | None:
    """Return why a lab of this spec cannot be used again after these faults, or None."""
    if obstacle := system(spec.system).reuse_obstacle(spec):
        return obstacle
    for kind in faults:
        if kind.mechanism not in TRACELESS and kind.name not in OPERATIONS:
            return f"{kind.name} may leave a lab permanently changed"
    return None


def faults_of(drill: DrillSpec) -> list[Fault]:
    """Return the faults and actions of a drill's timeline."""
    return [fault(entry.fault or str(entry.action)) for entry in drill.timeline]


def is_symmetric(spec: ClusterSpec, drill: DrillSpec | None = None) -> bool:
    """Return whether the nodes are interchangeable, so that it does not matter which node is the primary.

    That is the case if priorities are equal, there are no tags or zones, and no setting or drill names a node.
    """
    settings = [getattr(spec, field.name) for field in fields(spec) if field.name not in _TOPOLOGY]
    stated = repr([settings, drill and (drill.timeline, drill.workload)])
    priorities = {node.priority for node in spec.nodes if node.role != "read-only"}
    is_special = any(node.tags or node.name in stated for node in spec.nodes)
    return len(priorities) == 1 and not spec.zones and not is_special


@dataclass(slots=True)
class _Kept:
    wanted: ClusterSpec
    lab: Lab
    hosts: frozenset[str]
    baseline: ClusterState | None = None
    runs: int = 1


class KeptLab:
    """Keeps at most one lab for reuse. The lab is removed at the latest when this process exits.

    An instance may be used from several event loops, one after another.

    Attributes:
        is_reused: Whether the cluster that ``take`` last returned had been used before.
    """

    is_private = False
    """Whether only Outlast's own workloads will use the lab."""

    def __init__(self) -> None:
        self._kept: _Kept | None = None
        self.is_reused = False

    async def take(self, spec: ClusterSpec, name: str, say: Progress, *, same_primary: bool) -> Cluster:
        """Return a healthy cluster for ``spec``, by resetting the kept lab if possible, or else starting a new lab.

        Exceptions from ``bring_up`` propagate.

        Args:
            same_primary: Whether the primary must be the node that ``spec`` names as the primary.
        """
        self.is_reused = False
        if self._kept is not None:
            try:
                cluster = await self._reset(self._kept, spec, same_primary)
            except OutlastError as error:
                say(f"cannot reuse the previous lab: {error.message}")
                await self.drop()
            else:
                self.is_reused = True
                return cluster
        cluster = await self._start(spec, name, say)
        assert self._kept is not None
        # Record the state to which the lab is reset before each later run. If that fails, the lab is not reused.
        with contextlib.suppress(ClusterError):
            self._kept.baseline = await system(spec.system).take_baseline(lookup.attach(cluster.lab.name))
        return cluster

    async def _start(self, spec: ClusterSpec, name: str, say: Progress) -> Cluster:
        cluster = (await lifecycle.bring_up(spec, lifecycle.unique_name(name), say, keep=False)).cluster
        self._kept = _Kept(spec, cluster.lab, frozenset({*cluster.lab.hosts, CLIENT_HOST}))
        return cluster

    @contextlib.asynccontextmanager
    async def for_drill(self, drill: DrillSpec, spec: ClusterSpec, say: Progress) -> AsyncIterator[Cluster]:
        """Yield a cluster for a drill, and remove its lab afterwards if the lab cannot safely be reused."""
        yield await self.take(spec, drill.name, say, same_primary=not is_symmetric(spec, drill))
        if reuse_obstacle(spec, faults_of(drill)):
            await self.drop()

    def retire(self) -> None:
        """Prevent the lab from being reused."""
        if self._kept is not None:
            self._kept.baseline = None

    def forget(self) -> None:
        """Stop tracking the lab without removing it."""
        self._kept = None

    async def drop(self) -> None:
        """Remove the lab, if there is one. Raises ClusterError if anything is left behind."""
        kept, self._kept = self._kept, None
        if kept is None or not kept.lab.folder.exists():
            return
        removed = await asyncio.shield(take_down(kept.lab.name))
        await kept.lab.destroy()  # release this process's handles to the lab
        if removed.residue:
            raise ClusterError(
                f"lab {kept.lab.name} was not completely removed; left behind: {', '.join(removed.residue)}"
            )

    @staticmethod
    async def _reset(kept: _Kept, spec: ClusterSpec, same_primary: bool) -> Cluster:
        if kept.wanted != spec:
            raise ClusterError("it runs a different cluster configuration")
        if kept.baseline is None or kept.runs >= RUNS_MAX:
            raise ClusterError(
                "it cannot be reset"
                if kept.baseline is None
                else f"it has already been used for {RUNS_MAX} runs"
            )
        cluster = lookup.attach(kept.lab.name)
        if journal.entries(cluster.lab):
            raise ClusterError("a fault is still active")
        if not kept.hosts.issuperset(cluster.lab.hosts):
            raise ClusterError("a host was added")
        await kept.baseline.restore(cluster, same_primary=same_primary)
        kept.runs += 1
        return cluster


KEPT_LAB: Final[ContextVar[KeptLab | None]] = ContextVar("kept_lab", default=None)
"""The lab that ``outlast drill`` reuses instead of creating a new lab.

It is set by the worker processes of a campaign (a series of runs) or an assessment.
"""

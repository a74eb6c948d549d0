"""Hands the lab of a failure that has passed on to the next drill of an assessment, which saves starting another.

A lab is handed on only if it is proved to be as it was when it started, or if the system confirms that a failover
makes no difference. Nothing is repaired to get there, and only the workload's tables are dropped.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Final

from outlast.clusters import lookup
from outlast.config import ClusterSpec, DrillSpec
from outlast.errors import ClusterError, OutlastError
from outlast.faults import journal
from outlast.faults._traits import TRACELESS
from outlast.run.kept_lab import KeptLab, faults_of
from outlast.systems._kept_probes import keeping_probes
from outlast.systems.base import Cluster, Progress, Role
from outlast.systems.registry import system
from outlast.systems.system import ClusterState

_MOVES: Final = ("switchover", "failover")


def may_hand_on_lab(drill: DrillSpec) -> bool:
    """Return whether a drill can leave nothing behind but another primary."""
    if any(entry.heal == "never" for entry in drill.timeline):
        return False
    return all(kind.mechanism in TRACELESS or kind.name in _MOVES for kind in faults_of(drill))


def needs_first_primary(drill: DrillSpec, spec: ClusterSpec) -> bool:
    """Return whether a drill names a node, and so relies on the roles with which a lab starts."""
    stated = repr((drill.timeline, drill.workload))
    return any(node.name in stated for node in spec.nodes)


@dataclass(frozen=True, slots=True)
class _Roles:
    """nodes: how many have each role, state and synchronous state."""

    primary: str | None
    timelines: frozenset[int | None]
    nodes: Counter[tuple[Role, str, str | None]]


@dataclass(frozen=True, slots=True)
class _FirstState:
    """A cluster before its first drill."""

    roles: _Roles
    contents: ClusterState


class HandedLab(KeptLab):
    """Keeps a drill's lab for the next one. Call ``prove_unchanged`` between them.

    Attributes:
        has_other_primary: Whether the last proof found a primary other than the first one.
    """

    _is_private = True

    def __init__(self) -> None:
        super().__init__()
        self._first: _FirstState | None = None
        self._proved: _Roles | None = None
        self.has_other_primary = False

    @contextlib.asynccontextmanager
    async def for_drill(self, drill: DrillSpec, spec: ClusterSpec, say: Progress) -> AsyncIterator[Cluster]:
        """Yield the kept lab's cluster, or a new one. Remove the lab afterwards unless it may be handed on."""
        if self._kept is not None and self._kept.wanted == spec:
            self.is_reused = True
            cluster = lookup.attach(self._kept.lab.name)
        else:
            self.is_reused = False
            self._first = self._proved = None
            await self.drop()
            cluster = await self._start(spec, drill.name, say)
        if not may_hand_on_lab(drill):
            self._first = None
        elif not self.is_reused:
            self._first = await _first_state(lookup.attach(cluster.lab.name))
        yield cluster
        if self._first is None:
            await self.drop()

    async def prove_unchanged(self) -> None:
        """Drop the workload's tables. Raises ClusterError unless the lab is then healthy and as good as new."""
        if self._kept is None or self._first is None:
            raise ClusterError("the drill may have changed the lab for good")
        try:
            cluster = lookup.attach(self._kept.lab.name)
            if journal.entries(cluster.lab):
                raise ClusterError("a fault is still active")
            if not self._kept.hosts.issuperset(cluster.lab.hosts):
                raise ClusterError("a host was added")
            async with keeping_probes():  # the drill has just proved that the servers accept new connections
                roles, first = await _roles(cluster), self._first.roles
                if roles.nodes != first.nodes:
                    raise ClusterError("the number of standbys, or of synchronous ones, has changed")
                self.has_other_primary = roles.primary != first.primary
                if roles != (self._proved or first):
                    await system(cluster.spec.system)._confirm_failover(cluster, self.has_other_primary)
                await self._first.contents.restore(cluster, same_primary=not self.has_other_primary)
                self._proved = roles
        except (OutlastError, OSError) as error:
            raise ClusterError(str(error)) from error


async def _first_state(cluster: Cluster) -> _FirstState | None:
    """Return None if the system cannot prove later that nothing has changed."""
    try:
        async with keeping_probes():
            contents = await system(cluster.spec.system)._state_to_share(cluster)
            return _FirstState(await _roles(cluster), contents)
    except (OutlastError, OSError):
        return None


async def _roles(cluster: Cluster) -> _Roles:
    """Which member leads the DCS, and which standby is synchronous, are matters of chance in a new lab too."""
    view = await cluster.view()
    nodes = [node for node in view.nodes if node.role is not Role.DCS]
    states = Counter((node.role, node.state, node.sync) for node in nodes)
    return _Roles(view.primary, frozenset(node.timeline for node in nodes), states)

"""Capabilities with which a cluster protects itself, because it is the user's and not a lab of Outlast's.

A lab has none of them: anything may be done to it. The functions below ask a cluster for one, and do the plain thing
if it is missing.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Coroutine, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

if TYPE_CHECKING:
    from outlast.clusters.diagnosis import Diagnosis
    from outlast.config import DrillSpec, WorkloadSpec
    from outlast.faults.base import Fault
    from outlast.hosts.base import Host
    from outlast.systems.base import Cluster
    from outlast.workloads.config import WorkerConfig


@runtime_checkable
class GuardsFaults(Protocol):
    """Decides which faults may be injected, and how."""

    def guard(self, kind: Fault) -> Fault:
        """Return the fault to inject instead, which refuses what is not allowed. Guarding twice changes nothing."""
        ...


@runtime_checkable
class HasSafetyLimits(Protocol):
    """Limits what a run may do."""

    def restrict(self, drill: DrillSpec) -> DrillSpec:
        """Return the drill within the limits. Raises UnavailableError for one that may not run."""
        ...

    async def within_limits(self, recordings: Path, work: Coroutine[Any, Any, None]) -> None:
        """Await work. Once the run passes a limit, cancel work, wait for its clean-up, and raise AbortedError."""
        ...


@runtime_checkable
class Reservable(Protocol):
    """Serves one command at a time. No fault and no table of Outlast's outlives that command."""

    def reserve(self, *, faults: bool) -> contextlib.AbstractAsyncContextManager[None]:
        """Reserve it for a with block, and clean up however the block ends.

        Args:
            faults: Whether faults will be injected. If so, what a killed command left is undone first.

        Raises:
            UnavailableError: Another command is using the cluster.
        """
        ...

    def unreachable_machines(self) -> Sequence[str]:
        """Return a message for each machine on which the reservation can neither inject nor undo faults."""
        ...


@runtime_checkable
class ConfinesLoad(Protocol):
    """Holds the user's data, so it gives a load a schema of its own and decides how the clients connect."""

    @property
    def load_schema(self) -> str:
        """The only schema that a load may write to, and that may be compared between replicas."""
        ...

    async def prepare_load(self, workloads: Sequence[WorkloadSpec] = ()) -> None:
        """Create the schema unless this reservation has. Call it before the other methods.

        Raises:
            UnavailableError: A load is not allowed or not possible.
            ConfigError: A setting of one of the workloads cannot be honoured.
            ClusterError: There is no primary.
        """
        ...

    def client_host(self, name: str) -> Host:
        """Return the host on which the workers run."""
        ...

    def confine(self, config: WorkerConfig) -> WorkerConfig:
        """Return a worker's settings with the user's own credentials and with the names of the nodes."""
        ...

    async def client_dsns(self, dsn: str) -> Sequence[str]:
        """Return the connection string as seen from each machine that the clients are to be divided among."""
        ...

    def pinned_dsn(self, node: str) -> str:
        """Return the connection string of a client that stays on one node."""
        ...


@runtime_checkable
class _NamesServers(Protocol):
    """Has servers that Outlast did not configure, so it tells clients their names and ports. See ``ConfinesLoad``."""

    def confine(self, config: WorkerConfig) -> WorkerConfig: ...

    def pinned_dsn(self, node: str) -> str: ...


@runtime_checkable
class ExaminesItself(Protocol):
    """Has read-only checks that replace those of ``outlast doctor --lab``, which assume a lab."""

    async def examine(self) -> list[Diagnosis]:
        """Return what each check found."""
        ...


def adapted(kind: Fault, cluster: Cluster) -> Fault:
    """Return a fault as it is injected into this cluster."""
    return cluster.guard(kind) if isinstance(cluster, GuardsFaults) else kind


async def within_limits(cluster: Cluster, recordings: Path, work: Coroutine[Any, Any, None]) -> None:
    """Await work under the cluster's safety limits, if it has any. Raises AbortedError once one is passed."""
    await (cluster.within_limits(recordings, work) if isinstance(cluster, HasSafetyLimits) else work)


@contextlib.asynccontextmanager
async def in_use(cluster: Cluster, *, faults: bool = True) -> AsyncIterator[Cluster]:
    """Reserve a cluster for a with block, if it needs that. See ``Reservable.reserve``."""
    async with (
        cluster.reserve(faults=faults) if isinstance(cluster, Reservable) else contextlib.nullcontext()
    ):
        yield cluster

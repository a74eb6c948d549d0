"""Optional protocols with which a cluster restricts faults and workloads.

They mainly protect attached clusters, which belong to the user. Most labs implement none of them, because a lab is
disposable. The functions at the end of this module use a protocol if the cluster implements it, and otherwise apply
no restriction.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Coroutine, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

if TYPE_CHECKING:
    from outlast._internal.base.config import DrillSpec, WorkloadSpec
    from outlast._internal.drill.faults.base import Fault
    from outlast._internal.drill.workloads.config import WorkerConfig
    from outlast._internal.lab.clusters.diagnosis import Diagnosis
    from outlast._internal.lab.hosts.base import Host
    from outlast._internal.lab.interfaces.base import Cluster


@runtime_checkable
class GuardsFaults(Protocol):
    """A cluster that controls which faults may be injected, and how."""

    def guard(self, kind: Fault) -> Fault:
        """Wrap a fault so that it refuses injections that are not allowed. Wrapping it again has no effect."""
        ...


@runtime_checkable
class HasSafetyLimits(Protocol):
    """A cluster that limits what a run may do."""

    def restrict(self, drill: DrillSpec) -> DrillSpec:
        """Return the drill, adjusted to the limits. Raises UnavailableError if it is not allowed to run."""
        ...

    async def within_limits(self, recordings: Path, work: Coroutine[Any, Any, None]) -> None:
        """Await ``work``. If the run exceeds a limit, cancel it, wait for its cleanup, and raise AbortedError."""
        ...


@runtime_checkable
class Reservable(Protocol):
    """A cluster that only one command may use at a time.

    When the command releases the cluster, Outlast heals its faults and drops its tables.
    """

    def reserve(self, *, faults: bool) -> contextlib.AbstractAsyncContextManager[None]:
        """Reserve the cluster for a ``with`` block, and clean up regardless of how the block ends.

        Args:
            faults: Whether faults will be injected. If so, anything that a killed command left behind is
                undone first.

        Raises:
            UnavailableError: Another command is using the cluster.
        """
        ...

    def unreachable_machines(self) -> Sequence[str]:
        """Return a message for each machine on which faults can be neither injected nor undone."""
        ...


@runtime_checkable
class ConfinesLoad(Protocol):
    """A cluster that holds real data, so it confines workloads to a schema and controls how clients connect."""

    @property
    def load_schema(self) -> str:
        """The only schema that workloads may write to, and the only one that is compared between replicas."""
        ...

    async def prepare_load(self, workloads: Sequence[WorkloadSpec] = ()) -> None:
        """Create ``load_schema``, once for each command that reserves the cluster. Call this before the other methods.

        Raises:
            UnavailableError: Running a workload is not allowed or not possible.
            ConfigError: A setting of one of the workloads cannot be honoured.
            ClusterError: There is no primary.
        """
        ...

    def client_host(self, name: str) -> Host:
        """Return the host on which the workers run."""
        ...

    def confine(self, config: WorkerConfig) -> WorkerConfig:
        """Return a worker's configuration, adapted to this cluster, such as with the user's own passwords."""
        ...

    async def client_dsns(self, dsn: str) -> Sequence[str]:
        """Return the connection string for each machine that runs clients, adapted to work from that machine."""
        ...

    def pinned_dsn(self, node: str) -> str:
        """Return the connection string of a client that stays on one node."""
        ...


@runtime_checkable
class WatchesSideEffects(Protocol):
    """A cluster on which a test's writes must not reach the user's other systems."""

    async def abort_on_side_effects(self, recordings: Path | None = None) -> None:
        """Raise AbortedError if they may have. Call this after the last write, and before the verdict."""
        ...


@runtime_checkable
class ExaminesItself(Protocol):
    """A cluster with its own read-only checks, which replace the lab checks of ``outlast doctor --lab``."""

    async def examine(self) -> list[Diagnosis]:
        """Return what each check found."""
        ...


def adapted(kind: Fault, cluster: Cluster) -> Fault:
    """Return the fault wrapped in the cluster's guard, or unchanged if the cluster has no guard."""
    return cluster.guard(kind) if isinstance(cluster, GuardsFaults) else kind


async def within_limits(cluster: Cluster, recordings: Path, work: Coroutine[Any, Any, None]) -> None:
    """Await ``work`` under the cluster's safety limits, if it has any. Raises AbortedError if one is exceeded."""
    await (cluster.within_limits(recordings, work) if isinstance(cluster, HasSafetyLimits) else work)


@contextlib.asynccontextmanager
async def in_use(cluster: Cluster, *, faults: bool = True) -> AsyncIterator[Cluster]:
    """Reserve the cluster for a ``with`` block if it is ``Reservable``. See ``Reservable.reserve``."""
    async with (
        cluster.reserve(faults=faults) if isinstance(cluster, Reservable) else contextlib.nullcontext()
    ):
        yield cluster

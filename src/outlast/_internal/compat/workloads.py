"""Adapts workloads that were written for release 0.3, when a workload had no base class."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Protocol, runtime_checkable

from outlast._internal.drill.workloads.base import OwnProgram, Workload
from outlast._internal.drill.workloads.parameters import untyped
from outlast._internal.drill.workloads.protocol_client import Routed
from outlast._internal.drill.workloads.routed import RoutedWorkload
from outlast._internal.drill.workloads.sql_defaults import SqlDefaults, declares
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.cdc.workload import ConsumedWorkload
from outlast._internal.postgres.workloads.program import ProgramWorkload

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec


@runtime_checkable
class Consumed(Protocol):
    """A workload whose writes are streamed by a logical replication consumer."""

    def consumer(self, params: Mapping[str, int]) -> str:
        """Return the name of the Python module that runs the consumer."""
        ...


@runtime_checkable
class Restricted(Protocol):
    """A workload that cannot run on every cluster."""

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, int]) -> None:
        """Raise UnavailableError if the workload cannot run on such a cluster. This needs no lab."""
        ...


@runtime_checkable
class ProgramKit(Protocol):
    """A workload that builds and runs several external programs, and records them all from one process.

    Some of the programs may never write again after a fault.
    """

    @property
    def start_timeout_s(self) -> float:
        """How long the programs may take until each has had its first write acknowledged."""
        ...


def adapted_workload(old: Any) -> Workload:
    """Wrap an old-style workload: copy its attributes and methods onto an instance of the matching base class."""
    bases = {Routed: RoutedWorkload, OwnProgram: ProgramWorkload, Consumed: ConsumedWorkload}
    new: Workload = next((base for shape, base in bases.items() if isinstance(old, shape)), SqlWorkload)()
    inherited = {name for name in dir(Workload) if getattr(type(old), name, None) is getattr(Workload, name)}
    inherited -= {name for name in SqlDefaults.__annotations__ if declares(old, name)}
    own = {name: getattr(old, name) for name in dir(old) if name[0] != "_" and name not in inherited}
    vars(new).update(own, parameters=untyped(old.params), __module__=old.__module__)
    if isinstance(old, Routed) and isinstance(old, Restricted):
        vars(new).update(check_system=old.check_cluster)
    if isinstance(old, ProgramKit):
        vars(new).update(is_kit=True, first_ack_timeout_s=old.start_timeout_s)
    return new

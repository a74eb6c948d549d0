"""What clients do to a cluster, and the worker processes that do it."""

from outlast.moved import moved_names
from outlast.registry import Registry
from outlast.workloads.base import Invocation, Options, Workload, as_workload
from outlast.workloads.config import WorkerConfig, split

__all__ = ["WORKLOADS", "Invocation", "Options", "WorkerConfig", "Workload", "split"]


class _Workloads(Registry[Workload]):
    def __getitem__(self, name: str) -> Workload:
        return as_workload(super().__getitem__(name))


WORKLOADS: Registry[Workload] = _Workloads("workloads")
"""The workloads that plugins offer, by name."""

__getattr__ = moved_names(__name__)

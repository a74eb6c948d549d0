"""What clients do to a cluster, and the worker processes that do it."""

from outlast.moved import moved_names
from outlast.registry import Registry
from outlast.workloads.base import Invocation, Options, Workload
from outlast.workloads.config import WorkerConfig, split

__all__ = ["WORKLOADS", "Invocation", "Options", "WorkerConfig", "Workload", "split"]

WORKLOADS: Registry[Workload] = Registry("workloads")
"""The workloads that plugins offer, by name."""

__getattr__ = moved_names(__name__)

"""Workloads, and the worker processes that run them against a cluster."""

from typing import Any

from outlast._internal.base.registry import Registry, missing_members
from outlast._internal.drill.workloads.base import Invocation, Options, OwnProgram, Workload, as_workload
from outlast._internal.drill.workloads.config import WorkerConfig, split
from outlast._internal.drill.workloads.sql_defaults import declares

__all__ = ["WORKLOADS", "Invocation", "Options", "WorkerConfig", "Workload", "split"]


class _Workloads(Registry[Workload]):
    def __getitem__(self, name: str) -> Workload:
        return as_workload(super().__getitem__(name))

    def _defect(self, name: str, part: Any) -> str | None:
        is_workload = isinstance(part, Workload)
        # Workloads written for release 0.3 have no base class.
        if not is_workload and not declares(part, "statement"):
            return "is not a Workload"
        missing = (
            missing_members(part, Workload)
            if is_workload
            else [member for member in ("name", "checkers", "params") if not hasattr(part, member)]
        )
        has_generator = getattr(type(part), "generator", Workload.generator) is not Workload.generator
        if not has_generator and not isinstance(part, OwnProgram):
            missing.append("generator")
        if is_workload and type(part).worker is Workload.worker and not declares(part, "statement"):
            return "has no worker method: subclass SqlWorkload or RoutedWorkload"
        return f"is missing {', '.join(missing)}" if missing else super()._defect(name, part)


WORKLOADS: Registry[Workload] = _Workloads("workloads")
"""The workloads that plugins offer, by name."""

"""What the limits of a drill need to know about a workload's operations."""

from __future__ import annotations

from typing import ClassVar, Protocol

from outlast.workloads.base import Workload, as_workload


class Named(Protocol):
    """A workload, of which only the name is needed."""

    name: ClassVar[str]


def read_function(workload: Workload) -> str:
    """Return the function of its reads, which it declares as ``read_function``; "" when it has none."""
    return str(getattr(workload, "read_function", ""))


def write_function(workload: Named) -> str:
    """Return the function of the writes that the final read finds: ``write_function``, or else its name."""
    return str(getattr(workload, "write_function", workload.name))


def has_writes(workload: Workload) -> bool:
    """Whether it does anything but read."""
    return read_function(workload) != workload.name


def functions(workload: Workload) -> tuple[str, ...]:
    """Return the functions of a workload that shares its drill: its name, its reads and any ``other_functions``."""
    more = getattr(workload, "other_functions", ())
    return tuple(dict.fromkeys(filter(None, (workload.name, read_function(workload), *more))))


def names_timelines(workload: Workload) -> bool:
    """Whether each acknowledgement says which PostgreSQL timeline it came from."""
    return as_workload(workload).names_timelines

"""What the limits of a drill need to know about a workload's operations."""

from __future__ import annotations

from outlast.history.soak_rows import INSERT, UPDATE
from outlast.workloads.base import OwnProgram, Workload
from outlast.workloads.protocol_client import Routed


def read_function(workload: Workload) -> str:
    """Return the function of its reads, which it declares as ``read_function``; "" when it has none."""
    return str(getattr(workload, "read_function", ""))


def write_function(workload: Workload) -> str:
    """Return the function of the writes that the final read finds: ``write_function``, or else its name."""
    return str(getattr(workload, "write_function", workload.name))


def has_writes(workload: Workload) -> bool:
    """Whether it does anything but read."""
    return read_function(workload) != workload.name


def functions(workload: Workload) -> tuple[str, ...]:
    """Return the functions of a workload that can share its drill with others."""
    more = UPDATE if workload.name == INSERT else read_function(workload)
    return tuple(dict.fromkeys(filter(None, (workload.name, more))))


def names_timelines(workload: Workload) -> bool:
    """Whether each acknowledgement says which PostgreSQL timeline it came from."""
    return not isinstance(workload, Routed | OwnProgram)

"""Properties of a workload's operations that the checks of a drill depend on."""

from __future__ import annotations

from typing import ClassVar, Protocol

from outlast._internal.drill.workloads.base import Workload, as_workload


class Named(Protocol):
    """The part of a workload's interface that provides its name."""

    name: ClassVar[str]


def read_function(workload: Workload) -> str:
    """Return the operation name (``f``) that the workload declares for its reads, or "" if it declares none."""
    return str(getattr(workload, "read_function", ""))


def write_function(workload: Named) -> str:
    """Return the operation name (``f``) under which the history records the writes that the final read verifies.

    That is the workload's ``write_function`` if it has one, and otherwise its name.
    """
    return str(getattr(workload, "write_function", workload.name))


def has_writes(workload: Workload) -> bool:
    """Return whether the workload performs any writes."""
    return read_function(workload) != workload.name


def functions(workload: Workload) -> tuple[str, ...]:
    """Return the function names that identify a workload's operations in a history that it shares with others.

    These are its name, its read function and any ``other_functions``.
    """
    more = getattr(workload, "other_functions", ())
    return tuple(dict.fromkeys(filter(None, (workload.name, read_function(workload), *more))))


def names_timelines(workload: Workload) -> bool:
    """Return whether each acknowledgement reports the PostgreSQL timeline that it came from."""
    return as_workload(workload).names_timelines

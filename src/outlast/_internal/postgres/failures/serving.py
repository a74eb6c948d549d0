"""Failures in which the primary's host and its manager stay up, but PostgreSQL cannot serve the clients."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.postgres.failures.catalog import ClusterCatalog
from outlast._internal.postgres.failures.steps import BRIEF_S, START_S, Step, step
from outlast._internal.results.history.assessment import UntestedItem

_EXHAUSTED_S: Final = 15
"""How long the connection slots stay exhausted.

This time does not scale with the cluster manager's timeout. If the exhaustion causes a needless failover, the remedy is
to raise the timeout above this time. That could never work if this time grew with the timeout.
"""
_KILL_EVERY_S: Final = 0.1
"""The interval between kills in a crash loop, which is short enough that no start succeeds.

With longer pauses, chance would decide whether the manager sees a failed start.
"""


def connections_exhausted(catalog: ClusterCatalog, name: str, title: str) -> FailureMode | UntestedItem:
    """Return a failure in which the primary briefly refuses all new connections, including health checks."""
    if obstacle := catalog.circumstances.slots_obstacle:
        return UntestedItem(title, obstacle)
    return catalog.survived(name, title, step("connections_exhausted", "primary", _EXHAUSTED_S))


def crash_loop(catalog: ClusterCatalog, name: str, title: str) -> FailureMode | UntestedItem:
    """Return a failure in which the primary crashes whenever its manager starts it.

    The drill requires a change of primary. Otherwise, a few commits between crashes could count as recovery.
    """
    crashes = step("crash_loop", "primary", "never", every_s=_KILL_EVERY_S)
    return _broken_for_good(catalog, name, title, crashes, {"leader_changes": 1})


def disk_full(catalog: ClusterCatalog, name: str, title: str) -> FailureMode | UntestedItem:
    """Return a failure in which the primary has no space for its next WAL segment.

    The node may stay the primary if a restart frees old segments.
    """
    if not catalog.circumstances.has_own_disks:
        return UntestedItem(title, "the nodes of this lab share a disk; as root, add --set disks=on")
    return _broken_for_good(catalog, name, title, step("wal_full", "primary", "never"), {})


def _broken_for_good(
    catalog: ClusterCatalog, name: str, title: str, fault: Step, checks: Step
) -> FailureMode | UntestedItem:
    """Return a failure whose fault only an operator can repair, so the affected node is not expected to rejoin."""
    if blocked := catalog.blocked_commits():
        return UntestedItem(title, blocked)
    # This duration is only a minimum, because the clients keep running until they commit again.
    duration_s = START_S + 2 * catalog.loop_s + BRIEF_S
    failure = catalog.failure(name, title, [fault], duration_s, checks)
    return replace(failure, needs_failover=True)

"""Estimates how much data a failover would lose right now, and why, from the primary's statistics alone.

The settings, not the lag, decide whether acknowledged commits are safe. ``synchronous_standby_names`` and
``synchronous_commit`` determine which standbys must have a commit before the primary acknowledges it. The functions do
no I/O. Source: PostgreSQL manual, "Synchronous Replication".
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.postgres.servers.inspection import SeenStandby, Survey
from outlast._internal.postgres.servers.restricted_functions import REPLICATION
from outlast._internal.postgres.servers.wal_consumers import CONSUMERS

WAITED_FOR: Final = ("sync", "quorum")
"""The ``sync_state`` values of a standby that commits wait for, either alone or as part of a quorum."""

WAITING: Final = ("on", "remote_write", "remote_apply")
"""Values of synchronous_commit with which a commit waits for standbys."""


@dataclass(frozen=True, slots=True)
class ExpectedLoss:
    """The data that would be lost if the primary failed now and a standby were promoted.

    Attributes:
        to: The standby to promote, or None if there is no candidate.
        bytes: The amount of WAL that the standby has not flushed, or None if it is unknown.
        seconds: The estimated time span of that WAL. It is 0.0 if nothing is missing, and None if it is unknown.
        acked_safe: Whether every acknowledged commit is sure to survive.
        why: A sentence that explains ``acked_safe``.
    """

    to: str | None
    bytes: int | None
    seconds: float | None
    acked_safe: bool
    why: str


def failovers(looks: Sequence[Survey], wal_bytes_per_s: float | None) -> tuple[ExpectedLoss, ...]:
    """Return the loss from promoting each standby.

    Standbys that have every acknowledged commit come first, and within each group the smallest loss comes first.

    Args:
        looks: Samples of the primary. For each standby, the worst sample is used.
    """
    worst: dict[str, ExpectedLoss] = {}
    for primary in looks:
        for standby in primary.standbys:
            if standby.state is None:
                continue  # This user lacks the privilege to see the standby's state.
            loss = _loss(primary, standby, wal_bytes_per_s)
            known = worst.get(standby.name)
            if known is None or (known.acked_safe, -(known.bytes or 0)) > (
                loss.acked_safe,
                -(loss.bytes or 0),
            ):
                worst[standby.name] = loss
    return tuple(
        sorted(worst.values(), key=lambda loss: (not loss.acked_safe, loss.bytes is None, loss.bytes or 0))
    )


def best(primary: Survey, losses: Sequence[ExpectedLoss]) -> ExpectedLoss:
    """Return the first of ``losses``, which ``failovers`` has sorted with the best standby first.

    If there are none, return a result that explains why no standby can be chosen.
    """
    if losses:
        return losses[0]
    if REPLICATION in primary.refused:
        why = f"cannot list the standbys: the primary denies access to {REPLICATION}"
    elif primary.standbys:
        why = "this user cannot see the standbys' WAL positions; grant it the pg_monitor role"
    else:
        why = "no standby is connected, so losing the primary would require a restore from backup"
        why += "".join(f"; {consumer.name} is {CONSUMERS[consumer.kind]}" for consumer in primary.consumers)
    return ExpectedLoss(None, None, None, False, why)


def _loss(primary: Survey, standby: SeenStandby, rate: float | None) -> ExpectedLoss:
    missing = (
        None
        if standby.flushed is None or not primary.received
        else max(0, primary.received - standby.flushed)
    )
    if missing == 0:
        seconds: float | None = 0.0
    elif standby.flush_lag_s is not None:
        seconds = round(standby.flush_lag_s, 6)
    else:
        seconds = round(missing / rate, 3) if missing is not None and rate else None
    safe, why = _safety(primary, standby)
    return ExpectedLoss(standby.name, missing, seconds, safe, why)


def _safety(primary: Survey, standby: SeenStandby) -> tuple[bool, str]:
    commit = primary.settings.get("synchronous_commit", "")
    names = primary.settings.get("synchronous_standby_names", "")
    if standby.state != "streaming":
        return False, f"the standby is not streaming (state: {standby.state})"
    if not names:
        return False, "replication is asynchronous (synchronous_standby_names is empty)"
    if commit not in WAITING:
        return (
            False,
            f"synchronous standbys are configured, but commits do not wait for them (synchronous_commit = {commit})",
        )
    if standby.sync not in WAITED_FOR:
        return False, f"commits wait for another standby, not this one (sync_state: {standby.sync})"
    # Also count the WAL consumers that are not standbys, such as a WAL archiver. An archiver cannot be promoted,
    # but its confirmation counts towards the quorum like any other.
    voters = sum(sender.sync == "quorum" for sender in (*primary.standbys, *primary.consumers))
    if standby.sync == "quorum" and voters > standbys_required(names):
        return (
            False,
            f"commits wait for any {standbys_required(names)} of several standbys ({names}), so this one may be "
            "behind",
        )
    if primary.own_commit:
        return (
            False,
            f"the standby is synchronous, but some roles or databases override that: {'; '.join(primary.own_commit)}",
        )
    if commit == "remote_write":
        return True, (
            "commits wait for this standby to write WAL but not to flush it (remote_write), so they can be lost if "
            "it also loses power"
        )
    return (
        True,
        f"the standby is synchronous (synchronous_commit = {commit}), so it has every acknowledged commit",
    )


def standbys_required(names: str) -> int:
    """Return how many confirmations a commit waits for with this synchronous_standby_names."""
    return standby_names(names).count

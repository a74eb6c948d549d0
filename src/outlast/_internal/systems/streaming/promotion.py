"""Pure functions that decide which standby is safe to promote.

This module imports only small modules, to keep its import fast. Pgpool-II's failover command uses it, and starts as
a new process for each failover.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.postgres.servers.sync import synchronous_standby_names as synchronous_standby_names

HELD_TIMELINE: Final = (
    "(SELECT max(('x' || left(name, 8))::bit(32)::int) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$')"
)
"""An SQL expression for the newest timeline for which a server has WAL.

It reads the names of the WAL files, because the other sources are unreliable. A standby that has lost its primary
has no WAL receiver to query, and its control file shows the previous timeline until the next restartpoint.
"""


@dataclass(frozen=True, slots=True, order=True)
class Held:
    """The position up to which a standby has received WAL. Positions are ordered by timeline, then by LSN."""

    timeline: int
    lsn: int


def choose(
    held: Mapping[str, Held], waits_for: Sequence[str], candidates: Sequence[str], target: str | None
) -> str:
    """Return the standby to promote: ``target`` if it is given, or else the candidate with the most WAL.

    Args:
        held: The WAL position of each standby that responded.
        waits_for: The synchronous standbys, one of which has every acknowledged write. All of them must have
            responded, and the chosen standby must have as much WAL as the most advanced of them.
        candidates: The standbys that may be chosen automatically. In a tie, the first in this list is chosen.

    Raises:
        ClusterError: No standby is safe to promote.
    """
    unheard = [name for name in waits_for if name not in held]
    if unheard:
        raise ClusterError(
            f"cannot reach {', '.join(unheard)}, which may have committed writes that no other standby has",
            hint="restore the unreachable standby first; check the cluster with `outlast status`",
        )
    if target is None:
        there = [name for name in candidates if name in held]
        if not there:
            raise ClusterError(
                "there is no standby to promote", hint="check the cluster with `outlast status`"
            )
        target = max(there, key=lambda name: (held[name], -candidates.index(name)))
    elif target not in held:
        raise ClusterError(
            f"{target} is unreachable or is not a standby", hint="check the cluster with `outlast status`"
        )
    best = max((held[name] for name in waits_for), default=held[target])
    if held[target] < best:
        raise ClusterError(
            f"{target} is missing committed writes: it is {best.lsn - held[target].lsn:,} bytes of WAL behind"
        )
    return target


def needs_catch_up(held: Mapping[str, Held], priorities: Mapping[str, int]) -> tuple[str, str] | None:
    """Return the highest-priority candidate and the standby from which it must fetch missing WAL.

    Return None if there is no candidate, or if that candidate already has the most WAL.

    Source: pg_auto_failover's ``fast_forward`` state.

    Args:
        priorities: The priority of each candidate.
    """
    first = max(held.keys() & priorities, key=lambda name: (priorities[name], held[name]), default=None)
    if first is None:
        return None
    source = max(held, key=lambda name: held[name])
    return (first, source) if held[first] < held[source] else None

"""Which standby may be promoted, and whom commits wait for: pure, for whoever decides.

Kept to small modules, because Pgpool-II's failover command starts anew for every call.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from outlast.errors import ClusterError
from outlast.plugins.postgres.servers._sync import synchronous_standby_names as synchronous_standby_names

HELD_TIMELINE: Final = (
    "(SELECT max(('x' || left(name, 8))::bit(32)::int) FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$')"
)
"""SQL for the newest timeline that a server has WAL of. A standby that has lost its primary has no WAL receiver to ask,
and its control file keeps the timeline before until the next restartpoint."""


@dataclass(frozen=True, slots=True, order=True)
class Held:
    """How much of the history a standby holds: bytes of WAL received, on a timeline."""

    timeline: int
    lsn: int


def choose(
    held: Mapping[str, Held], waits_for: Sequence[str], candidates: Sequence[str], target: str | None
) -> str:
    """Return the standby to promote: target, else the one of candidates that holds most.

    held: what each standby that answers holds. waits_for: one of these holds every acknowledged write, so all of
    them must have answered, and the one to promote must hold as much as the best of them. Raises ClusterError
    when no choice is safe.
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
    """Return the candidate of the highest priority and the standby that has WAL which it lacks; None if it lacks none.

    priorities: of the candidates. Source: the state fast_forward of pg_auto_failover.
    """
    first = max(held.keys() & priorities, key=lambda name: (priorities[name], held[name]), default=None)
    if first is None:
        return None
    source = max(held, key=lambda name: held[name])
    return (first, source) if held[first] < held[source] else None

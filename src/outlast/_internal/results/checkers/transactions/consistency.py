"""Defines which anomalies each consistency level forbids. docs/reference/consistency-models.md has the table.

The levels correspond to the literature as follows:

- read-uncommitted, read-committed and serializable are Adya's PL-1, PL-2 and PL-3.
- cursor-stability is PL-CS. Every read of a key before a write of that key is treated as a cursor read.
- repeatable-read is Adya's PL-2.99, not SQL's level. It forbids every cycle of item dependencies. The histories have no
  predicate reads, so all of their dependencies are item dependencies.
- snapshot-isolation is generalized snapshot isolation, in which a snapshot may be stale. It forbids cycles
  that do not have two adjacent anti-dependencies.

The strong-* and strict-* levels require session order. read-atomic, causal and pram require it too, as their sources
define them. The anomalies that these three forbid are not expressed as cycles; see visibility.py.

garbage-read, a read of a value that was never written, belongs to none of Adya's levels because his histories
cannot contain one. Here, every level forbids it.

Sources: Adya, "Weak Consistency" (MIT 1999); Adya, Liskov, O'Neil, "Generalized Isolation Level Definitions"
(ICDE 2000); Cerone and Gotsman, "Analysing Snapshot Isolation" (PODC 2016); Daudjee and Salem, "Lazy Database
Replication with Snapshot Isolation" (VLDB 2006), for sessions; Bailis et al., "Highly Available Transactions"
(VLDB 2013), for lost update; Biswas and Enea (OOPSLA 2019) for read atomic and causal; Lipton and Sandberg,
"PRAM" (1988); Elle, consistency_model.clj, for dirty-update, incompatible-order and internal, and for the
lattice.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

CYCLES: Final = ("G0", "G1c", "G-single", "G-nonadjacent", "G2-item")
"""The kinds of cycle, most severe first.

G0 has only write dependencies, and G1c adds at least one read dependency. G-single has exactly one
anti-dependency. G-nonadjacent has several, of which no two are adjacent, and G2-item has adjacent ones.
"""

VARIANTS: Final = ("", "-process", "-realtime")
"""The suffixes of a cycle's name, which show the edges that the cycle needs besides data dependencies.

"" means no other edges, ``-process`` means session order, and ``-realtime`` means real-time order.
"""

_READ_UNCOMMITTED = frozenset({"G0", "duplicate-elements", "reordered-appends", "garbage-read"})
_READ_COMMITTED = _READ_UNCOMMITTED | {
    "G1a",
    "G1b",
    "G1c",
    "dirty-update",
    "incompatible-order",
    "cyclic-versions",
    "future-read",
}
_PRAM = frozenset(
    {"duplicate-elements", "reordered-appends", "garbage-read", "G1a", "G1b", "future-read"}
) | {
    "internal",
    "no-pram-order",
}
_CURSOR = _READ_COMMITTED | {"lost-update", "G-cursor", "no-cursor-order"}
_ATOMIC = _READ_COMMITTED | {"internal", "fractured-read"}
_SNAPSHOT = _CURSOR | _ATOMIC | {"G-single", "G-nonadjacent", "no-snapshot-order"}
_REPEATABLE_READ = _SNAPSHOT | {"G2-item", "no-serial-order"}


def _with(variant: str, *names: str) -> frozenset[str]:
    return frozenset(name + variant for name in names)


_SESSION_COMMITTED = _READ_COMMITTED | _with("-process", "G0", "G1c")
_READ_ATOMIC = _SESSION_COMMITTED | _ATOMIC | {"fractured-read-process"}
_CAUSAL = _READ_ATOMIC | {"no-causal-order"}
_ON_SNAPSHOTS = ("G0", "G1c", "G-single", "G-nonadjacent", "no-snapshot-order")
_SESSION_SNAPSHOT = _SNAPSHOT | _CAUSAL | _PRAM | _with("-process", *_ON_SNAPSHOTS)
_STRONG_SNAPSHOT = _SESSION_SNAPSHOT | _with("-realtime", *_ON_SNAPSHOTS)
_SESSION_SERIALIZABLE = _SESSION_SNAPSHOT | _REPEATABLE_READ | _with("-process", "G2-item", "no-serial-order")
_STRICT = _SESSION_SERIALIZABLE | _STRONG_SNAPSHOT | _with("-realtime", "G2-item", "no-serial-order")

PROSCRIBED: Final[dict[str, frozenset[str]]] = {
    "read-uncommitted": _READ_UNCOMMITTED,
    "strong-session-read-uncommitted": _READ_UNCOMMITTED | _with("-process", "G0"),
    "pram": _PRAM,
    "read-committed": _READ_COMMITTED,
    "strong-session-read-committed": _SESSION_COMMITTED,
    "cursor-stability": _CURSOR,
    "read-atomic": _READ_ATOMIC,
    "causal": _CAUSAL,
    "repeatable-read": _REPEATABLE_READ,
    "snapshot-isolation": _SNAPSHOT,
    "strong-session-snapshot-isolation": _SESSION_SNAPSHOT,
    "strong-snapshot-isolation": _STRONG_SNAPSHOT,
    "serializable": _REPEATABLE_READ,
    "strong-session-serializable": _SESSION_SERIALIZABLE,
    "strict-serializable": _STRICT,
}
"""The anomalies that each level forbids. The levels are ordered roughly from weakest to strongest."""

LEVELS: Final = tuple(PROSCRIBED)

BY_SIGHT: Final = ("pram", "read-atomic", "causal")
"""The levels that are defined by which writes a transaction must see. They are checked only when requested."""


def split_variant(cycle: str) -> tuple[str, str]:
    """Return (base, variant): ``G0-process`` is ("G0", "-process")."""
    for variant in VARIANTS[1:]:
        if cycle.endswith(variant):
            return cycle.removesuffix(variant), variant
    return cycle, ""


ORDERS: Final = {
    "cursor-stability": "no-cursor-order",
    "repeatable-read": "no-serial-order",
    "serializable": "no-serial-order",
    "snapshot-isolation": "no-snapshot-order",
    "strong-session-snapshot-isolation": "no-snapshot-order-process",
    "strong-snapshot-isolation": "no-snapshot-order-realtime",
    "strong-session-serializable": "no-serial-order-process",
    "strict-serializable": "no-serial-order-realtime",
}
"""For each level, the anomaly to report if no version order satisfies the level.

Levels that are not listed need no search for a version order.
"""

INFERRED: Final = {
    level: split_variant(anomaly)[1] for level, anomaly in ORDERS.items() if split_variant(anomaly)[1]
}
"""Maps a level in ``ORDERS`` to ``-process`` or ``-realtime``, if the level requires session or real-time order.

At these levels, the checker also uses the session or real-time order to infer the order of versions.
"""

IMPLIED: Final[dict[str, frozenset[str]]] = {
    "G0": frozenset({"G1c"}),
    "G1c": frozenset(),
    "G-single": frozenset({"G-nonadjacent", "G2-item"}),
    "G-nonadjacent": frozenset({"G2-item"}),
    "G2-item": frozenset(),
}
"""For each kind of cycle, the less severe kinds that it makes redundant.

Once a cycle is found, those kinds are not searched for, because they would only report the same problem again. A
cycle also makes its own ``-process`` and ``-realtime`` variants redundant. Source: Elle, consistency_model.clj
implied-anomalies.
"""


def implied_by(cycle: str) -> frozenset[str]:
    """Return the kinds of cycle that need no search once ``cycle`` is found. The name may have a variant suffix."""
    base, variant = split_variant(cycle)
    bases = {base} | IMPLIED[base]
    later = VARIANTS[VARIANTS.index(variant) :]
    return frozenset(each + suffix for each in bases for suffix in later)


def ruled_out(anomalies: Iterable[str]) -> tuple[str, ...]:
    """Return the levels that these anomalies violate, in the order of ``LEVELS``."""
    names = frozenset(anomalies)
    return tuple(level for level in LEVELS if names & PROSCRIBED[level])


def strongest(anomalies: Iterable[str], asked: str = "") -> tuple[str, ...]:
    """Return the strongest levels that these anomalies do not violate.

    The result has several levels if no single level implies the others. It is empty if every level is violated.
    cursor-stability and the levels in ``BY_SIGHT`` are fully checked only when requested, so such a level is
    considered only if it is ``asked``.
    """
    unseen = {"cursor-stability", *BY_SIGHT} - {asked}
    out = {*ruled_out(anomalies), *unseen}
    left = [level for level in LEVELS if level not in out]
    return tuple(
        level
        for place, level in enumerate(left)
        if not any(PROSCRIBED[level] < PROSCRIBED[other] for other in left)
        and not any(PROSCRIBED[level] == PROSCRIBED[other] for other in left[place + 1 :])
    )

"""The descriptions of the anomalies, shared by the reports and docs/reference/consistency-models.md."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.checkers.transactions.consistency import split_variant

ANOMALIES: Final = {
    "G0": "write cycle: two transactions wrote two keys in opposite orders",
    "G1a": "aborted read: a transaction read a value that a failed transaction wrote",
    "G1b": "intermediate read: a transaction read a value that its writer later overwrote in the same transaction",
    "G1c": "circular information flow: a cycle of write-write and write-read dependencies",
    "G-single": "read skew: a dependency cycle with exactly one read-write dependency",
    "G-nonadjacent": "long fork: a dependency cycle with several read-write dependencies, none of them adjacent",
    "G2-item": "write skew: a dependency cycle with adjacent read-write dependencies",
    "G-cursor": "another transaction wrote a key between a transaction's read and write of that key",
    "internal": "a transaction's read contradicts its own earlier reads or writes",
    "future-read": "a transaction read a value that it only wrote later",
    "lost-update": "two transactions read the same version of a key, and both updated it",
    "dirty-update": "a committed write was based on a failed write",
    "incompatible-order": "two reads of a list disagree: neither is a prefix of the other",
    "duplicate-elements": "a list contains an element twice",
    "garbage-read": "a read returned a value that was never written",
    "cyclic-versions": "the versions of a register form a cycle",
    "reordered-appends": "a list has a transaction's appends out of order, or is missing the earlier one",
    "fractured-read": "a transaction saw only some of the writes of another transaction, or of its own session",
    "no-causal-order": "a transaction saw the effects of a write, but not the write itself",
    "no-pram-order": "a process's reads match no order of writes that preserves each process's own order",
    "no-cursor-order": "in every version order, another write separates some transaction's read and write of a key",
    "no-snapshot-order": "no version order is consistent with snapshot isolation",
    "no-serial-order": "no version order is consistent with a serial execution",
}
"""The description of each anomaly, by its name without the suffix ``-process`` or ``-realtime``."""

_VARIANTS: Final = {
    "": "",
    "-process": "; this relies on the order in which one client ran its transactions",
    "-realtime": "; this relies on one transaction being acknowledged before another began",
}


def meaning(anomaly: str) -> str:
    """Return the description of an anomaly, or "" if the name is unknown."""
    base, variant = split_variant(anomaly)
    return ANOMALIES[base] + _VARIANTS[variant] if base in ANOMALIES else ""

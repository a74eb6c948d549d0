"""Explains a failure by the observation that the nodes' managers did not compete for the same leader lock."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from outlast._internal.base.wording import joined
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.causes.symptoms import Symptom
from outlast._internal.results.history.history import History

LOCK_LOG: Final = "locks"
"""The log in which a run records where each node's manager keeps the lock, for as long as the nodes disagree."""
SEPARATE_KEY_SPACES: Final = "separate-key-spaces"


def blame_separate_locks(symptoms: Sequence[Symptom], history: History) -> Cause | None:
    """Return the cause if the nodes used several key spaces during a symptom, or else None."""
    nodes_by_place: dict[str, set[str]] = {}
    for line in history.said:
        if line.log != LOCK_LOG:
            continue
        if any(line.at_ns <= symptom.end_ns and symptom.start_ns <= line.last_ns for symptom in symptoms):
            nodes_by_place.setdefault(line.text, set()).add(line.node)
    if len(nodes_by_place) < 2:
        return None
    places = [f"{place} on {joined(sorted(nodes))}" for place, nodes in nodes_by_place.items()]
    return Cause(
        SEPARATE_KEY_SPACES,
        f"The nodes used separate key spaces, each with its own leader lock: {'; '.join(places)}.",
        remedy="Never move the cluster's keys host by host. Stop the manager on every node before any node starts "
        "with the change.",
        risk="No failover happens meanwhile, and stopping the manager may stop the database.",
        permanent=True,
    )

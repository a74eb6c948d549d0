"""Declares the checks of durability."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from outlast._internal.results.checkers.definition import (
    CheckDefinition,
    LimitDefinition,
    LimitKind,
    OnDemand,
    Per,
)

if TYPE_CHECKING:
    from outlast._internal.results.checkers.availability import requests
    from outlast._internal.results.checkers.base import Checker
    from outlast._internal.results.checkers.definition import Terms
    from outlast._internal.results.checkers.durability import (
        acknowledged,
        lost_writes,
        replicas_equal,
        restorable,
        split_brain,
    )
else:
    requests = OnDemand("outlast._internal.results.checkers.availability.requests")
    acknowledged, lost_writes, replicas_equal, restorable, split_brain = OnDemand.each(
        __package__, "acknowledged lost_writes replicas_equal restorable split_brain"
    )


def _lost_writes(terms: Terms) -> Checker:
    if terms.traits.lost_writes_checker:
        return terms.traits.lost_writes_checker(terms)
    return lost_writes.LostWrites(terms.traits.write_function, terms.count("acked_lost"))


def _split_brain(terms: Terms) -> Checker:
    limit = terms.number("two_writers_s")
    if terms.traits.has_unique_writes:
        return split_brain.SplitBrain(terms.workload, limit)
    writes = requests.Requests(
        terms.functions, requests.Access.WRITES, need_timeline=True, read_function=terms.traits.read_function
    )
    return requests.OnRequests(split_brain.SplitBrain(requests.REQUESTS, limit), writes)


CHECKS: Final = (
    CheckDefinition(
        "acknowledged", lambda _: acknowledged.Acknowledged(), title="Did any operation succeed?"
    ),
    CheckDefinition(
        "lost_writes",
        _lost_writes,
        limit=LimitDefinition(
            "acked_lost", LimitKind.COUNT, "committed writes that were lost (RPO)", 0, adds_up=True, rank=1
        ),
        suits=lambda workload: workload.is_read_back,
        own_ops=True,
        title="Did every committed write survive?",
        symptom="lost-writes",
        after_mistake="restorable",
    ),
    CheckDefinition(
        "split_brain",
        _split_brain,
        limit=LimitDefinition(
            "two_writers_s",
            LimitKind.SECONDS,
            "time during which two nodes accepted writes (split brain)",
            0,
            rank=2,
        ),
        suits=lambda workload: workload.has_writes and workload.names_timelines,
        own_ops=True,
        title="Did a second primary accept writes?",
        symptom="two-writers",
    ),
    CheckDefinition(
        "restorable",
        lambda terms: restorable.Restorable(terms.workload),
        limit=LimitDefinition(
            "restorable",
            LimitKind.FACT,
            "the backup and the WAL archive restore every committed write",
            rank=21,
        ),
        suits=lambda workload: workload.has_unique_writes and workload.is_read_back,
        title="Does the backup restore exactly the expected data?",
        symptom="restore",
    ),
    CheckDefinition(
        "replicas_equal",
        lambda _: replicas_equal.ReplicasEqual(),
        Per.DRILL,
        LimitDefinition(
            "replicas_equal",
            LimitKind.FACT,
            "every node has the same data at the end of the run",
            True,
            rank=3,
        ),
        title="Do all nodes have the same data?",
        awaited=True,
        late_anomalies=frozenset({"missing"}),
        symptom="node-behind",
    ),
)

"""Declares the checks of durability."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from outlast.checkers.definition import CheckDefinition, LimitDefinition, LimitKind, OnDemand, Per

if TYPE_CHECKING:
    from outlast.checkers.availability import requests
    from outlast.checkers.base import Checker
    from outlast.checkers.definition import Terms
    from outlast.checkers.durability import acknowledged, lost_writes, replicas_equal, restorable, split_brain
else:
    requests = OnDemand("outlast.checkers.availability.requests")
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
        "acknowledged", lambda _: acknowledged.Acknowledged(), title="Was anything acknowledged at all?"
    ),
    CheckDefinition(
        "lost_writes",
        _lost_writes,
        limit=LimitDefinition(
            "acked_lost", LimitKind.COUNT, "acknowledged writes that are gone", 0, adds_up=True, rank=1
        ),
        suits=lambda workload: workload.is_read_back,
        own_ops=True,
        title="Are all acknowledged writes still there?",
        symptom="lost-writes",
        after_mistake="restorable",
    ),
    CheckDefinition(
        "split_brain",
        _split_brain,
        limit=LimitDefinition(
            "two_writers_s", LimitKind.SECONDS, "time in which two nodes took writes", 0, rank=2
        ),
        suits=lambda workload: workload.has_writes and workload.names_timelines,
        own_ops=True,
        title="Did two nodes take writes?",
        symptom="two-writers",
    ),
    CheckDefinition(
        "restorable",
        lambda terms: restorable.Restorable(terms.workload),
        limit=LimitDefinition(
            "restorable", LimitKind.FACT, "backup and archive bring back what was acknowledged", rank=21
        ),
        suits=lambda workload: workload.has_unique_writes and workload.is_read_back,
        title="Does the backup bring back what it must, and nothing else?",
        symptom="restore",
    ),
    CheckDefinition(
        "replicas_equal",
        lambda _: replicas_equal.ReplicasEqual(),
        Per.DRILL,
        LimitDefinition("replicas_equal", LimitKind.FACT, "the same content on every node", True, rank=3),
        title="Do all nodes hold the same?",
        awaited=True,
        late_anomalies=frozenset({"missing"}),
        symptom="node-behind",
    ),
)

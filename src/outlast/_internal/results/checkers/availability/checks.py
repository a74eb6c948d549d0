"""Declares the checks of availability, recovery, promotions and growth."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from outlast._internal.results.checkers.definition import (
    CheckDefinition,
    LimitDefinition,
    LimitKind,
    OnDemand,
    Per,
    Slowed,
)

if TYPE_CHECKING:
    from outlast._internal.results.checkers.availability import (
        command,
        growth,
        outage,
        priorities,
        promotions,
        quorum,
        rejoin,
        replay_lag,
        requests,
        steady,
        still_works,
        success_rate,
        unexpected_errors,
    )
    from outlast._internal.results.checkers.base import Checker
    from outlast._internal.results.checkers.definition import Terms, WorkloadTraits
else:
    command, unexpected_errors, growth, outage, priorities, promotions = OnDemand.each(
        __package__, "command unexpected_errors growth outage priorities promotions"
    )
    quorum, rejoin, replay_lag, requests, success_rate, steady = OnDemand.each(
        __package__, "quorum rejoin replay_lag requests success_rate steady"
    )
    still_works = OnDemand(f"{__package__}.still_works")

_COUNT, _SECONDS, _SHARE = LimitKind.COUNT, LimitKind.SECONDS, LimitKind.SHARE
_OUTAGE_S: Final = LimitDefinition(
    "outage_s",
    _SECONDS,
    "downtime (RTO) of the workload and of new connections; by default, what the system's timeouts allow",
    of_writers=True,
    includes_detection=True,
    rank=4,
)
_AFTER_HEALING_S: Final = LimitDefinition(
    "after_healing_s",
    _SECONDS,
    "the part of the longest outage that follows the healing of its faults",
    of_writers=True,
    includes_detection=True,
    rank=4,
)


def _outage(terms: Terms) -> Checker:
    """Return the downtime checker for the workload's writes, or for its reads if it is read-only."""
    checker = outage.Outage(
        terms.workload,
        terms.outage_s(),
        per_fault=terms.drill.outage_per_fault,
        after_healing_s=terms.limit("after_healing_s"),
    )
    if terms.traits.has_unique_writes:
        return checker
    checker = replace(checker, workload=requests.REQUESTS, always_asking=terms.traits.is_program)
    return terms.on_requests(checker, "writes" if terms.traits.has_writes else "reads")


def _on_writes(terms: Terms, make: Callable[[str], Checker]) -> Checker:
    # If each write has a unique value, check the workload's own operations, so that the evidence can name the rows.
    if terms.traits.has_unique_writes:
        return make(terms.workload)
    return terms.on_requests(make(requests.REQUESTS), "writes")


def _errors(
    name: str, access: str, default: int | None, rank: int, suits: Callable[[WorkloadTraits], bool]
) -> CheckDefinition:
    def make(terms: Terms) -> Checker:
        checker = unexpected_errors.ErrorsOutside(name, (requests.REQUESTS,), terms.count(name))
        return terms.on_requests(checker, access, add_up=True)

    about = f"{access} that failed while no fault was active"
    limit = LimitDefinition(name, _COUNT, about, default, adds_up=True, whole_run=True, rank=rank)
    title = f"Did {access} fail while no fault was active?"
    return CheckDefinition(
        name,
        make,
        limit=limit,
        suits=suits,
        own_ops=True,
        title=title,
        slowed=Slowed.ERRORS,
        symptom="outage",
    )


def _growth(resource: growth.Resource, key: str, about: str, rank: int, title: str) -> CheckDefinition:
    limit = LimitDefinition(
        key, _COUNT, f"daily growth of a node's {about}", whole_run=True, needs_servers=False, rank=rank
    )
    return CheckDefinition(
        f"{resource}_growth",
        lambda terms: growth.Growth(resource, terms.count(key)),
        Per.DRILL,
        limit,
        title=title,
    )


CHECKS: Final = (
    CheckDefinition(
        "outage",
        _outage,
        limit=_OUTAGE_S,
        further_limits=(_AFTER_HEALING_S,),
        suits=lambda _: True,
        own_ops=True,
        title="How long was the cluster unavailable?",
        slowed=Slowed.TIMERS,
        symptom="outage",
        after_mistake="command_outage",
    ),
    CheckDefinition("command_ended", lambda terms: command.CommandEnded(terms.workload), own_ops=True),
    CheckDefinition(
        "command_outage",
        lambda terms: outage.Outage(
            terms.workload,
            terms.outage_s(),
            lasting=False,
            required="outage_s" in terms.drill.checks or "after_healing_s" in terms.drill.checks,
            per_fault=terms.drill.outage_per_fault,
            after_healing_s=terms.limit("after_healing_s"),
        ),
        limit=_OUTAGE_S,
        further_limits=(_AFTER_HEALING_S,),
        own_ops=True,
        finding="outage",
        slowed=Slowed.TIMERS,
    ),
    _errors("read_errors", "reads", 0, 14, lambda workload: bool(workload.read_function)),
    _errors("write_errors", "writes", None, 15, lambda workload: workload.has_writes),
    CheckDefinition(
        "availability",
        lambda terms: terms.on_requests(
            success_rate.Availability(requests.REQUESTS, terms.number("availability"))
        ),
        limit=LimitDefinition(
            "availability",
            _SHARE,
            "fraction of the application's operations that succeeded and were not lost",
            at_least=True,
            whole_run=True,
            includes_detection=True,
            rank=5,
        ),
        suits=lambda _: True,
        title="How many operations succeeded?",
        slowed=Slowed.SHARE,
        symptom="outage",
    ),
    CheckDefinition(
        "success",
        lambda terms: terms.on_requests(steady.Success(requests.REQUESTS, terms.number("success"))),
        limit=LimitDefinition(
            "success",
            _SHARE,
            "fraction of operations that succeeded between faults",
            at_least=True,
            whole_run=True,
            rank=6,
        ),
        suits=lambda _: True,
        slowed=Slowed.SHARE,
    ),
    CheckDefinition(
        "throughput",
        lambda terms: terms.on_requests(steady.Throughput(requests.REQUESTS, terms.count("throughput"))),
        limit=LimitDefinition(
            "throughput",
            _COUNT,
            "successful operations per second between faults",
            at_least=True,
            of_writers=True,
            whole_run=True,
            rank=7,
        ),
        suits=lambda _: True,
        slowed=Slowed.RATE,
    ),
    CheckDefinition(
        "accepted_without_majority",
        lambda terms: _on_writes(
            terms, lambda name: quorum.NoMajority(name, terms.count("accepted_without_majority"))
        ),
        limit=LimitDefinition(
            "accepted_without_majority",
            _COUNT,
            "writes accepted while a majority of the nodes was down",
            adds_up=True,
            rank=10,
        ),
        suits=lambda workload: workload.has_writes,
    ),
    CheckDefinition(
        "writable_again",
        lambda terms: _on_writes(
            terms, lambda name: quorum.WritableAgain(name, terms.number("writable_again_s"))
        ),
        limit=LimitDefinition(
            "writable_again_s",
            _SECONDS,
            "time until the first successful write after a majority is restored",
            includes_detection=True,
            rank=11,
        ),
        suits=lambda workload: workload.has_writes,
        slowed=Slowed.WORK,
        symptom="outage",
    ),
    CheckDefinition(
        "rejoin",
        lambda terms: rejoin.Rejoin(terms.number("rejoin_s"), terms.relink_s),
        Per.DRILL,
        LimitDefinition(
            "rejoin_s", _SECONDS, "time for a node to rejoin the cluster after its fault is healed", rank=9
        ),
        title="Did every node rejoin the cluster?",
        slowed=Slowed.WORK,
        awaited=True,
        symptom="node-behind",
    ),
    CheckDefinition(
        "still_works",
        lambda _: still_works.StillWorks(),
        Per.DRILL,
        LimitDefinition(
            "still_works",
            LimitKind.FACT,
            "synchronous replication, read ports, archiving and logical slots work as before the faults",
            True,
            needs_servers=True,
            rank=25,
        ),
        title="Does everything that worked before the faults still work?",
    ),
    CheckDefinition(
        "replay_lag",
        lambda terms: replay_lag.ReplayLag(terms.number("replay_lag_s")),
        Per.DRILL,
        LimitDefinition(
            "replay_lag_s",
            _SECONDS,
            "replay lag of a standby, except while the cluster recovers from a fault",
            whole_run=True,
            needs_servers=True,
            rank=12,
        ),
        title="Did the standbys keep up?",
        slowed=Slowed.WORK,
        symptom="node-behind",
    ),
    CheckDefinition(
        "promotions",
        lambda terms: promotions.Promotions(terms.count("promotions")),
        Per.DRILL,
        LimitDefinition("promotions", _COUNT, "promotions, planned or not", rank=16),
        slowed=Slowed.EVENTS,
        symptom="failover",
    ),
    CheckDefinition(
        "unplanned_promotions",
        lambda terms: promotions.UnplannedPromotions(terms.count("unplanned_promotions")),
        Per.DRILL,
        LimitDefinition(
            "unplanned_promotions",
            _COUNT,
            "promotions that happened while no fault was active",
            whole_run=True,
            rank=17,
        ),
        title="Was a node promoted while no fault was active?",
        slowed=Slowed.EVENTS,
        symptom="failover",
    ),
    CheckDefinition(
        "leader_changes",
        lambda terms: promotions.LeaderChanges(
            terms.count("leader_changes"), terms.model_outage_s if terms.fails_over else 0.0
        ),
        Per.DRILL,
        LimitDefinition(
            "leader_changes",
            _COUNT,
            "changes of primary or leader; 0 means that none is allowed",
            at_least=True,
            zero_means_none=True,
            rank=8,
        ),
        slowed=Slowed.EVENTS,
        symptom="failover",
    ),
    CheckDefinition(
        "by_priority",
        lambda terms: priorities.Priorities(terms.priorities),
        Per.DRILL,
        LimitDefinition(
            "by_priority",
            LimitKind.FACT,
            "the eligible standby with the highest priority was promoted",
            needs_servers=True,
            rank=19,
        ),
    ),
    _growth("memory", "memory_mib_per_day", "memory use, in MiB", 22, "Does any node leak memory?"),
    _growth(
        "descriptors",
        "descriptors_per_day",
        "open file descriptors",
        23,
        "Does any node leak file descriptors?",
    ),
    _growth("disk", "disk_mib_per_day", "disk use, in MiB", 24, "Does any node's disk use keep growing?"),
)

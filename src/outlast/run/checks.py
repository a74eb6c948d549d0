"""Which checkers judge a drill, and what they are held to: one table, from which they are validated, listed and made.

The limits themselves, and what may be written for each, are in ``config/limits.py``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from enum import Enum
from typing import Final

from outlast.checkers.availability.command import CommandEnded
from outlast.checkers.availability.errors_outside import ErrorsOutside
from outlast.checkers.availability.growth import Growth, Resource
from outlast.checkers.availability.outage import Outage
from outlast.checkers.availability.priorities import Priorities
from outlast.checkers.availability.promotions import LeaderChanges, Promotions, UnplannedPromotions
from outlast.checkers.availability.quorum import NoMajority, WritableAgain
from outlast.checkers.availability.rejoin import Rejoin
from outlast.checkers.availability.replay_lag import ReplayLag
from outlast.checkers.availability.requests import REQUESTS, Access
from outlast.checkers.availability.share import Availability
from outlast.checkers.availability.steady import Success, Throughput
from outlast.checkers.base import Checker
from outlast.checkers.combined import Combined
from outlast.checkers.consistency.counter import CounterBounds
from outlast.checkers.consistency.set_full import SetFull
from outlast.checkers.consistency.stale_reads import StaleReads
from outlast.checkers.durability.acknowledged import Acknowledged
from outlast.checkers.durability.change_stream import ChangeStream
from outlast.checkers.durability.drivers import ExactlyOnce, LostOrders, Reconnect
from outlast.checkers.durability.lost_writes import LostWrites
from outlast.checkers.durability.replicas_equal import ReplicasEqual
from outlast.checkers.durability.restorable import Restorable
from outlast.checkers.durability.rows_as_acked import RowsAsAcked
from outlast.checkers.fault_effects import FaultEffects
from outlast.checkers.linearizable.check import Linearizable
from outlast.checkers.logs.group_reads import GroupReads
from outlast.checkers.logs.log_order import LogOrder
from outlast.checkers.logs.log_transactions import LogTransactions
from outlast.checkers.transactions.bank import Bank
from outlast.checkers.transactions.check import ListAppend, RwRegister
from outlast.checkers.transactions.long_fork import LongFork
from outlast.config import DrillSpec
from outlast.config.limits import LIMITS
from outlast.errors import ConfigError
from outlast.extras import MissingExtraError, missing
from outlast.history.history import History
from outlast.history.op import NEVER
from outlast.plugins.postgres.workloads.bank import TOTAL
from outlast.plugins.postgres.workloads.drivers.workload import chosen_setups
from outlast.run.request_checks import on_requests, outage, setups_named, split_brain
from outlast.run.terms import CONSISTENCY, Terms
from outlast.workloads import WORKLOADS, traits
from outlast.workloads.base import ProgramKit, Workload

__all__ = [
    "CHECKS",
    "CONSISTENCY",
    "CheckDefinition",
    "Per",
    "Terms",
    "can_judge",
    "make_checkers",
    "measured_availability",
    "missing_checker_extra",
    "validate_checks",
]


class Per(Enum):
    """How often, and when, a check is made for a drill."""

    DRILL = "once, where its limit has a value"
    WORKLOAD = (
        "for each workload that lists it among its checkers, or that it suits where its limit is stated"
    )
    WRITES = "for each workload that it suits, where its limit is stated"
    TRANSACTIONS = "for each workload of transactions"


@dataclass(frozen=True, slots=True)
class CheckDefinition:
    """One check. name: as workloads list it. limit: the key of a drill's ``checks`` that it is held to, or "".

    own_ops: whether it looks at the ops of its own workload alone, so that another may share the history. judges: of
    Per.WRITES without suits, the checkers that a workload must list one of. after_mistake: what takes its place in a
    drill that deletes rows on purpose. suits: whether a stated limit can be judged for a workload that does not list
    this check. finding: the name of its finding, where that is not its own. extra: the optional part it needs.
    """

    name: str
    make: Callable[[Terms], Checker]
    per: Per
    limit: str = ""
    own_ops: bool = False
    judges: frozenset[str] = frozenset({"lost_writes", "command_ended"})
    after_mistake: str = ""
    extra: str = ""
    suits: Callable[[Workload], bool] | None = None
    finding: str = ""

    def can_be_added(self, workload: Workload) -> bool:
        """Whether stating its limit adds this check for a workload."""
        if self.suits is not None:
            return self.suits(workload)
        return self.per is Per.WRITES and bool(self.judges.intersection(workload.checkers))


def _lost_writes(terms: Terms) -> Checker:
    workload = WORKLOADS[terms.workload]
    if isinstance(workload, ProgramKit):
        return LostOrders(terms.count("acked_lost"), setups_named(terms))
    return LostWrites(traits.write_function(workload), terms.count("acked_lost"))


def _reconnect(terms: Terms) -> Checker:
    wanted = chosen_setups(terms.drill.workload[terms.workload].params)
    return Reconnect(terms.number("reconnect_s"), wanted, setups_named(terms))


def _errors(name: str, access: Access, suits: Callable[[Workload], bool]) -> CheckDefinition:
    def make(terms: Terms) -> Checker:
        return on_requests(terms, ErrorsOutside(name, (REQUESTS,), terms.count(name)), access, add_up=True)

    return CheckDefinition(name, make, Per.WORKLOAD, name, own_ops=True, suits=suits)


def _of_all_requests(name: str, make: Callable[[Terms], Checker]) -> CheckDefinition:
    return CheckDefinition(
        name,
        lambda terms: on_requests(terms, make(terms), Access.ALL),
        Per.WRITES,
        name,
        suits=lambda _: True,
    )


def _of_writes(name: str, limit: str, make: Callable[[str, Terms], Checker]) -> CheckDefinition:
    def made(terms: Terms) -> Checker:
        if "lost_writes" in WORKLOADS[terms.workload].checkers:  # its evidence can name the rows
            return make(terms.workload, terms)
        return on_requests(terms, make(REQUESTS, terms), Access.WRITES)

    return CheckDefinition(name, made, Per.WRITES, limit, suits=traits.has_writes)


def _growth(resource: Resource, limit: str) -> CheckDefinition:
    return CheckDefinition(
        f"{resource}_growth", lambda terms: Growth(resource, terms.count(limit)), Per.DRILL, limit
    )


CHECKS: Final[tuple[CheckDefinition, ...]] = (
    CheckDefinition("acknowledged", lambda _: Acknowledged(), Per.TRANSACTIONS),
    CheckDefinition(
        "lost_writes",
        _lost_writes,
        Per.WORKLOAD,
        "acked_lost",
        own_ops=True,
        after_mistake="restorable",
        suits=lambda workload: bool(workload.values_sql),
    ),
    CheckDefinition(
        "outage",
        outage,
        Per.WORKLOAD,
        "outage_s",
        own_ops=True,
        after_mistake="command_outage",
        suits=lambda _: True,
    ),
    CheckDefinition(
        "split_brain",
        split_brain,
        Per.WORKLOAD,
        "two_writers_s",
        own_ops=True,
        suits=lambda workload: traits.has_writes(workload) and traits.names_timelines(workload),
    ),
    CheckDefinition(
        "rows_as_acked",
        lambda terms: RowsAsAcked(terms.workload, terms.count("altered_rows")),
        Per.WORKLOAD,
        "altered_rows",
        own_ops=True,
    ),
    _errors("read_errors", Access.READS, lambda workload: bool(traits.read_function(workload))),
    CheckDefinition("command_ended", lambda terms: CommandEnded(terms.workload), Per.WORKLOAD, own_ops=True),
    CheckDefinition(
        "command_outage",
        lambda terms: Outage(
            terms.workload, terms.outage_s(), lasting=False, required="outage_s" in terms.drill.checks
        ),
        Per.WORKLOAD,
        "outage_s",
        own_ops=True,
        finding="outage",
    ),
    CheckDefinition(
        "exactly_once", lambda terms: ExactlyOnce(setups_named(terms)), Per.WORKLOAD, own_ops=True
    ),
    CheckDefinition("reconnect", _reconnect, Per.WORKLOAD, "reconnect_s", own_ops=True),
    CheckDefinition("change_stream", lambda _: ChangeStream(), Per.WORKLOAD, own_ops=True),
    CheckDefinition("log_order", lambda terms: LogOrder(terms.workload), Per.WORKLOAD),
    CheckDefinition("group_reads", lambda _: GroupReads(), Per.WORKLOAD),
    CheckDefinition("log_transactions", lambda _: LogTransactions(), Per.WORKLOAD),
    CheckDefinition(
        "list_append", lambda terms: ListAppend(terms.consistency), Per.WORKLOAD, extra="transactions"
    ),
    CheckDefinition(
        "rw_register", lambda terms: RwRegister(terms.consistency), Per.WORKLOAD, extra="transactions"
    ),
    CheckDefinition("long_fork", lambda _: LongFork(), Per.WORKLOAD),
    CheckDefinition("cas_register", lambda _: Linearizable("cas-register"), Per.WORKLOAD),
    CheckDefinition("bank", lambda _: Bank(TOTAL), Per.WORKLOAD),
    CheckDefinition("counter_bounds", lambda _: CounterBounds(), Per.WORKLOAD),
    CheckDefinition("set_full", lambda terms: SetFull(terms.limit("stale_read_s") is None), Per.WORKLOAD),
    CheckDefinition(
        "stale_reads",
        lambda terms: StaleReads(terms.number("stale_read_s")),
        Per.WRITES,
        "stale_read_s",
        suits=lambda workload: "set_full" in workload.checkers,
    ),
    CheckDefinition(
        "restorable",
        lambda terms: Restorable(terms.workload),
        Per.WRITES,
        "restorable",
        suits=lambda workload: "lost_writes" in workload.checkers and bool(workload.values_sql),
    ),
    _of_all_requests("availability", lambda terms: Availability(REQUESTS, terms.number("availability"))),
    _of_all_requests("success", lambda terms: Success(REQUESTS, terms.number("success"))),
    _of_all_requests("throughput", lambda terms: Throughput(REQUESTS, terms.count("throughput"))),
    _errors("write_errors", Access.WRITES, traits.has_writes),
    _of_writes(
        "accepted_without_majority",
        "accepted_without_majority",
        lambda name, terms: NoMajority(name, terms.count("accepted_without_majority")),
    ),
    _of_writes(
        "writable_again",
        "writable_again_s",
        lambda name, terms: WritableAgain(name, terms.number("writable_again_s")),
    ),
    CheckDefinition(
        "rejoin", lambda terms: Rejoin(terms.number("rejoin_s"), terms.relink_s), Per.DRILL, "rejoin_s"
    ),
    CheckDefinition(
        "replay_lag", lambda terms: ReplayLag(terms.number("replay_lag_s")), Per.DRILL, "replay_lag_s"
    ),
    CheckDefinition(
        "promotions", lambda terms: Promotions(terms.count("promotions")), Per.DRILL, "promotions"
    ),
    CheckDefinition(
        "unplanned_promotions",
        lambda terms: UnplannedPromotions(terms.count("unplanned_promotions")),
        Per.DRILL,
        "unplanned_promotions",
    ),
    CheckDefinition(
        "leader_changes",
        lambda terms: LeaderChanges(terms.count("leader_changes"), terms.model_outage_s),
        Per.DRILL,
        "leader_changes",
    ),
    CheckDefinition("by_priority", lambda terms: Priorities(terms.priorities), Per.DRILL, "by_priority"),
    CheckDefinition("replicas_equal", lambda _: ReplicasEqual(), Per.DRILL, "replicas_equal"),
    _growth("memory", "memory_mib_per_day"),
    _growth("descriptors", "descriptors_per_day"),
    _growth("disk", "disk_mib_per_day"),
)
"""All checks; those of a drill are made, and reported, in this order."""

_ADDED_UP: Final = ("acked_lost", "read_errors", "write_errors", "accepted_without_majority")
"""Limits on a sum over all workloads. Any other must hold for each workload."""
_BY_NAME: Final = {check.name: check for check in CHECKS}


def can_judge(limit: str, workload: Workload) -> bool:
    """Whether a drill with this workload can be held to a limit."""
    return any(
        check.per is Per.DRILL or check.name in workload.checkers or check.can_be_added(workload)
        for check in CHECKS
        if check.limit == limit
    )


def validate_checks(drill: DrillSpec) -> None:
    """Raise ConfigError for a limit that does not exist or cannot be judged, and for workloads that do not mix."""
    file = f"drill {drill.name}"
    for name in drill.checks:
        if name not in LIMITS:
            hint = f"choose from: {', '.join(LIMITS)}"
            raise ConfigError(f"there is no check {name}", file=file, key=f"checks.{name}", hint=hint)
    if len(drill.workload) > 1 and not all(map(_shares_history, drill.workload)):
        raise ConfigError(
            "transactions have a drill to themselves: their checkers read the whole history",
            file=file,
            key="workload",
        )
    terms = Terms(drill, 0.0, 0, {})
    judged = {check.limit for check, _ in _chosen(terms)}
    for name, limit in drill.checks.items():
        if limit is False or name in judged:
            continue
        if name == "acked_lost" and terms.deletes_rows:
            reason, hint = (
                "cannot be judged after a mistake has deleted rows",
                "restorable judges what is lost",
            )
        else:
            reason = f"cannot be judged with {' and '.join(drill.workload) or 'no workload'}"
            able = ", ".join(other for other, workload in WORKLOADS.items() if can_judge(name, workload))
            hint = f"use one of these workloads: {able}"
        hint += "; or remove this limit (--set 'checks={…}' replaces all of a drill's limits)"
        raise ConfigError(reason, file=file, key=f"checks.{name}", hint=hint)


def missing_checker_extra(drill: DrillSpec) -> MissingExtraError | None:
    """Return the error for a drill whose checkers need an extra that is not installed; None for any other."""
    extras = (_BY_NAME[name].extra for workload in drill.workload for name in WORKLOADS[workload].checkers)
    return next(filter(None, (missing(extra) for extra in extras if extra)), None)


def make_checkers(terms: Terms) -> tuple[Checker, ...]:
    """Return the checkers of a drill: one for each limit, however many workloads it applies to.

    Limits that the drill does not state are LIMITS' defaults, and for the outage the model's.
    """
    parts: dict[tuple[str, str], dict[str, Checker]] = {}
    for check, workload in _chosen(terms):
        key = (check.limit, "") if check.limit else (check.name, workload)
        parts.setdefault(key, {})[workload] = check.make(replace(terms, workload=workload))
    made: list[Checker] = [FaultEffects(terms.planned)]
    for (limit, _), by_workload in parts.items():
        made += by_workload.values() if len(by_workload) == 1 else [Combined(by_workload, limit in _ADDED_UP)]
    return tuple(made)


def measured_availability(drill: DrillSpec, history: History) -> float | None:
    """Return the figure that the limit ``availability`` judges, stated or not; None where there is none."""
    asked = replace(drill, checks={**drill.checks, "availability": 0})
    checkers = (each for each in make_checkers(Terms(asked, 0.0, 0, {})) if each.name == Availability.name)
    shares = (checker.check(history, NEVER).value for checker in checkers)
    return next((share for share in shares if isinstance(share, float)), None)


def _chosen(terms: Terms) -> Iterator[tuple[CheckDefinition, str]]:
    """Yield the checks of a drill in order, each with its workload; "" for a check of the drill as a whole."""
    for workload in terms.drill.workload:
        yield from ((check, workload) for check in _of_workload(terms, WORKLOADS[workload]))
    for check in CHECKS:
        limit = terms.limit(check.limit) if check.per is Per.DRILL else None
        if limit is not None and limit is not False:
            yield check, ""


def _of_workload(terms: Terms, workload: Workload) -> Iterator[CheckDefinition]:
    """Yield the checks that a workload lists, then those that the drill's stated limits add."""
    drill = terms.drill
    if not workload.statement and not _shares_history(workload.name):
        yield _BY_NAME["acknowledged"]
    listed = [_BY_NAME[name] for name in workload.checkers]
    if terms.deletes_rows:
        listed = [_BY_NAME[check.after_mistake or check.name] for check in listed]
    yield from listed
    covered = {check.limit for check in listed} | ({"acked_lost"} if terms.deletes_rows else set())
    if not traits.has_writes(workload) and any(traits.has_writes(WORKLOADS[name]) for name in drill.workload):
        covered |= {"outage_s", "throughput"}  # beside writers, these two are about the writers
    for check in CHECKS:
        is_stated = drill.checks.get(check.limit, False) is not False
        if is_stated and check.limit not in covered and check.can_be_added(workload):
            yield check


def _shares_history(workload: str) -> bool:
    """Whether the checkers of a workload look at its own ops alone."""
    return all(_BY_NAME[name].own_ops for name in WORKLOADS[workload].checkers)

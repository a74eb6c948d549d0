"""Scores each driver configuration (a "setup"): was every order stored exactly once, and how soon did writes resume?

The attempts that each program recorded are compared with the final read, in O(setups × ops log ops).

A driver is not responsible for the time in which the cluster has no primary. Its delays are therefore measured
on a *writable clock*, which runs only while the cluster is known to accept writes, that is, while some client
gets acknowledgements for writes that survive.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural
from outlast._internal.postgres.workloads.drivers.orders import DRIVERS, PREFIX, must_survive
from outlast._internal.results.checkers.availability.requests import OnRequests, Requests
from outlast._internal.results.checkers.base import Checker, Evidence, Finding, Verdict
from outlast._internal.results.checkers.combined import Combined
from outlast._internal.results.checkers.durability.writes import (
    final_values,
    found_in,
    missing_writes,
    no_final_read,
    nothing_acknowledged,
)
from outlast._internal.results.history.access import with_function
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import F64, I64, Mask, Outcome

READ_ONLY: Final = "25006"
WRITABLE_GAP_S: Final = 0.5
"""The cluster counts as writable between two acknowledgements that are at most this far apart."""
SILENT_S: Final = 3.0
"""A driver configuration counts as recovered if it stored an acknowledged order this close to the workload's end."""


@dataclass(frozen=True, slots=True)
class Score:
    """The results of one setup, which is one database driver with one configuration.

    Attributes:
        acked: The number of acknowledged orders.
        outage_s: The longest time without an order that was acknowledged and not lost.
        delay_s: The longest time without such an order, counting only the time in which the cluster was writable
            (the writable clock).
        recovered: Whether the setup was writing again at the end. See ``SILENT_S``.
        hung: The number of attempts that took longer than the limit, counting only the time in which the cluster was
            writable.
        read_only_s: The time from the setup's first to its last read-only error, counting only the time in which the
            cluster was writable.
        errors: The number of failed or indeterminate attempts in each error class.
        lost: The number of orders that were acknowledged but are missing.
        half: The number of partially stored orders. Each order has two items, which must be stored equally often.
        doubled: The number of orders that were stored more than once.
        unasked: The number of orders that were stored more often than the program's attempts can explain. Either
            the driver retried on its own, or it reported a failure for a write that succeeded.
    """

    setup: str
    acked: int
    outage_s: float
    delay_s: float
    recovered: bool
    hung: int
    read_only_s: float
    errors: Mapping[str, int]
    lost: int
    half: int
    doubled: int
    unasked: int

    def wrong_writes(self) -> list[str]:
        """Describe the setup's lost, partial, duplicated and unexplained orders."""
        counts = {
            "lost": self.lost,
            "partially written": self.half,
            "duplicated": self.doubled,
            "applied without the program's knowledge": self.unasked,
        }
        return [f"{count} {what}" for what, count in counts.items() if count]

    def delays(self, limit_s: float) -> list[str]:
        """Describe the ways in which the setup exceeded the time limit."""
        found = {
            "stayed on a read-only node": self.read_only_s > limit_s,
            "slow to reconnect" if self.recovered else "never recovered": self.delay_s > limit_s,
            f"{self.hung} hung": self.hung > 0,
        }
        return [what for what, holds in found.items() if holds]


class _WritableClock:
    """Converts a monotonic time in ns to the number of seconds for which the cluster had been writable by then."""

    def __init__(self, history: History, rows: I64) -> None:
        ops = history.ops
        orders = np.isin(ops.f, [code for code, name in enumerate(ops.f_names) if name.startswith(PREFIX)])
        survived = orders & found_in(rows // 2, ops.value)
        for workload, missing in missing_writes(history):
            survived |= ops.f_is(workload) & ~missing
        self._at_ns = _within_load(history, ops.complete_ns[survived & ops.outcome_is(Outcome.OK)])
        gaps_s = np.diff(self._at_ns, prepend=history.start_ns) / NS_PER_S
        self._seconds = np.cumsum(np.where(gaps_s <= WRITABLE_GAP_S, gaps_s, 0.0))

    def __call__(self, at_ns: I64) -> F64:
        return np.asarray(np.interp(at_ns, self._at_ns, self._seconds))


def _within_load(history: History, at_ns: I64) -> I64:
    """Return the times that fall within the workload, sorted, with the workload's start and end added."""
    inside = np.sort(at_ns[(history.start_ns < at_ns) & (at_ns < history.end_ns)])
    return np.concatenate([[history.start_ns], inside, [history.end_ns]])


def scores(history: History, limit_s: float = np.inf) -> list[Score] | None:
    """Return the score of each driver configuration (setup), or None without a final read. O(setups × ops log ops)."""
    rows = final_values(history, DRIVERS)
    if rows is None:
        return None
    clock = _WritableClock(history, rows)
    functions = sorted(name for name in history.ops.f_names if name.startswith(PREFIX))
    return [_score(history, function, rows, clock, limit_s) for function in functions]


def _score(history: History, function: str, rows: I64, clock: _WritableClock, limit_s: float) -> Score:
    ops = history.ops
    attempts = ops.f_is(function)
    acks = attempts & ops.outcome_is(Outcome.OK)
    orders = np.unique(ops.value[attempts])
    first, second = _occurrences(rows, orders * 2), _occurrences(rows, orders * 2 + 1)
    stored = np.maximum(first, second)
    possible = _occurrences(np.sort(ops.value[attempts & ~ops.outcome_is(Outcome.FAIL)]), orders)
    acked = np.isin(orders, ops.value[acks])
    classes = {
        index: (ops.error_text(index) or "").partition(" ")[0].rstrip(":")
        for index in np.flatnonzero(attempts & (ops.error >= 0)).tolist()
    }
    refused = clock(ops.complete_ns[[index for index, kind in classes.items() if kind == READ_ONLY]])
    moments = _within_load(history, ops.complete_ns[acks & found_in(rows // 2, ops.value)])
    gaps_s = np.diff(moments) / NS_PER_S
    return Score(
        setup=function.removeprefix(PREFIX),
        acked=int(acked.sum()),
        outage_s=round(float(gaps_s.max()), 3),
        delay_s=round(float(np.diff(clock(moments)).max()), 3),
        recovered=bool(gaps_s[-1] <= SILENT_S),
        hung=int((clock(ops.complete_ns[attempts]) - clock(ops.invoke_ns[attempts]) > limit_s).sum()),
        read_only_s=round(float(np.ptp(refused)), 3) if len(refused) else 0.0,
        errors=dict(Counter(classes.values()).most_common()),
        lost=int((acked & (stored == 0)).sum()),
        half=int((first != second).sum()),
        doubled=int((stored > 1).sum()),
        unasked=int((stored > possible).sum()),
    )


def _occurrences(ordered: I64, wanted: I64) -> I64:
    return np.searchsorted(ordered, wanted, side="right") - np.searchsorted(ordered, wanted)


def _judged(troubles: Mapping[str, Sequence[str]], good: str, named: Sequence[str]) -> tuple[Verdict, str]:
    """Return the verdict and the summary, given the problems of each driver configuration (setup).

    The verdict is INVALID if none of the setups counts towards it.

    Args:
        good: The phrase that describes the setups without problems.
    """
    if not any(must_survive(setup, named) for setup in troubles):
        return (
            Verdict.INVALID,
            "no driver configuration that ran counts towards the verdict; "
            f"to judge {', '.join(troubles)}, give the full name in workload.drivers.only",
        )
    troubled = {setup: f"{setup} ({', '.join(found)})" for setup, found in troubles.items() if found}
    failed = [words for setup, words in troubled.items() if must_survive(setup, named)]
    if failed:
        return Verdict.FAIL, ", ".join(failed)
    others = (
        f"; configurations without hardened settings that had problems: {', '.join(troubled.values())}"
        if troubled
        else ""
    )
    return (
        Verdict.PASS,
        f"{len(troubles) - len(troubled)} of {len(troubles)} driver configurations {good}{others}",
    )


@dataclass(frozen=True, slots=True)
class ExactlyOnce:
    """Fails if a driver configuration (setup) lost, duplicated or partially wrote an order.

    It also fails if an order was stored more often than the program's attempts explain. Setups that only demonstrate
    what can go wrong do not affect the verdict, unless the drill lists them by name in ``named``. See ``must_survive``.
    """

    named: tuple[str, ...] = ()

    name: ClassVar[str] = "exactly_once"

    def check(self, history: History, deadline: int) -> Finding:
        """Check the orders.

        The verdict is UNKNOWN without a final read, and INVALID if any setup had no order acknowledged.
        """
        found = scores(history)
        if found is None:
            return no_final_read(self.name)
        if not found or not all(score.acked for score in found):
            return nothing_acknowledged(self.name)
        troubles = {score.setup: score.wrong_writes() for score in found}
        return Finding(
            self.name, *_judged(troubles, "stored every acknowledged order exactly once", self.named)
        )


@dataclass(frozen=True, slots=True)
class LostOrders:
    """Fails if the driver configurations (setups) together lost more than ``limit`` acknowledged orders.

    Setups that only demonstrate what can go wrong are not counted (see ``must_survive``).
    """

    limit: int
    named: tuple[str, ...] = ()

    name: ClassVar[str] = "lost_writes"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the lost orders.

        The verdict is UNKNOWN without a final read, and INVALID if no counted setup had an order acknowledged.
        """
        found = scores(history)
        if found is None:
            return no_final_read(self.name, self.limit)
        held = [score for score in found if must_survive(score.setup, self.named)]
        acked, lost = sum(score.acked for score in held), sum(score.lost for score in held)
        if not acked:
            return nothing_acknowledged(self.name, self.limit)
        return Finding(
            self.name,
            Verdict.FAIL if lost > self.limit else Verdict.PASS,
            f"{lost:,} of {acked:,} acknowledged orders were lost",
            lost,
            self.limit,
            {"lost": lost} if lost else {},
            tuple(
                Evidence(f"{score.setup} lost {plural(score.lost, 'order')}") for score in held if score.lost
            ),
        )


def missing_orders(history: History) -> Mask:
    """Return the mask of attempts whose order is missing from the final read. The history must have a final read."""
    ops, rows = history.ops, final_values(history, DRIVERS)
    assert rows is not None
    return with_function(ops, *(f for f in ops.f_names if f.startswith(PREFIX))) & ~found_in(
        rows // 2, ops.value
    )


@dataclass(frozen=True, slots=True)
class EachSetup:
    """Runs a checker separately for each driver configuration (setup) that affects the verdict (see ``must_survive``).

    Otherwise, one setup's successful writes could hide another setup's outage.

    Attributes:
        checker: The checker to run. It must be created with the placeholder workload name ``REQUESTS``, under which it
            is given each setup's operations.
    """

    checker: Checker
    named: tuple[str, ...] = ()
    add_up: bool = False

    @property
    def name(self) -> str:
        return self.checker.name

    def check(self, history: History, deadline: int) -> Finding:
        """Return the combined finding. It is INVALID if none of the setups that ran affects the verdict."""
        ran = sorted(f.removeprefix(PREFIX) for f in history.ops.f_names if f.startswith(PREFIX))
        parts = {
            setup: OnRequests(self.checker, Requests((PREFIX + setup,)))
            for setup in ran
            if must_survive(setup, self.named)
        }
        if not parts:
            return nothing_acknowledged(self.name)
        return Combined(parts, self.add_up).check(history, deadline)


@dataclass(frozen=True, slots=True)
class Reconnect:
    """Fails if a driver configuration (setup) was unable to write for over ``limit_s`` while other clients could.

    Only the setups that affect the verdict count (see ``must_survive``).

    Attributes:
        wanted: The setups that the drill requested. Those that did not run are reported as skipped.
        named: The setups that the drill lists by their full names. They affect the verdict if they ran.
    """

    limit_s: float
    wanted: tuple[str, ...] = ()
    named: tuple[str, ...] = ()

    name: ClassVar[str] = "reconnect"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the longest delay of the setups that affect the verdict, with every score as evidence.

        The verdict is UNKNOWN if no such setup failed, but one had not yet recovered when the workload ended.
        """
        found = scores(history, self.limit_s)
        if found is None:
            return no_final_read(self.name, self.limit_s)
        if not found:
            return nothing_acknowledged(self.name, self.limit_s)
        troubles = {score.setup: score.delays(self.limit_s) for score in found}
        verdict, summary = _judged(troubles, "reconnected within the limit", self.named)
        held = [score for score in found if must_survive(score.setup, self.named)]
        if verdict is Verdict.PASS and (silent := [score.setup for score in held if not score.recovered]):
            verdict = Verdict.UNKNOWN
            summary = (
                f"the workload ended before {', '.join(silent)} could write again; try a longer duration"
            )
        if skipped := [name for name in self.wanted if name not in troubles]:
            summary += (
                f"; {len(skipped)} skipped because the toolchain is not installed: {', '.join(skipped)}"
            )
        # The check for an overloaded machine reads this window from the evidence. It covers only the workload, so
        # that compiling the driver programs beforehand does not count as overload.
        window = {"from_s": 0.0, "until_s": (history.end_ns - history.start_ns) / NS_PER_S}
        evidence = tuple(
            Evidence(
                f"{score.setup} could not write for {score.outage_s:.1f} s, including {score.delay_s:.1f} s during "
                "which other clients were able to write",
                details={"score": asdict(score), **window},
            )
            for score in sorted(
                found, key=lambda score: (not must_survive(score.setup, self.named), -score.delay_s)
            )
        )
        longest_s = max((score.delay_s for score in held), default=None)
        return Finding(self.name, verdict, summary, longest_s, self.limit_s, evidence=evidence)

"""Measures which disturbances a manager's timeouts tolerate without a failover, and how long a real outage lasts.

Longer timeouts tolerate more, but detect a failure later. For each kind of disturbance, such as a stall or packet
loss, the largest tolerated amount is found by bisection, with one run for each step. The outage is measured in a
run in which the primary loses power.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config import ClientsSpec, ClusterSpec, DrillSpec, TimelineEntry, WorkloadSpec
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.base.private_files import write_private
from outlast._internal.experiments.campaigns.executor import Executor, judged, together
from outlast._internal.experiments.campaigns.timings import Timing, knob_of
from outlast._internal.results.history.attempts import InconclusiveAttempt
from outlast._internal.results.report.connections import downtime_s

FAULT_AT_S: Final = 3.0
AFTER_S: Final = 10.0
"""How long a run continues after a disturbance, so that a failover that it triggered can finish."""
RECOVERY_S: Final = 5.0
"""The seconds that a drill allows for recovery. This is short, because ``tune`` does not test rejoining."""
UNNOTICED_S: Final = 1.5
"""The longest gap in writes that is tolerated during a DCS outage.

Writes do not go through the DCS, so a longer gap suggests that the primary stepped down.
"""
SILENCES: Final = ("stall", "partition")
"""The disturbances that make the primary completely unresponsive.

For these, the manager's timeouts predict how long they may last without a failover (``Knob.rule_s``).
"""
REACH: Final = 4
"""Bounds the search for the largest tolerated disturbance.

The search goes no higher than this multiple of its largest first guess. The guesses come from the tolerance that the
user wants and from the manager's timeouts.
"""


@dataclass(frozen=True, slots=True)
class Disturbance:
    """A fault that a cluster should tolerate without a failover, up to some amount.

    Attributes:
        unit: The unit of the amount.
        parameter: The fault's parameter that takes the amount. If it is "", the amount is the fault's
            duration.
        most: The largest amount to try.
    """

    fault: str
    unit: str = "s"
    parameter: str = ""
    most: float = 3600.0


DISTURBANCES: Final[Mapping[str, Disturbance]] = {
    "stall": Disturbance("host_frozen"),
    "partition": Disturbance("net_partition"),
    "dcs": Disturbance("host_frozen"),
    "loss": Disturbance("net_loss", "percent", "loss_percent", 90.0),
    "latency": Disturbance("net_delay", "ms", "delay_ms", 10_000.0),
}


@dataclass(frozen=True, slots=True)
class Boundary:
    """The limit up to which a disturbance is tolerated.

    Attributes:
        forgiven: The largest amount that was tolerated.
        too_much: The smallest amount that was not tolerated, or None if all tested amounts were tolerated.
    """

    forgiven: float
    too_much: float | None


@dataclass(frozen=True, slots=True)
class Tolerance:
    """The measured behaviour of a cluster with one set of timeout settings.

    Attributes:
        forgives: For each kind of disturbance, such as "stall", how much the cluster tolerated without a failover.
        rule_s: A lower and an upper bound, in seconds, from the manager's timeouts. A stall of the primary should
            cause no failover below the lower bound, and should cause one above the upper bound.
        outage_s: The downtime after the primary lost power, or None if there was no failover or writes did not
            resume.
        runs: The number of runs that the measurements took.
    """

    timing: Timing
    forgives: Mapping[str, Boundary]
    rule_s: tuple[float, float]
    outage_s: float | None
    runs: int

    def reliably(self, name: str) -> float:
        """Return the amount of a disturbance that is tolerated even with unlucky timing.

        Whether a stall or partition causes a failover depends on when it begins within the manager's polling loop. The
        measured amount may therefore be too high by up to the difference between the two bounds in ``rule_s``. It is
        reduced by that difference, but not below the first bound.
        """
        forgiven, (surely_s, at_most_s) = self.forgives[name].forgiven, self.rule_s
        return (
            max(min(forgiven, surely_s), forgiven - (at_most_s - surely_s)) if name in SILENCES else forgiven
        )

    def shortfalls(self, rto_s: float, wanted: Mapping[str, float]) -> list[str]:
        """Return the names of the objectives that these timeout settings miss."""
        late = self.outage_s is None or self.outage_s > rto_s
        return ["rto"] * late + [name for name, amount in wanted.items() if self.reliably(name) < amount]


async def boundary(
    guesses: Sequence[float], within: float, most: float, fails: Callable[[float], Awaitable[bool]]
) -> Boundary:
    """Bisect for an amount that is tolerated and an amount that is not, at most ``within`` apart.

    Args:
        guesses: The amounts to try first. A guess is skipped if an earlier result already decides it. If none
            fails, the amount is doubled until it fails or reaches ``most``.
    """
    low, high = 0.0, None
    while low < most if high is None else high - low > within or any(low < guess < high for guess in guesses):
        onward = min(most, 2 * low) if high is None else (low + high) / 2
        amount = next((guess for guess in guesses if low < guess and (high is None or guess < high)), onward)
        if await fails(amount):
            high = amount
        else:
            low = amount
    return Boundary(low, high)


def disturbed(name: str, amount: float, spec: ClusterSpec) -> TimelineEntry:
    """Return the timeline entry for a disturbance. Raises UnavailableError if the cluster lacks its target."""
    kind, target = DISTURBANCES[name], "primary"
    if name == "dcs":
        if not spec.dcs and not any(service.kind == "monitor" for service in spec.services):
            raise UnavailableError(
                f"{spec.system} has neither a DCS nor a monitor", hint="remove dcs from --tolerate"
            )
        target = "dcs-all" if spec.dcs else "monitor"
    if not kind.parameter:
        return TimelineEntry(at_s=FAULT_AT_S, fault=kind.fault, on=target, heal=float(amount))
    # The fault lasts twice as long as the longest stall that the manager may tolerate.
    lasts_s = 2.0 * knob_of(spec).rule_s(spec)[1]
    return TimelineEntry(
        at_s=FAULT_AT_S, fault=kind.fault, on=target, heal=lasts_s, params={kind.parameter: amount}
    )


class Tuner:
    """Measures the tolerance to disturbances, and the downtime, of a cluster with different timeout settings.

    Args:
        folder: The directory for the generated drill files.
        within_s: The precision with which to find the longest tolerated duration of a disturbance.
    """

    def __init__(
        self, executor: Executor, folder: Path, seed: int, within_s: float, say: Callable[[str], None]
    ) -> None:
        self._executor = executor
        self._free = asyncio.Semaphore(executor.places)
        self._folder = folder
        self._seeds = itertools.count(seed)
        self._within_s = within_s
        self._say = say
        self.inconclusive_attempts: list[InconclusiveAttempt] = []

    async def measure(self, timing: Timing, spec: ClusterSpec, wanted: Mapping[str, float]) -> Tolerance:
        """Measure the downtime with ``timing``, and the tolerance of stalls and of each disturbance in ``wanted``.

        Each disturbance takes about five runs. Raises ClusterError if a run is inconclusive.

        Args:
            wanted: The amount of each disturbance that the user wants the cluster to tolerate.
        """
        rule_s, runs = knob_of(spec).rule_s(spec), itertools.count(1)

        async def bisect(name: str) -> Boundary:
            kind = DISTURBANCES[name]

            async def fails(amount: float) -> bool:
                next(runs)
                entry = disturbed(name, amount, spec)
                assert isinstance(entry.heal, float)
                changes, outage_s = await self._run(spec, entry, entry.heal + AFTER_S, changes=0)
                failed = changes > 0 or outage_s is None or (name == "dcs" and outage_s > UNNOTICED_S)
                self._say(f"{' '.join(timing)}: {name}={amount:g} {kind.unit} was {'not ' * failed}tolerated")
                return failed

            expected = (rule_s[0], rule_s[1] + self._within_s) if name in SILENCES else ()
            guesses = [*expected, *([wanted[name]] if name in wanted else [])]
            within = self._within_s if kind.unit == "s" else wanted[name] / 2
            return await boundary(guesses, within, min(kind.most, REACH * max(guesses)), fails)

        # Give no heal time, so that the host stays off until the clients recover. Only a failover, and not the
        # host's return, can then end the outage.
        power_off = TimelineEntry(at_s=FAULT_AT_S, fault="host_power_off", on="primary")
        after_s = knob_of(spec).model(spec).outage_s + AFTER_S
        changes, outage_s = await self._run(spec, power_off, after_s, changes=1)
        names = list(dict.fromkeys(("stall", *wanted)))
        forgives = dict(zip(names, await together(map(bisect, names)), strict=True))
        return Tolerance(timing, forgives, rule_s, outage_s if changes else None, next(runs))

    async def _run(
        self, spec: ClusterSpec, entry: TimelineEntry, after_s: float, *, changes: int
    ) -> tuple[int, float | None]:
        """Run one fault. Return the number of leader changes, and the downtime or None if it did not end.

        Args:
            changes: The expected number of leader changes. If that check fails and the machine was overloaded, the
                run is retried.
        """
        duration_s = FAULT_AT_S + after_s
        drill = DrillSpec(
            name="tune",
            workload={"append": WorkloadSpec(name="append", clients=ClientsSpec(follow=4), rate_per_s=50.0)},
            timeline=(entry,),
            duration_s=duration_s,
            recovery_s=RECOVERY_S,
            checks={"leader_changes": changes, "outage_s": 2 * duration_s, "replicas_equal": False},
        )
        seed = next(self._seeds)
        file = self._folder / f"{seed}.yaml"
        write_private(file, written_drill(drill, spec))
        async with self._free:
            report = await judged(
                self._executor,
                ["drill", str(file), "--seed", str(seed)],
                f"seed {seed} ({entry.fault})",
                self.inconclusive_attempts.append,
            )
        if report is None:
            attempts = "\n".join(map(str, self.inconclusive_attempts))
            raise ClusterError(
                f"this machine was too busy to measure the timeouts reliably\n{attempts}",
                hint="stop other programs, or pass --jobs 1",
            )
        checks: dict[str, Any] = {check["name"]: check for check in report["checks"]}
        for name, verdicts in (("fault_effects", ("pass",)), ("leader_changes", ("pass", "fail"))):
            if name not in checks or checks[name]["verdict"] not in verdicts:
                said = "; ".join(
                    check["summary"] for check in checks.values() if check["verdict"] not in ("pass", "fail")
                )
                raise ClusterError(f"a run with {entry.fault} was inconclusive: {said}")
        return checks["leader_changes"]["value"], downtime_s(report) if checks["outage"][
            "verdict"
        ] == "pass" else None


def pareto_front(measured: Sequence[Tolerance]) -> list[Tolerance]:
    """Return each measurement that has a downtime, unless another is as good in every respect and better in one."""
    merits = [
        (tolerance, (-tolerance.outage_s, *(limit.forgiven for limit in tolerance.forgives.values())))
        for tolerance in measured
        if tolerance.outage_s is not None
    ]

    def dominates(other: tuple[float, ...], own: tuple[float, ...]) -> bool:
        return other != own and all(a >= b for a, b in zip(other, own, strict=True))

    return [tolerance for tolerance, own in merits if not any(dominates(other, own) for _, other in merits)]


def recommended(measured: Sequence[Tolerance], rto_s: float, wanted: Mapping[str, float]) -> Tolerance | None:
    """Return the entry of ``pareto_front`` that meets all objectives and tolerates the longest stalls, or None."""
    fitting = [tolerance for tolerance in pareto_front(measured) if not tolerance.shortfalls(rto_s, wanted)]
    return max(fitting, key=lambda tolerance: tolerance.forgives["stall"].forgiven, default=None)

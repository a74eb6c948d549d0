"""Computes the measurements of a soak (a long run with periodic failovers), and evaluates its pass criteria."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

import numpy as np
from numpy.typing import NDArray

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural
from outlast._internal.postgres.soak.cost import CostFigures
from outlast._internal.postgres.soak.plan import SoakTimes
from outlast._internal.postgres.soak.validation import Validation
from outlast._internal.postgres.workloads import read_load
from outlast._internal.postgres.workloads.soak_rows import INSERT
from outlast._internal.results.checkers.availability.connections import longest_connect_gap
from outlast._internal.results.checkers.availability.outage import longest_gap
from outlast._internal.results.checkers.availability.windows import fault_windows, outside
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.checkers.values import acked
from outlast._internal.results.history.attempts import REPEATED_STEPS_CHECK
from outlast._internal.results.history.history import FaultRecord, History
from outlast._internal.results.history.op import Outcome

EVIDENCE_MAX: Final = 20
INTERRUPTED: Final = "ended early: interrupted"

FloatArray = NDArray[np.float64]


@dataclass(frozen=True, slots=True)
class Counted:
    """The results that were collected while a soak ran, apart from its history.

    Attributes:
        validations: For each periodic comparison of the nodes' data, its time in seconds since the start, and its
            result.
        ill: The nodes that were unhealthy at the end.
        readers_ns: When the read load started, or 0 if it never did.
        ran_s: How long the workload ran.
        ended: Why the soak ended early, or "".
        passed_final: The final comparison, if it passed. It does not make up for a missed validation.
    """

    times: SoakTimes
    nodes: int
    validations: Sequence[tuple[float, Validation]]
    ill: Sequence[str]
    readers_ns: int
    ran_s: float
    ended: str
    passed_final: tuple[float, Validation] | None = None


@dataclass(frozen=True, slots=True)
class FailoverFigures:
    """The measurements of one failover. A duration is None if the event was not observed.

    Attributes:
        at_s: When the failover was requested, relative to the start of the workload.
        source: The old primary.
        to: The node to promote.
        done: Whether the promotion succeeded.
        promoted_s: The time until the new primary was promoted.
        outage_s: The longest wait for a successful insert, from the start of this failover to the start of the
            next. A write that was acknowledged but later lost does not count as successful.
        catch_up_s: The time until every node had caught up with the new primary.
        connect_outage_s: The longest time in which new connections failed.
        refusals: The errors of the requests that were repeated, or "".
    """

    at_s: float
    source: JSON
    to: JSON
    done: bool
    promoted_s: float | None
    outage_s: float | None
    catch_up_s: float | None
    evidence: str
    connect_outage_s: float | None = None
    refusals: str = ""

    def to_document(self) -> dict[str, JSON]:
        return {
            "at_s": self.at_s,
            "from": self.source,
            "to": self.to,
            "done": self.done,
            "promoted_s": self.promoted_s,
            "outage_s": self.outage_s,
            "connect_outage_s": self.connect_outage_s,
            "catch_up_s": self.catch_up_s,
            "evidence": self.evidence,
            "refusals": self.refusals,
        }


@dataclass(frozen=True, slots=True)
class WriterLatency:
    """The latency of the writer's inserts outside failovers. The percentiles are None if there are no samples."""

    p50_ms: float | None
    p99_ms: float | None
    samples: int


@dataclass(frozen=True, slots=True)
class SoakFigures:
    """The measurements that a soak reports.

    Attributes:
        ended: Why the soak ended early, or None.
        first_primary: The primary at the start.
        last_primary: The primary at the end, or None if none was observed.
        without_reads: The writer's latency before the read load started.
        with_reads: The writer's latency after the read load started.
        reads: The number of successful reads on each node.
        files: The path of each log file, by kind.
    """

    times: SoakTimes
    ended: str | None
    first_primary: str
    last_primary: str | None
    failovers: tuple[FailoverFigures, ...]
    validations: tuple[tuple[float, Validation], ...]
    without_reads: WriterLatency
    with_reads: WriterLatency
    reads: Mapping[str, int]
    cost: CostFigures
    files: Mapping[str, str]

    def to_document(self) -> dict[str, JSON]:
        writer: dict[str, JSON] = {}
        for name, latency in (("without_reads", self.without_reads), ("with_reads", self.with_reads)):
            writer[f"p50_ms_{name}"] = latency.p50_ms
            writer[f"p99_ms_{name}"] = latency.p99_ms
            writer[f"samples_{name}"] = latency.samples
        return {
            "duration_s": self.times.duration_s,
            "failover_interval_s": self.times.failover_interval_s,
            "validation_interval_s": self.times.validation_interval_s,
            "ended": self.ended,
            "first_primary": self.first_primary,
            "last_primary": self.last_primary,
            "failovers": [failover.to_document() for failover in self.failovers],
            "validations": [validation_document(at_s, look) for at_s, look in self.validations],
            "writer": writer,
            "reads": dict(self.reads),
            "cost": self.cost.to_document(),
            "files": dict(self.files),
        }


def failover_figures(history: History) -> tuple[FailoverFigures, ...]:
    """Return the figures of each failover, in order. O(failovers × ops)."""
    figures = []
    ends = [fault.started_ns for fault in history.faults[1:]] + [history.end_ns]
    # zip cannot be strict: if there are no faults, ``ends`` still has one item.
    for fault, end_ns in zip(history.faults, ends, strict=False):
        part = replace(history, faults=(fault,), end_ns=max(end_ns, fault.started_ns + 1))
        gap = longest_gap(part, INSERT) if len(acked(history.ops, INSERT)) else None
        connect_gap = longest_connect_gap(part)
        caught_up_ns = fault.healed_ns
        figures.append(
            FailoverFigures(
                at_s=round(seconds_in(history, fault.started_ns), 3),
                source=fault.params.get("from"),
                to=fault.params.get("to"),
                done=fault.effective is True,
                promoted_s=promoted_s
                if isinstance(promoted_s := fault.params.get("promoted_s"), float)
                else None,
                outage_s=None if gap is None else round(gap.seconds, 3),
                catch_up_s=None
                if caught_up_ns is None
                else round((caught_up_ns - fault.started_ns) / NS_PER_S, 3),
                evidence=fault.evidence,
                refusals=str(fault.params.get("refusals", "")),
                connect_outage_s=None if connect_gap is None else round(connect_gap.seconds, 3),
            )
        )
    return tuple(figures)


def reads_by_node(history: History) -> dict[str, int]:
    """Return how many reads each node answered."""
    ops = history.ops
    nodes = ops.node[ops.f_is(read_load.FUNCTION) & ops.outcome_is(Outcome.OK)]
    return {
        name: int((nodes == code).sum()) for code, name in enumerate(ops.node_names) if (nodes == code).any()
    }


def writer_latencies(history: History, readers_ns: int) -> tuple[WriterLatency, WriterLatency]:
    """Return the writer's latency before and after the read load started at ``readers_ns`` (0 if it never did)."""
    ops = history.ops
    calm = acked(ops, INSERT)
    calm = calm[outside(ops.invoke_ns[calm], fault_windows(history))]
    took_ms = (ops.complete_ns[calm] - ops.invoke_ns[calm]) / 1e6
    with_reads = ops.invoke_ns[calm] >= (readers_ns or np.iinfo(np.int64).max)

    def latency(chosen: FloatArray) -> WriterLatency:
        if not len(chosen):
            return WriterLatency(None, None, 0)
        middle, high = np.percentile(chosen, (50, 99)).tolist()
        return WriterLatency(round(middle, 3), round(high, 3), len(chosen))

    return latency(took_ms[~with_reads]), latency(took_ms[with_reads])


def criteria(counted: Counted, faults: Sequence[FaultRecord]) -> list[Finding]:
    """Evaluate the soak's pass criteria that need more than the history, such as run time and node health."""
    looks = counted.validations
    planned = len(counted.times.validations())
    due = len(counted.times.failovers())
    done = sum(1 for fault in faults if fault.effective)
    unequal = [(at_s, look) for at_s, look in looks if look.wrong]
    evidence = [Evidence(f"at {at_s:.0f} s: {finding}") for at_s, look in unequal for finding in look.wrong]
    blind = [Evidence(f"at {at_s:.0f} s: {finding}") for at_s, look in looks for finding in look.unseen]
    compared = min(planned, sum(1 for _, look in looks if look.is_compared))
    ill = [(f"at {at_s:.0f} s", look.ill) for at_s, look in looks] + [("at the end", tuple(counted.ill))]
    fewest = counted.nodes - max(len(names) for _, names in ill)
    return [
        _least(
            "run_time_s",
            round(counted.ran_s, 3),
            counted.times.duration_s,
            f"ran for {counted.ran_s:.1f} s of the planned {counted.times.duration_s:g} s"
            + (f"; {counted.ended}" if counted.ended else ""),
        ),
        _least(
            "nodes_healthy",
            fewest,
            counted.nodes,
            f"at least {fewest} of {counted.nodes} nodes were healthy at every validation",
            tuple(Evidence(f"{when}: {', '.join(names)} not healthy") for when, names in ill if names),
        ),
        _least(
            "failovers",
            done,
            due,
            f"{done} of {due} planned failovers completed",
            tuple(
                Evidence(f"{record.params.get('to')}: {record.evidence}")
                for record in faults
                if not record.effective
            ),
        ),
        _least(
            "validations",
            compared,
            planned,
            f"{compared} of {planned} validations were able to compare all nodes"
            + (f"; {blind[0].message}" if blind else ""),
            tuple(blind),
        ),
        Finding(
            "validations_unequal",
            Verdict.FAIL if unequal else Verdict.PASS,
            f"{len(unequal)} of {len(looks)} validations found rows that differ between nodes or from what was "
            "committed" + (f": {evidence[0].message}" if evidence else ""),
            value=len(unequal),
            limit=0,
            evidence=tuple(evidence[:EVIDENCE_MAX]),
        ),
        *_first_attempts(counted, faults),
        # An interruption gets a finding of its own, although run_time_s fails too. A run_time_s failure can be
        # excused if the machine was overloaded, but a run that the user interrupted must still fail.
        *([Finding("ended_early", Verdict.FAIL, INTERRUPTED)] if counted.ended == INTERRUPTED else []),
    ]


def _first_attempts(counted: Counted, faults: Sequence[FaultRecord]) -> list[Finding]:
    """Return a finding that lists what each repeated step saw at first, if any step was repeated."""
    validations = list(counted.validations)
    if counted.passed_final is not None:
        validations.append(counted.passed_final)
    seen = []
    for at_s, validation in validations:
        if validation.earlier:
            seen.append(f"the validation at {at_s:.0f} s first saw: {'; '.join(validation.earlier)}")
    for fault in faults:
        if "refusals" in fault.params:
            seen.append(f"the promotion of {fault.params['to']} first failed: {fault.params['refusals']}")
    if not seen:
        return []
    summary = f"{plural(len(seen), 'step was', 'steps were')} repeated; {seen[0]}"
    return [
        Finding(
            REPEATED_STEPS_CHECK, Verdict.PASS, summary, value=len(seen), evidence=tuple(map(Evidence, seen))
        )
    ]


def _least(
    name: str, value: float, limit: float, summary: str, evidence: tuple[Evidence, ...] = ()
) -> Finding:
    verdict = Verdict.PASS if value >= limit else Verdict.FAIL
    return Finding(
        name, verdict, summary, value=value, limit=limit, evidence=evidence[:EVIDENCE_MAX], at_least=True
    )


def validation_document(at_s: float, look: Validation) -> dict[str, JSON]:
    """Return the JSON form of one comparison of the nodes' data, made ``at_s`` seconds into the soak."""
    return {
        "at_s": round(at_s, 3),
        "primary": look.primary,
        "healthy": look.healthy,
        "unhealthy": list(look.ill),
        "equal": not look.wrong if look.is_compared else None,
        "took_s": round(look.took_s, 3),
        "wrong": list(look.wrong),
        "unseen": list(look.unseen),
        "earlier": list(look.earlier),
        "nodes": [
            {"name": name, "total": None, "inserts": None, "updates": None, "deletes": None}
            if counts is None
            else {
                "name": name,
                "total": counts.total,
                "inserts": counts.inserts,
                "updates": counts.updates,
                "deletes": counts.deletes,
            }
            for name, counts in look.nodes.items()
        ],
    }

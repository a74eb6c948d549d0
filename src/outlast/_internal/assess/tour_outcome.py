"""Adds the duties that a step of the tour recorded to the outcome of its run."""

from __future__ import annotations

from dataclasses import replace

from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.outcome import Occurrence, RunOutcome
from outlast._internal.assess.timeline import Document
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.coverage import (
    DUTIES,
    FOLLOWS,
    REJOINS,
    TAKES_OVER,
    HostDuty,
    keeps_writes_going,
)


def with_duties(outcome: RunOutcome, report: Document, experiment: Experiment) -> RunOutcome:
    """Return the outcome with a finding for each failed duty, or with a gap if a planned duty is unproved."""
    check = next((check for check in report.get("checks", ()) if check["name"] == DUTIES), None)
    if check is None:
        return outcome
    duties = [HostDuty(**stored) for stored in check["evidence"][0]["details"][DUTIES]]
    is_overloaded = any(other.get("obstacle") == "overload" for other in report["checks"])
    # The check is undecided if the step ended early, or if a gap in the lab may explain a failed duty.
    if is_overloaded or not outcome.is_evidence or check["verdict"] not in ("pass", "fail"):
        return replace(outcome, gap=outcome.gap or check["summary"])
    reasons: dict[FindingKind, list[str]] = {}
    for duty in duties:
        if duty.state == "failed":
            reasons.setdefault(_kind(duty, outcome), []).append(duty.reason)
    found = dict(outcome.found)
    for kind, texts in reasons.items():
        found[kind] = replace(found.get(kind, Occurrence("")), summary="; ".join(texts))
    duties = [_capped(duty, outcome.outage_s) for duty in duties]
    if FindingKind.SLOW_RECOVERY in found:
        duties = [_within_limit(duty, outcome, experiment.outage_limit_s) for duty in duties]
    outcome = replace(
        outcome, found=found, duties=tuple(duties), open_kinds=outcome.open_kinds - found.keys()
    )
    if (missing := undecided(outcome, experiment)) and not reasons:
        gap = f"the step did not show that {missing[0].host} {missing[0].duty} ({check['summary']})"
        return replace(outcome, gap=outcome.gap or gap)
    return outcome


def undecided(outcome: RunOutcome, experiment: Experiment) -> list[HostDuty]:
    """Return the duties, planned or met during the run, on which a step has no result."""
    results = [duty for duty in outcome.duties if duty.state != "untested" or not duty.is_testable]
    decided = {(duty.host, duty.duty) for duty in results}
    known = (*experiment.failure.duties, *outcome.duties)
    return [duty for duty in known if (duty.host, duty.duty) not in decided]


def needs_detour(outcome: RunOutcome, experiment: Experiment) -> bool:
    """Return whether another host's failure kept a takeover from being tried."""
    return outcome.has_failed_duty and any(duty.duty == TAKES_OVER for duty in undecided(outcome, experiment))


def with_detour(outcome: RunOutcome, detour: RunOutcome) -> RunOutcome:
    """Return one outcome for a step and its second try, in which another node was lost."""
    found = {**detour.found, **outcome.found}
    for kind in detour.found.keys() & outcome.found.keys():
        summaries = dict.fromkeys([outcome.found[kind].summary, detour.found[kind].summary])
        found[kind] = replace(found[kind], summary="; ".join(summaries))
    worse = max(outcome, detour, key=lambda run: (run.acked_lost or 0, run.two_writers_s or 0))
    return replace(
        worse,
        found=found,
        duties=(*outcome.duties, *detour.duties),
        open_kinds=worse.open_kinds - found.keys(),
        gap=outcome.gap or detour.gap,
        has_other_failure=outcome.has_other_failure or detour.has_other_failure,
        has_primary=outcome.has_primary and detour.has_primary,
    )


def _kind(duty: HostDuty, outcome: RunOutcome) -> FindingKind:
    if duty.duty in (FOLLOWS, REJOINS):
        return FindingKind.NO_REJOIN
    if not keeps_writes_going(duty.duty):
        return FindingKind.FEATURE_LOST
    if FindingKind.SLOW_RECOVERY in outcome.found:
        return FindingKind.SLOW_RECOVERY
    is_about_primary = duty.duty == TAKES_OVER or FindingKind.NO_FAILOVER in outcome.found
    return FindingKind.NO_FAILOVER if is_about_primary else FindingKind.SLOW_RECOVERY


def _capped(duty: HostDuty, outage_s: float | None) -> HostDuty:
    """Limit the downtime of a takeover or a handover, which includes the step's own probes, to that of the clients."""
    if duty.downtime_s is None or outage_s is None or not keeps_writes_going(duty.duty):
        return duty
    return replace(duty, downtime_s=min(duty.downtime_s, outage_s))


def _within_limit(duty: HostDuty, outcome: RunOutcome, limit_s: float) -> HostDuty:
    """Fail a duty that was done too late. The step's own figure includes its probes, so the history's caps it."""
    downtime_s = min(duty.downtime_s or 0.0, outcome.outage_s or 0.0)
    if duty.state != "proved" or downtime_s <= limit_s:
        return duty
    reason = f"{duty.reason}, but that took {downtime_s:.1f} s; the limit is {limit_s:g} s"
    return replace(duty, state="failed", reason=reason)

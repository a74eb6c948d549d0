"""Puts a cluster's failed check into the words of an assessment's finding."""

from __future__ import annotations

from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.outcome import Occurrence, SyncLoss
from outlast._internal.assess.reading.shown_run import OutageDetails, ShownRun, read_cause, read_details
from outlast._internal.assess.timeline import list_events
from outlast._internal.results.checkers.durability.lost_cause import CAUSES
from outlast._internal.results.checkers.terms import split_brain_clause
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.features import (
    ALREADY_BROKEN,
    LEVEL,
    RESTORED,
    SETTING,
    STILL_WORKS,
    UNLOADED,
    FeatureKind,
)
from outlast._internal.results.report.findings import CheckResult


def describe_finding(
    kind: FindingKind, check: CheckResult, run: ShownRun, experiment: Experiment
) -> Occurrence:
    """Return the summary, the cause, the advice and the timeline of a failed check."""
    cause = read_cause(check)
    losses = list_loss_causes(check)
    sentences = []
    if cause.rule or cause.step:
        sentences.append(cause.sentence)
    elif losses:
        sentences.append(f"A write was lost because {CAUSES[losses[0]]}.")
    sentences += [standby.sentence for standby in cause.standbys]
    return Occurrence(
        summary=_summarise(kind, check, run, experiment) + _describe_wait(check, run, experiment),
        cause=" ".join(sentences),
        rules=tuple(filter(None, [cause.rule, *losses])),
        advice=" Risk: ".join(filter(None, [cause.remedy, cause.risk])),
        timeline=list_events(run, check),
        moves=cause.moves,
        step=cause.step or "",
        stuck_host=cause.host,
        stuck_program=cause.program,
        stuck_problem=cause.problem,
        sync_loss=_read_sync_loss(check) if check.name == STILL_WORKS else None,
    )


def _read_sync_loss(check: CheckResult) -> SyncLoss | None:
    lost = [piece.details for piece in check.evidence if not piece.details[ALREADY_BROKEN]]
    in_effect = [details for details in lost if UNLOADED not in details]
    has_unloaded = len(in_effect) < len(lost)
    levels = [level for details in in_effect if isinstance(level := details.get(LEVEL), int)]
    if not (levels or has_unloaded) or any(
        details["feature"] != FeatureKind.SYNCHRONOUS for details in in_effect
    ):
        return None
    pairs = [pair for details in in_effect if isinstance(pair := details.get(SETTING), list)]
    settings = frozenset((str(name), str(value)) for name, value in pairs)
    was_restored = all(details[RESTORED] for details in lost)
    return SyncLoss(min(levels, default=None), was_restored, settings, has_unloaded)


def list_loss_causes(check: CheckResult) -> list[str]:
    """Return the keys of ``CAUSES`` that a check's evidence names."""
    causes = (str(piece.details.get("cause")) for piece in check.evidence)
    return list(dict.fromkeys(cause for cause in causes if cause in CAUSES))


def has_outage_ended(run: ShownRun, experiment: Experiment) -> bool:
    """Return whether writes resumed, and not merely because Outlast healed a held fault or took its next step."""
    drill = experiment.drill
    for outage in run.outages:
        if not outage.ended:
            return False
        if outage.later_step is not None and (drill.unaided or drill.sequential):
            return False
        if outage.healed_meanwhile and drill.unaided:
            return False
    return True


def _summarise(kind: FindingKind, check: CheckResult, run: ShownRun, experiment: Experiment) -> str:
    if kind is FindingKind.LOST_WRITES and check.value:
        return _summarise_loss(check, run)
    if kind is FindingKind.TWO_WRITERS and check.value:
        clause = split_brain_clause(check.anomalies, check.evidence[0].details if check.evidence else {})
        return f"{clause.capitalize()} for {check.value:.1f} s"
    if check.name == "leader_changes":
        return _summarise_failovers(kind, check) + _describe_stop(run, experiment)
    if check.name == "outage" and kind is FindingKind.NEEDLESS_FAILOVER:
        reaction = "failed over during" if run.has_failed_over else "did not ride out"
        return f"The cluster {reaction} a fault that it should tolerate{_describe_stop(run, experiment)}"
    if check.name == "outage":
        return _summarise_outage(check, run, experiment)
    if kind is FindingKind.NO_REJOIN and check.evidence:
        return "; ".join(piece.message for piece in check.evidence[:3])
    return check.summary.partition("\n")[0]


def _summarise_loss(check: CheckResult, run: ShownRun) -> str:
    verb = "was" if check.value == 1 else "were"
    if run.program and check.value != run.program.lost:  # it counts the program's IDs, and not its commits
        return f"{check.value:,} of the writes that your program acknowledged {verb} lost"
    summary = f"{check.value:,} of {run.acked_writes:,} committed writes {verb} lost"
    if run.acked_lost_direct:
        summary += f": {run.acked_lost_route:,} through your connection string, "
        summary += f"and {run.acked_lost_direct:,} sent directly to a node"
    return summary


def _summarise_failovers(kind: FindingKind, check: CheckResult) -> str:
    if kind is not FindingKind.NO_FAILOVER:
        return "The cluster failed over although the primary was only briefly disturbed"
    return "There were too few failovers" if check.value else "No standby took over"


def _summarise_outage(check: CheckResult, run: ShownRun, experiment: Experiment) -> str:
    failure = experiment.failure
    outage = read_details(check, OutageDetails)
    has_ended = has_outage_ended(run, experiment)
    effect = "New connections could not commit" if outage.new_connections else "Writes stopped"
    stop = f"{effect} for {'' if has_ended else 'at least '}{check.value:.1f} s"
    limit_s = experiment.after_healing_s
    if limit_s is not None and outage.after_healing_s is not None and outage.after_healing_s > limit_s:
        late = f"{outage.after_healing_s:.1f} s of it after the fault had ended"
        return f"{stop}, {late}; the limit for that is {limit_s:g} s"
    if not has_ended and failure.unavoidable and failure.drill.checks.get("outage_s"):
        return f"{effect} for as long as the fault lasted: {failure.unavoidable}"
    if experiment.allowance_s:
        stop += f", and up to {experiment.allowance_s:g} s more if the fault lands just after a health check"
    return f"{stop}; the limit is {experiment.outage_limit_s + experiment.allowance_s:g} s"


def _describe_stop(run: ShownRun, experiment: Experiment) -> str:
    """Return a clause with the same downtime as the table of tests has, or "" if none was measured."""
    if run.downtime_s is None:
        return ""
    bound = "" if has_outage_ended(run, experiment) else "more than "
    return f", and writes stopped for {bound}{run.downtime_s:.1f} s"


def _describe_wait(check: CheckResult, run: ShownRun, experiment: Experiment) -> str:
    """Return whether an outage whose end was not seen might still have ended, as an addition to its summary, or ""."""
    if check.name not in ("outage", "leader_changes") or experiment.failure.unavoidable:
        return ""
    if run.downtime_s is None or has_outage_ended(run, experiment):
        return ""
    allowed_s = experiment.model_s + experiment.failure.extra_outage_s
    if run.downtime_s < allowed_s:
        return f". Outlast stopped waiting then; the cluster's timeouts allow up to {allowed_s:g} s"
    return f". With the cluster's timeouts, a failover should take at most {allowed_s:g} s"

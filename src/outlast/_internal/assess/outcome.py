"""Interprets the report of one real run: what it found, what it ruled out, or why it is inconclusive."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.assess import after_healing
from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.timeline import Document, timeline_of
from outlast._internal.base.lab_differences import FAILING_ARCHIVER, LabDifference
from outlast._internal.experiments.campaigns.outcome import REFUSED, RunEnd
from outlast._internal.results.checkers.availability.healing import HEALED_MEANWHILE, LATER_STEP
from outlast._internal.results.checkers.definition import definition_of
from outlast._internal.results.checkers.durability.lost_cause import CAUSES
from outlast._internal.results.checkers.lab_differences import DIFFERENCES_CHECK
from outlast._internal.results.checkers.terms import split_brain_clause
from outlast._internal.results.history.assessment import FindingKind, TimelineEvent
from outlast._internal.results.history.comparison import ComparedMeasure
from outlast._internal.results.history.coverage import DUTIES, HostDuty
from outlast._internal.results.history.features import ALREADY_BROKEN, STILL_WORKS
from outlast._internal.results.history.review import SERVER_REVIEW, ReviewItem
from outlast._internal.results.report.connections import downtime_s, is_about_connections
from outlast._internal.results.report.lab_differences import lab_differences_in

DATA_KINDS: Final = frozenset({FindingKind.LOST_WRITES, FindingKind.TWO_WRITERS})
"""The kinds of finding that count even if the machine was overloaded or a fault did not work as planned."""

_BY_SYMPTOM: Final[Mapping[str | None, FindingKind]] = {
    "lost-writes": FindingKind.LOST_WRITES,
    "restore": FindingKind.LOST_WRITES,
    "two-writers": FindingKind.TWO_WRITERS,
    "node-behind": FindingKind.NO_REJOIN,
    "outage": FindingKind.SLOW_RECOVERY,
    "failover": FindingKind.NEEDLESS_FAILOVER,
}
_BY_DESIGN: Final = frozenset({"async", "synchronous_commit-off", "unflushed"})
"""The causes of lost writes that follow from a deliberate configuration choice, such as asynchronous replication."""
_OF_THE_EXPERIMENT: Final = ("supervision", "fault_effects", "as_planned")


@dataclass(frozen=True, slots=True)
class Occurrence:
    """One occurrence of a finding, in one run.

    Attributes:
        rules: The IDs of the finding's causes: the root-cause rule that matched the run, and any causes of lost
            writes (keys of ``CAUSES``).
        advice: The remedy that the root-cause rule suggests.
        moves: Whether ``advice`` would ``raise`` or ``lower`` a setting, by setting name. It is used to detect
            contradictory advice.
        step: The phase of the failover that never finished or took longest, if no root-cause rule matched.
            Otherwise "".
        caused_by_cluster: Whether a run of the user's program shows the cluster to be at fault.
    """

    summary: str
    cause: str = ""
    rules: tuple[str, ...] = ()
    advice: str = ""
    timeline: tuple[TimelineEvent, ...] = ()
    moves: Mapping[str, str] = field(default_factory=dict)
    step: str = ""
    caused_by_cluster: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOutcome:
    """The result of one run of an experiment.

    Attributes:
        found: The findings by kind. A finding that merely follows from another is omitted, such as the outage after
            a missing failover.
        open_kinds: The kinds of finding that the run neither shows nor rules out.
        gap: The reason why the run is inconclusive, in whole or in part, or "" if it is conclusive.
        is_refused: Whether the drill could not be run as requested, so that a retry is pointless.
        is_cluster_error: Whether a cluster error, such as a failed start, ended the run without a report.
        is_program_error: Whether a run of the user's program was aborted, as when the program does not start.
        is_inapplicable: Whether the tested failure cannot happen to the user's program. The assessment can then
            pass without testing that failure.
        unchecked: What the run could not check about the user's program.
        cluster_problems: What stayed broken in the cluster, although it served the user's program again.
        has_other_failure: Whether the run failed a check that does not correspond to any ``FindingKind``.
        is_plain_loss: Whether writes were lost but the data has no other damage. Only such a loss can be acceptable
            under the user's RPO.
        by_design: Whether ``is_plain_loss`` is true and every known cause of the loss is a configuration choice,
            such as asynchronous replication.
        failed_over: Whether another node became the primary.
        recovered_unaided: Whether the longest outage ended before the first healing. False if nothing was healed.
        recovery_s: How many seconds the longest outage continued after the faults were healed. It is set only for
            failures whose downtime limit counts from the healing.
        has_primary: Whether the cluster had a primary in the end.
        error: The full error message and hint, if the run ended without a report or a run of the user's program was
            aborted. The message may quote logs.
        archiver_error: Why archive_command kept failing in the lab, or "".
        already_broken: A message for each cluster feature, such as WAL archiving, that did not work even before the
            faults.
        on_reused_lab: Whether the run reused the lab of an earlier drill instead of starting a new lab.
        differences: How the lab differed from the user's files. Some differences depend on the machine.
        duties: The results of a step of the tour.
        server_review: What SQL checks found on the servers before the faults.
    """

    seed: int
    found: Mapping[FindingKind, Occurrence] = field(default_factory=dict)
    open_kinds: frozenset[FindingKind] = frozenset(FindingKind)
    gap: str = ""
    is_refused: bool = False
    is_cluster_error: bool = False
    has_other_failure: bool = False
    acked: int | None = None
    acked_lost: int | None = None
    lost_window_s: float | None = None
    two_writers_s: float | None = None
    outage_s: float | None = None
    is_plain_loss: bool = False
    by_design: bool = False
    failed_over: bool = False
    recovered_unaided: bool = False
    store: str = ""
    outage_ended: bool = True
    error: str = ""
    archiver_error: str = ""
    already_broken: Mapping[str, str] = field(default_factory=dict)
    versions: Mapping[str, str] = field(default_factory=dict)
    differences: tuple[LabDifference, ...] = ()
    recovery_s: float | None = None
    has_primary: bool = True
    on_reused_lab: bool = False
    is_program_error: bool = False
    compared: tuple[ComparedMeasure, ...] = ()
    not_compared: tuple[str, ...] = ()
    is_inapplicable: bool = False
    unchecked: tuple[str, ...] = ()
    cluster_problems: tuple[str, ...] = ()
    duties: tuple[HostDuty, ...] = ()
    server_review: tuple[ReviewItem, ...] = ()

    @property
    def is_evidence(self) -> bool:
        """Whether the run shows or rules out at least one kind of finding."""
        return self.open_kinds != frozenset(FindingKind)

    @property
    def has_failed_duty(self) -> bool:
        return any(duty.state == "failed" for duty in self.duties)


def outcome_of(end: RunEnd, experiment: Experiment, seed: int, suspected: FindingKind | None) -> RunOutcome:
    """Interpret the result of a run.

    Args:
        suspected: The kind of finding that the simulation predicted for this drill, if any.
    """
    report = end.document
    if "error" in report:
        return _without_report(end, seed)
    # Ignore the check for differences between the lab and the user's files. The assessment's own verdict accounts
    # for those. ``tour_outcome`` reads the duties.
    checks = [
        after_healing.rejudged(check, report, experiment)
        for check in report["checks"]
        if check["name"] not in (DIFFERENCES_CHECK, DUTIES)
    ]
    undecided = [check for check in checks if check["verdict"] in ("invalid", "unknown")]
    spoiled = _spoiling(undecided, checks)
    only_differs = len(checks) < len(report["checks"]) and not undecided
    is_valid = (
        (report["verdict"] in ("pass", "fail") or only_differs) and not spoiled and report["acked_writes"] > 0
    )
    failed = [
        (_kind(check, report, experiment, suspected), check) for check in checks if check["verdict"] == "fail"
    ]
    blamed: dict[FindingKind, Document] = {}
    for kind, check in failed:
        if kind is not None and (is_valid or kind in DATA_KINDS):
            blamed.setdefault(kind, check)
    unsettled = {_kind(check, report, experiment, suspected) for check in undecided}
    if blamed.keys() & {FindingKind.NO_FAILOVER, FindingKind.TWO_WRITERS} and not _recovered_unaided(report):
        # The outage lasted only until Outlast healed the fault, so it does not measure the recovery time.
        blamed.pop(FindingKind.SLOW_RECOVERY, None)
        unsettled.add(FindingKind.SLOW_RECOVERY)
    other = [check for kind, check in failed if kind is None]
    gap = next((check["summary"] for check in (*spoiled, *other, *undecided)), "")
    lost = blamed.get(FindingKind.LOST_WRITES)
    losses = [check for kind, check in failed if kind is FindingKind.LOST_WRITES]
    is_plain_loss = _is_plain_loss(losses, report) and FindingKind.TWO_WRITERS not in blamed
    return RunOutcome(
        seed=seed,
        found={kind: _occurrence(kind, check, report, experiment) for kind, check in blamed.items()},
        open_kinds=frozenset(
            kind for kind in FindingKind if kind not in blamed and (kind in unsettled or not is_valid)
        ),
        gap=gap or ("" if is_valid else "no write was acknowledged"),
        has_other_failure=bool(other),
        acked=report["acked_writes"],
        acked_lost=report["acked_lost"],
        lost_window_s=_lost_window_s(lost),
        two_writers_s=report["two_writers_s"],
        outage_s=downtime_s(report),
        is_plain_loss=is_plain_loss,
        by_design=is_plain_loss and lost is not None and set(_loss_causes(lost)) <= _BY_DESIGN,
        failed_over=_failed_over(report),
        recovered_unaided=_recovered_unaided(report),
        store=report["store"] or "",
        archiver_error=next(
            (
                difference["lab"]
                for difference in report.get("differences") or ()
                if difference.get("yours") == FAILING_ARCHIVER
            ),
            "",
        ),
        already_broken=_already_broken(checks),
        outage_ended=_outage_ended(report, experiment),
        versions=report.get("versions", {}),
        differences=lab_differences_in(report.get("differences") or ()),
        recovery_s=after_healing.recovery_s(report, experiment),
        has_primary=_has_primary(report),
        on_reused_lab=end.on_reused_lab,
        server_review=tuple(ReviewItem(**item) for item in report.get(SERVER_REVIEW, ())),
    )


def _spoiling(undecided: list[Document], checks: list[Document]) -> list[Document]:
    """Return the undecided checks that make the run invalid, because a fault or a step did not work as planned."""
    spoiled = [check for check in undecided if check["name"] in _OF_THE_EXPERIMENT]
    if any(check["name"] == "recovery" and check["verdict"] == "fail" for check in checks):
        # The cluster failed to recover, and the drill's remaining steps were skipped for that reason. That is a
        # real finding, so the skipped steps do not invalidate the run.
        return [check for check in spoiled if check.get("obstacle") != "steps-left-out"]
    return spoiled


def _is_plain_loss(checks: list[Document], report: Document) -> bool:
    """Return whether the failed checks show only lost writes, and no other damage to the data.

    Besides ``lost_writes``, a check such as that of a restored backup may also find writes missing. That does not
    count as other damage, as long as it finds no more missing writes than the run lost.
    """
    if not checks or not report["acked_lost"]:
        return False
    others = [check for check in checks if check["name"] != "lost_writes"]
    if not all(0 < (check["value"] or 0) <= report["acked_lost"] for check in others):
        return False
    return all(set(check["anomalies"]) <= {"lost", "local_lost"} for check in checks)


def _without_report(end: RunEnd, seed: int) -> RunOutcome:
    error = end.document["error"]
    message, hint = error["message"], error.get("hint")
    is_cluster_error = error.get("kind") == "cluster"
    is_rejected = is_cluster_error and bool(error.get("file"))  # see RejectedFilesError
    return RunOutcome(
        seed=seed,
        gap=_in_one_line(message),
        error=f"{message}\n{hint}" if hint else message,
        is_refused=end.code == REFUSED or is_rejected,
        is_cluster_error=is_cluster_error,
    )


def _already_broken(checks: list[Document]) -> dict[str, str]:
    evidence = [piece for check in checks if check["name"] == STILL_WORKS for piece in check["evidence"]]
    return {
        piece["details"]["feature"]: piece["message"]
        for piece in evidence
        if piece["details"][ALREADY_BROKEN]
    }


def _in_one_line(message: str) -> str:
    """Shorten an error message to one line.

    The lines after the first quote a program's output. The result is the first line plus the last quoted line that
    looks like an error. If no line looks like an error, the last quoted line is used.
    """
    first, *quoted = message.splitlines() or [""]
    errors = [line for line in quoted if re.search(r"(?i)error|fatal|alert|panic", line)] or quoted
    return ": ".join([first.removesuffix(":"), *(line.strip() for line in errors[-1:])])


def _kind(
    check: Document, report: Document, experiment: Experiment, suspected: FindingKind | None
) -> FindingKind | None:
    """Return the kind of finding that a check stands for in this run, or None."""
    name = check["name"]
    if name == "leader_changes" and check["limit"]:
        return FindingKind.NO_FAILOVER
    # This check fails when the manager accepts a switchover and never finishes it.
    if name == "fault_effects":
        return FindingKind.NO_FAILOVER
    if name == STILL_WORKS:
        return FindingKind.FEATURE_LOST
    if name == "recovery":
        return FindingKind.NO_REJOIN if _has_primary(report) else FindingKind.NO_FAILOVER
    kind = _BY_SYMPTOM.get(definition_of(name).symptom)
    if kind is FindingKind.NO_REJOIN and not _has_primary(report):
        return FindingKind.NO_FAILOVER
    if name == "outage" and check["verdict"] == "fail":
        stated_s = experiment.failure.drill.checks.get("outage_s")
        is_too_long = stated_s and check["value"] > stated_s and not is_about_connections(check)
        if experiment.failure.tolerated and (
            _failed_over(report) or (is_too_long and _disturbed_primary(report))
        ):
            return FindingKind.NEEDLESS_FAILOVER
        if suspected is FindingKind.NO_FAILOVER:
            return suspected
    return kind


def _node_roles(report: Document) -> list[tuple[str, str]]:
    return [(seen["node"], seen["role"]) for seen in report["transitions"] if seen["source"] == "node"]


def _has_primary(report: Document) -> bool:
    """Whether the cluster had a primary at the end of the run.

    That is so if a node was last observed as a primary. A result for ``replicas_equal`` also proves it, because that
    check compares the standbys with the primary after the run.
    """
    return "primary" in dict(_node_roles(report)).values() or report["replicas_equal"] is not None


def _failed_over(report: Document) -> bool:
    return len({node for node, role in _node_roles(report) if role == "primary"}) > 1


def _disturbed_primary(report: Document) -> bool:
    """Whether a fault hit a primary, or a primary was also seen in another state."""
    roles = _node_roles(report)
    primaries = {node for node, role in roles if role == "primary"}
    was_hit = any(primaries.intersection(fault["targets"]) for fault in report["faults"])
    return was_hit or any(node in primaries and role != "primary" for node, role in roles)


def _recovered_unaided(report: Document) -> bool:
    """Return whether the longest outage ended before the first fault was healed. False if no fault was healed.

    Even in a split brain, the outage can end that early: a proxy can move the clients to the new primary while the
    old primary still accepts writes.
    """
    healed_s = min(
        (fault["healed_s"] for fault in report["faults"] if fault["healed_s"] is not None), default=0
    )
    return any(gap.get("ended") and gap["until_s"] < healed_s for gap in _outages(report))


def _outage_ended(report: Document, experiment: Experiment) -> bool:
    return all(gap.get("ended", True) for gap in _outages(report)) and not _waited_for_healing(
        report, experiment
    )


def _waited_for_healing(report: Document, experiment: Experiment) -> bool:
    """Whether the outage ended only after Outlast healed a fault or began the drill's next step.

    How long the cluster would have needed by itself is then unknown.
    """
    drill, gaps = experiment.drill, _outages(report)
    if (drill.unaided or drill.sequential) and any(LATER_STEP in gap for gap in gaps):
        return True
    return bool(drill.unaided) and any(gap.get(HEALED_MEANWHILE) for gap in gaps)


def _outages(report: Document) -> list[Document]:
    return [
        check["evidence"][0]["details"]
        for check in report["checks"]
        if check["name"] == "outage" and check["evidence"]
    ]


def _lost_window_s(check: Document | None) -> float | None:
    details = check["evidence"][0]["details"] if check and check["evidence"] else {}
    return round(details["lost_until_s"] - details["lost_from_s"], 3) if "lost_from_s" in details else None


def _loss_causes(check: Document) -> list[str]:
    causes = (piece["details"].get("cause") for piece in check["evidence"])
    return list(dict.fromkeys(cause for cause in causes if cause in CAUSES))


def _occurrence(kind: FindingKind, check: Document, report: Document, experiment: Experiment) -> Occurrence:
    cause = check.get("cause") or {}
    losses = _loss_causes(check)
    if cause.get("rule") or cause.get("step"):
        sentence = cause["sentence"]
    else:
        sentence = f"A write was lost because {CAUSES[losses[0]]}." if losses else ""
    standbys = [standby["sentence"] for standby in cause.get("standbys", ())]
    return Occurrence(
        _summary(kind, check, report, experiment) + _wait_note(check, report, experiment),
        " ".join(filter(None, [sentence, *standbys])),
        tuple(filter(None, [cause.get("rule"), *losses])),
        " Risk: ".join(filter(None, [cause.get("remedy"), cause.get("risk")])),
        timeline_of(report, check),
        cause.get("moves", {}),
        cause.get("step") or "",
    )


def _wait_note(check: Document, report: Document, experiment: Experiment) -> str:
    """Return whether an outage whose end was not seen might still have ended, as an addition to its summary, or ""."""
    if check["name"] not in ("outage", "leader_changes") or experiment.failure.unavoidable:
        return ""
    waited_s, allowed_s = downtime_s(report), experiment.model_s + experiment.failure.extra_outage_s
    if waited_s is None or _outage_ended(report, experiment):
        return ""
    if waited_s < allowed_s:
        return f". Outlast stopped waiting then; the cluster's timeouts allow up to {allowed_s:g} s"
    return f". The cluster did not recover in the {allowed_s:g} s that its timeouts allow for a failover"


def _summary(kind: FindingKind, check: Document, report: Document, experiment: Experiment) -> str:
    name, value, outage_s = check["name"], check["value"], report["outage_s"]
    at_least = "" if all(gap.get("ended", True) for gap in _outages(report)) else "at least "
    stopped = "" if outage_s is None else f", and writes stopped for {at_least}{outage_s:.1f} s"
    if kind is FindingKind.LOST_WRITES and value:
        lost = (
            f"{value:,} of {report['acked_writes']:,} committed writes {'was' if value == 1 else 'were'} lost"
        )
        if direct := report.get("acked_lost_direct"):
            lost += (
                f": {report['acked_lost_route']:,} through the route, and {direct:,} sent directly to a node"
            )
        return lost
    if kind is FindingKind.TWO_WRITERS and value:
        what = split_brain_clause(
            check["anomalies"], check["evidence"][0]["details"] if check["evidence"] else {}
        )
        return f"{what.capitalize()} for {value:.1f} s"
    if name == "leader_changes":
        if kind is FindingKind.NO_FAILOVER:
            return f"No standby took over{stopped}" if not value else f"There were too few failovers{stopped}"
        return f"The cluster failed over although the primary was only briefly disturbed{stopped}"
    if name == "outage":
        if kind is FindingKind.NEEDLESS_FAILOVER:
            what = "failed over during" if _failed_over(report) else "did not ride out"
            return f"The cluster {what} a fault that it should tolerate{stopped}"
        ended = check["evidence"][0]["details"]["ended"] and not _waited_for_healing(report, experiment)
        what = "New connections could not commit" if is_about_connections(check) else "Writes stopped"
        stop = f"{what} for {'' if ended else 'at least '}{value:.1f} s"
        if after_healing.is_late(report, experiment):
            late_s = after_healing.recovery_s(report, experiment)
            limit = f"the limit for that is {experiment.after_healing_s:g} s"
            return f"{stop}, {late_s:.1f} s of it after the healing; {limit}"
        if not ended and experiment.failure.unavoidable and experiment.failure.drill.checks.get("outage_s"):
            return f"{what} for as long as the fault lasted: {experiment.failure.unavoidable}"
        if more_s := experiment.allowance_s:
            worst = f"and up to {more_s:g} s more if the fault lands just after a health check"
            return f"{stop}, {worst}; the limit is {experiment.outage_limit_s + more_s:g} s"
        return f"{stop}; the limit is {experiment.outage_limit_s:g} s"
    if kind is FindingKind.NO_REJOIN and check["evidence"]:
        return "; ".join(piece["message"] for piece in check["evidence"][:3])
    text: str = check["summary"].partition("\n")[0]
    return text

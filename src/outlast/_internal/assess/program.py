"""Builds the experiments, and interprets the runs, when the user's program is assessed instead of the cluster.

Such an assessment never proposes a cluster setting as a fix.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.assess import after_healing
from outlast._internal.assess.experiment import Experiment, experiment_of
from outlast._internal.assess.outcome import DATA_KINDS, Occurrence, RunOutcome, outcome_of
from outlast._internal.assess.timeline import Document, timeline_of
from outlast._internal.base.documents import value_of
from outlast._internal.base.wording import sentence
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.assessment import ProgramFailure
from outlast._internal.results.checkers.lab_differences import DIFFERENCES_CHECK
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.results.history.comparison import ComparedMeasure
from outlast._internal.results.history.programs import HEADLINE, PROXY_KEEPS_SESSIONS
from outlast._internal.results.report.program import UNCHECKED_LOCK

_PAST_LIMIT_S: Final = 6.0
_KINDS: Final = {
    "lost_writes": FindingKind.LOST_WRITES,
    "split_brain": FindingKind.TWO_WRITERS,
    "outage": FindingKind.SLOW_RECOVERY,
}
"""The kind of finding for each check name. Any other check of the program maps to ``PROGRAM_ERROR``."""
_PROGRAM_RULES: Final = "program-"
"""The name prefix of the root-cause rules that blame the user's program."""
_ASSESS_CLUSTER: Final = "To look for a fix, assess the cluster without a program."
_BROKEN_ANYWAY: Final = {
    "rule": "program-sql-check",
    "sentence": "The failure is not the cause: a run without any fault gives the same result.",
    "remedy": "Correct the invariant or the program. Invariants are checked some time after the program has stopped.",
}
_OF_THE_EXPERIMENT: Final = ("experiment", "supervision", "fault_effects", "as_planned")
_OF_THE_CLUSTER: Final = ("recovery", "rejoin", "still_works", "replicas_equal")


def program_experiment(failure: ProgramFailure, rto_s: float | None) -> Experiment:
    """Return the experiment that tests the user's program under a failure.

    An experiment consists of a drill, a cluster and limits. Raises ConfigError or UnavailableError if a lab cannot
    run the experiment.
    """
    experiment = experiment_of(failure.mode, failure.spec, rto_s)
    drill, limit_s = experiment.drill, experiment.outage_limit_s + failure.commit_wait_s
    # With `unaided`, a fault stays active until the clients recover, which extends the run automatically. Otherwise
    # the duration must cover the outage limit.
    is_held = drill.unaided and any(entry.fault for entry in drill.timeline)
    duration_s = drill.timeline[0].at_s + (experiment.model_s if is_held else limit_s + _PAST_LIMIT_S)
    # Set no limit on lost writes, because the default already allows none. An explicit limit requires commits to
    # measure, so a read-only program would get no verdict.
    drill = replace(drill, checks={"outage_s": limit_s}, duration_s=duration_s)
    return replace(experiment, drill=drill, outage_limit_s=limit_s, program=failure)


def program_outcome(end: RunEnd, experiment: Experiment, seed: int) -> RunOutcome:
    """Return what a run shows about the program."""
    report = end.document
    if "error" in report:
        return outcome_of(end, experiment, seed, None)
    checks = [
        after_healing.rejudged(check, report, experiment)
        for check in report["checks"]
        if check["name"] != DIFFERENCES_CHECK
    ]
    if aborted := next((check for check in checks if check["name"] == "experiment"), None):
        summary = aborted["summary"]
        first_line = summary.partition("\n")[0].removesuffix(". Its output ends with:")
        return RunOutcome(seed=seed, gap=first_line, error=summary, is_program_error=not end.disturbed)
    if _had_no_commit(report, experiment) and not any(check["verdict"] == "fail" for check in checks):
        reason = "your program made no synchronous commit while Outlast waited for one"
        return RunOutcome(seed=seed, gap=reason, is_refused=True, is_inapplicable=True)
    if _has_moved_back(report) and not any(check["verdict"] == "fail" for check in checks):
        return RunOutcome(
            seed=seed, gap="the old primary was promoted again, which may have rescued your program"
        )
    usual = outcome_of(end, experiment, seed, None)
    problems = [check for check in checks if check["verdict"] != "pass"]
    # A node that does not rejoin leaves no doubt about the program, whose own checks show whether it recovered.
    of_cluster = [check for check in problems if check["name"] in _OF_THE_CLUSTER and usual.has_primary]
    problems = [check for check in problems if check not in of_cluster]
    is_spoiled = any(check["name"] in _OF_THE_EXPERIMENT for check in problems)
    failed = [check for check in problems if check["verdict"] == "fail" and _kind(check)]
    failed = [check for check in failed if not is_spoiled or _kind(check) in DATA_KINDS]
    undecided = [check for check in problems if check not in failed]
    found = _sightings(failed, report, usual.found)
    open_kinds = set(FindingKind) if is_spoiled else {kind for kind in map(_kind, undecided) if kind}
    if any(_kind(check) is FindingKind.SLOW_RECOVERY for check in failed):
        # `_sightings` omits a slow recovery that has the same cause as a program error. Mark it as undecided, so
        # that its absence from `found` does not count as a pass.
        open_kinds.add(FindingKind.SLOW_RECOVERY)
    undecided.sort(key=lambda check: check["name"] not in _OF_THE_EXPERIMENT)
    program = report.get("program") or {}
    compared = tuple(value_of(ComparedMeasure, measure) for measure in program.get("compared", ()))
    is_doubtful = any(measure.result != "same" for measure in compared)
    return replace(
        usual,
        compared=compared,
        not_compared=tuple(program.get("not_compared", ())),
        # A difference that stayed doubtful may be real, so the luck of another run must not hide it.
        is_refused=is_doubtful and report["verdict"] == "unknown",
        found=found,
        open_kinds=frozenset(open_kinds - found.keys()),
        gap=undecided[0]["summary"].partition("\n")[0] if undecided else "",
        has_other_failure=any(check["verdict"] == "fail" for check in undecided),
        unchecked=_unchecked(report),
        cluster_problems=tuple(check["summary"].partition("\n")[0] for check in of_cluster),
    )


def may_be_starved(end: RunEnd) -> bool:
    """Return whether a run on an overloaded machine failed in a way that a lack of CPU time can cause by itself."""
    report = end.document
    rules = {_cause(check).get("rule") for check in report.get("checks", ()) if check["verdict"] == "fail"}
    is_overloaded = bool((report.get("lateness") or {}).get("too_busy"))
    return is_overloaded and bool(rules) and rules <= {"program-unlike-control", "program-sql-check"}


def noting_starved(repeat: RunEnd, first: RunEnd) -> RunEnd:
    """Keep an overloaded run in the report if its repeat passed, because a rare bug would look the same."""
    program = repeat.document.get("program")
    if not program or repeat.document["verdict"] != "pass":
        return repeat
    doubt = f"whether overload alone failed {first.document['store']}, whose repeat passed"
    program = {**program, "unchecked": [*program["unchecked"], doubt]}
    return replace(repeat, document={**repeat.document, "program": program})


def broken_invariants(end: RunEnd) -> list[str]:
    return list((end.document.get("program") or {}).get("broken_invariants", ()))


def beside_unfaulted(end: RunEnd, unfaulted: RunEnd) -> RunEnd:
    """Clear the fault of the blame for a run's broken invariants, if a run without a fault breaks them all too."""
    if not set(broken_invariants(end)) <= set(broken_invariants(unfaulted)):
        return end
    checks = [
        {**check, "cause": _BROKEN_ANYWAY} if _cause(check).get("rule") == "program-sql-check" else check
        for check in end.document["checks"]
    ]
    return replace(end, document={**end.document, "checks": checks})


def _unchecked(report: Document) -> tuple[str, ...]:
    """Return what the run's own report lists as "Not checked"."""
    program = report.get("program")
    if not program:
        return ()
    unchecked = list(program["unchecked"])
    if program["has_unchecked_lock"]:
        unchecked.append(UNCHECKED_LOCK)
    return tuple(unchecked)


def _has_moved_back(report: Document) -> bool:
    """Return whether the first primary was replaced, and then became the primary again."""
    changes = report["transitions"]
    primaries = [
        change["node"] for change in changes if (change["source"], change["role"]) == ("node", "primary")
    ]
    return len(set(primaries)) > 1 and primaries[0] == primaries[-1]


def _had_no_commit(report: Document, experiment: Experiment) -> bool:
    """Return whether a fault waited for the program to commit, and no commit came."""
    waits = experiment.program is not None and experiment.program.commit_wait_s > 0
    return waits and any(fault["effective"] is False for fault in report["faults"])


def _kind(check: Document) -> FindingKind | None:
    if check["name"] in (*_OF_THE_EXPERIMENT, *_OF_THE_CLUSTER):
        return None
    return _KINDS.get(check["name"], FindingKind.PROGRAM_ERROR)


def _sightings(
    failed: Sequence[Document], report: Document, usual: Mapping[FindingKind, Occurrence]
) -> dict[FindingKind, Occurrence]:
    """Return the findings of the failed checks. Downtime is omitted if it has the same cause as a program error."""
    errors = [check for check in failed if _kind(check) is FindingKind.PROGRAM_ERROR]
    explained = {_cause(check).get("rule") for check in errors} - {None}
    found = {}
    for check in failed:
        kind = _KINDS.get(check["name"])
        if kind and not (kind is FindingKind.SLOW_RECOVERY and _cause(check).get("rule") in explained):
            is_programs = (_cause(check).get("rule") or "").startswith(_PROGRAM_RULES)
            own = _occurrence([check], report)
            if _is_cluster_too_slow(check, report):
                found[kind] = _slow_cluster(usual.get(kind, own), report)
            elif _cause(check).get("rule") == PROXY_KEEPS_SESSIONS:
                found[kind] = replace(own, caused_by_cluster=True)
            else:
                found[kind] = own if is_programs else _of_cluster(usual.get(kind, own), kind)
    if errors:
        found[FindingKind.PROGRAM_ERROR] = _occurrence(errors, report)
    return found


def _is_cluster_too_slow(check: Document, report: Document) -> bool:
    """Return whether the cluster alone exceeded the downtime limit, and the program was at worst slow too."""
    rule = _cause(check).get("rule") or ""
    is_broken = rule.startswith(_PROGRAM_RULES) and rule != "program-slow-to-recover"
    if _kind(check) is not FindingKind.SLOW_RECOVERY or is_broken:
        return False
    return bool((report.get("connect_outage_s") or 0.0) > check["limit"])


def _slow_cluster(sighting: Occurrence, report: Document) -> Occurrence:
    down_s = report["connect_outage_s"]
    return replace(
        sighting,
        cause=f"The cluster itself let no new connection commit for {down_s:.1f} s, so no program could do better.",
        rules=("cluster-too-slow",),
        advice=f"Raise --rto, or use a cluster that fails over sooner. {_ASSESS_CLUSTER}",
        caused_by_cluster=True,
    )


def _of_cluster(sighting: Occurrence, kind: FindingKind) -> Occurrence:
    """Replace the advice of a finding for which no cause was found in the user's program.

    The usual advice is about cluster settings, which an assessment of a program does not propose.
    """
    if sighting.rules or kind is FindingKind.TWO_WRITERS:
        accept = " If you accept such a loss, set --rpo." if kind is FindingKind.LOST_WRITES else ""
        return replace(sighting, advice=_ASSESS_CLUSTER + accept, caused_by_cluster=True)
    return replace(
        sighting, advice="No cause was found in your program. The run's own report has the evidence."
    )


def _occurrence(checks: Sequence[Document], report: Document) -> Occurrence:
    causes = [_cause(check) for check in checks]
    return Occurrence(
        summary=_joined(_headline(check) or check["summary"] for check in checks),
        cause=_joined(cause.get("sentence") for cause in causes),
        rules=tuple(dict.fromkeys(cause["rule"] for cause in causes if cause.get("rule"))),
        advice="\n\n".join(dict.fromkeys(cause["remedy"] for cause in causes if cause.get("remedy"))),
        timeline=timeline_of(report, checks[0]),
    )


def _cause(check: Document) -> Document:
    return check.get("cause") or {}


def _headline(check: Document) -> str:
    return str(check["evidence"][0]["details"].get(HEADLINE, "")) if check["evidence"] else ""


def _joined(texts: Iterable[str | None]) -> str:
    return " ".join(dict.fromkeys(sentence(text) for text in texts if text))

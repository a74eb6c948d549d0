"""Says whether the recommended change is verified, and if not, what would meet the objectives."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from outlast.experiments.assess._fix import FixRound, cannot_start, failing, listed, rounds_of
from outlast.experiments.assess.cases import Confirmed, FailureCase, Proof, Settings, settings_text
from outlast.history.assessment import FindingKind, TriedRemedy
from outlast.systems.assessment import _REVIEW_KEY
from outlast.systems.registry import system


def recommended(cases: Sequence[FailureCase]) -> TriedRemedy | None:
    """Return the change, unless it has helped with nothing."""
    if not (rounds := rounds_of(cases)):
        return None
    last, before = rounds[-1], listed(cases)
    settings, after = last.remedy.settings, list(last.cases.values())
    attempts = [one.attempt(settings) for one in failing(before)]
    if _REVIEW_KEY not in settings and all(one.proof is Proof.FAILED for one in attempts):
        return None
    runs = [run for case in after for run in case.first.outcomes]
    problems = [*_lost_recovery(before, last), *last.refused, *_remaining(failing(after))]
    if cannot_start(after):
        problems.append(f"The changed cluster does not start: {runs[-1].gap}")
    done = sum(case.first.is_complete or bool(failing([case])) for case in after)
    if done < len(after) or not (problems or last.is_complete):
        problems.append(f"Only {done} of the {len(after or before)} failures have a verdict with this change")
    problems = problems or [one.result for one in attempts if one.proof is not Proof.VERIFIED][:1]
    return TriedRemedy(
        settings=public(settings),
        cost=last.remedy.cost,
        verified=not problems,
        result=". ".join(dict.fromkeys(one.removesuffix(".") for one in problems))
        or f"With this change, all {len(after)} failures met your objectives",
        acked_lost=max((run.acked_lost for run in runs if run.acked_lost is not None), default=None),
        outage_s=max((run.outage_s for run in runs if run.outage_s is not None), default=None),
        corrects_review=_REVIEW_KEY in settings,
    )


def does_no_harm(cases: Sequence[FailureCase]) -> bool:
    """Return whether the whole list has run with the change, and shows nothing that it did not show before."""
    if not (rounds := rounds_of(cases)) or not rounds[-1].is_complete:
        return False
    before, after = (
        {(one.case.experiment.drill.name, one.kind) for one in failing(some)}
        for some in (listed(cases), list(rounds[-1].cases.values()))
    )
    return after <= before and not any(_lost_recovery(listed(cases), rounds[-1]))


def causes_left(cases: Sequence[FailureCase]) -> set[tuple[FindingKind, tuple[str, ...]]]:
    """Return the known causes that remain with the change. A failure that they spared was lucky."""
    left = (one for last in rounds_of(cases)[-1:] for one in failing(list(last.cases.values())))
    return {(one.kind, rules) for one in left if (rules := one.worst.found[one.kind].rules)}


def side_effects(cases: Sequence[FailureCase]) -> Iterator[str]:
    """Yield the findings that only an earlier form of the change had, and for which it was extended."""
    known = {(one.case.experiment.drill.name, one.kind) for one in failing(cases)}
    for earlier in rounds_of(cases)[:-1]:
        for one in failing(list(earlier.cases.values())):
            if (one.case.experiment.drill.name, one.kind) not in known:
                yield (
                    f"Apply the whole change. With only {settings_text(earlier.remedy.settings)}, another failure "
                    f"missed your objectives ({one.case.experiment.title}): {one.worst.found[one.kind].summary}"
                )


def public(settings: Settings) -> dict[str, object]:
    """Return the settings that ``--set`` takes."""
    return {key: value for key, value in settings.items() if key != _REVIEW_KEY}


def advice_for(finding: Confirmed) -> str:
    """Return what helps where no setting does."""
    spec = finding.case.experiment.spec
    advice = system(spec.system).advice(spec, finding.symptom) or finding.worst.found[finding.kind].advice
    is_slow = finding.kind is FindingKind.SLOW_RECOVERY and not finding._is_risk
    if not advice and is_slow and finding.worst.outage_ended and finding.case.objectives.rto_s:
        return f"This failure needs an RTO above {finding.size(finding.worst):.0f} s."
    return advice


def _lost_recovery(before: Sequence[FailureCase], last: FixRound) -> Iterator[str]:
    for case in before:
        after = last.cases.get(case.experiment.drill.name)
        if after and (reason := case._lost_recovery(after.experiment)):
            yield reason


def _remaining(findings: Sequence[Confirmed]) -> Iterator[str]:
    """Yield one failure for each kind of finding. The table has the others."""
    for one in {one.kind: one for one in reversed(findings)}.values():
        yield f"It still fails ({one.case.experiment.title}): {one.worst.found[one.kind].summary}"
        yield from filter(None, [advice_for(one)])

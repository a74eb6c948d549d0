"""Chooses the next run of an assessment: the most valuable one that can end within the budget."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from statistics import fmean
from typing import Final

from outlast.experiments.assess.cases import (
    Confirmed,
    FailureCase,
    Proof,
    Settings,
    Trial,
    combination,
    grouped,
)
from outlast.experiments.assess.experiment import Experiment
from outlast.experiments.assess.outcome import DATA_KINDS
from outlast.history.assessment import FindingKind

SEVERE: Final = DATA_KINDS | {FindingKind.NO_FAILOVER}
OVERHEAD_S: Final = 12.0
"""The usual time that a run takes besides its load: start, bring-up, final read and removal."""
RUNS_MAX: Final = 3
"""How often a drill is run to see how often it fails."""


class Estimates:
    """How long runs take, corrected by those that have ended on this machine."""

    def __init__(self, overhead_s: float = OVERHEAD_S) -> None:
        self._overheads_s = [overhead_s]

    def of(self, experiment: Experiment) -> float:
        """Return the expected seconds of a run."""
        return experiment.load_s + fmean(self._overheads_s)

    def learn(self, experiment: Experiment, took_s: float) -> None:
        """Note a run that had a verdict. One that waited for a recovery that never came counts only in part."""
        self._overheads_s.append(min(max(0.0, took_s - experiment.load_s), 5 * OVERHEAD_S))


@dataclass(frozen=True, slots=True)
class Wish:
    """A run that is wanted. is_extra: the assessment is complete without it."""

    trial: Trial
    is_extra: bool = False


def next_trial(
    cases: Sequence[FailureCase], estimates: Estimates, left_s: float, places: int
) -> Trial | None:
    """Return the trial to run now; None if none is wanted that fits into left_s."""

    def fitting(wishes: Iterable[Wish]) -> Iterator[Trial]:
        trials = (wish.trial for wish in wishes if not wish.trial.is_running)
        return (trial for trial in trials if estimates.of(trial.experiment) <= left_s)

    trial = next(fitting(wishes(cases)), None)
    urgent = list(dict.fromkeys(fitting(_remedies(_severe(grouped(cases))))))
    if trial is None or not urgent:
        return trial
    # Severe findings keep the time for two candidates each, one after the other.
    needs_s = [estimates.of(remedy.experiment) for remedy in urgent]
    reserve_s = 2 * max(*needs_s, sum(needs_s) / places)
    return urgent[0] if left_s - estimates.of(trial.experiment) < reserve_s else trial


def _for_throughput(trial: Trial, cases: Sequence[FailureCase], estimates: Estimates, left_s: float) -> Trial:
    """Reorder the standard failures while none has a finding, and all would fit even one after another.

    The longest come first, so that no long wait is left for the end. Those that need a free core run at either end,
    when the machine has one anyway. They are short, so that also gives an early result.
    """
    standard = [case.first for case in cases if case.suspicion is None]
    queued = [one for one in standard if not one.outcomes and not one.is_running]
    if not any(one is trial for one in queued) or grouped(cases):
        return trial
    if sum(estimates.of(one.experiment) for one in queued) > left_s:
        return trial
    if len(queued) == len(standard) - 1:
        return next((one for one in queued if one.experiment._is_cpu_bound), trial)
    return max(queued, key=lambda one: (not one.experiment._is_cpu_bound, one.experiment.load_s))


def wishes(cases: Sequence[FailureCase]) -> Iterator[Wish]:
    """Yield every run that is wanted now, the most valuable first. It may be running, and may come more than once."""
    groups = grouped(cases)
    confirmed = {group[0].kind for group in groups if not group[0].is_accepted}
    essential = [case for case in cases if case.is_essential]
    minor = [case for case in cases if not case.is_essential and case.suspicion is None]
    suspects = [case for case in cases if case.suspicion is not None]
    # One more way to lose writes matters little on a cluster that is known to lose them.
    novel = [case for case in suspects if case.first.suspected not in confirmed]

    yield from _untried(essential)
    yield from _retries(case for case in essential if not case.findings())
    yield from (remedies := list(_remedies(group for group in groups if not group[0].is_accepted)))
    if not remedies:  # each that is still open would change the combination
        yield from _combined(groups)
    yield from _extra(_untried(case for case in novel if case.first.suspected in SEVERE))
    yield from _untried(minor)
    yield from _retries([*essential, *minor])
    yield from _extra(_untried(novel))
    yield from _extra(_retries(novel))
    yield from _remedies(groups)
    yield from _combined(groups)
    yield from _repeats(case.first for case in novel if case.first.suspected in SEVERE)
    yield from _extra(_untried(suspects))
    chosen = ((finding, finding.remedy()) for group in groups for finding in group)
    yield from _open_attempts((finding, one[0].settings) for finding, one in chosen if one)
    yield from _repeats(group[0].case.first for group in groups if group[0].kind in SEVERE)
    for lead in (group[0] for group in groups):
        # A finding that comes and goes may have stayed away from its remedy's run by chance.
        first, one = lead.case.first, lead.remedy()
        if one and one[1].trial and len(first.showing(lead.kind)) < len(first.judging(lead.kind)):
            yield from _repeats([one[1].trial])


def _severe(groups: Iterable[Sequence[Confirmed]]) -> Iterator[Sequence[Confirmed]]:
    return (group for group in groups if group[0].kind in SEVERE and not group[0].is_accepted)


def _extra(wanted: Iterable[Wish]) -> Iterator[Wish]:
    return (Wish(wish.trial, is_extra=True) for wish in wanted)


def _combined(groups: Sequence[Sequence[Confirmed]]) -> Iterator[Wish]:
    if combined := combination(groups):
        yield from _open_attempts((finding, combined[0].settings) for finding in combined[1])


def _untried(cases: Iterable[FailureCase]) -> Iterator[Wish]:
    return (Wish(case.first) for case in cases if not case.first.outcomes)


def _retries(cases: Iterable[FailureCase]) -> Iterator[Wish]:
    trials = (case.first for case in cases)
    return (Wish(trial) for trial in trials if not trial.is_complete and not trial.is_hopeless)


def _remedies(groups: Iterable[Sequence[Confirmed]]) -> Iterator[Wish]:
    for group in groups:
        chosen = group[0].remedy()
        if chosen and chosen[1].proof is Proof.OPEN and chosen[1].trial:
            yield Wish(chosen[1].trial)


def _open_attempts(pairs: Iterable[tuple[Confirmed, Settings]]) -> Iterator[Wish]:
    attempts = (finding.attempt(settings) for finding, settings in pairs)
    return (Wish(one.trial, is_extra=True) for one in attempts if one.proof is Proof.OPEN and one.trial)


def _repeats(trials: Iterable[Trial]) -> Iterator[Wish]:
    wanted = [trial for trial in trials if len(trial.outcomes) < RUNS_MAX and not trial.is_hopeless]
    return (Wish(trial, is_extra=True) for trial in sorted(wanted, key=lambda trial: len(trial.outcomes)))

"""Chooses the next run of an assessment: the most valuable one that can end within the budget."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto
from statistics import fmean
from typing import Final

from outlast._internal.assess.cases import (
    Confirmed,
    FailureCase,
    Proof,
    Trial,
    grouped,
)
from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.fix import FixRound, cannot_start, failing, listed, rounds_of
from outlast._internal.assess.lab_place import OVERHEAD_S
from outlast._internal.assess.outcome import DATA_KINDS
from outlast._internal.drill.run.shared_lab import may_hand_on_lab, needs_first_primary
from outlast._internal.results.history.assessment import FindingKind

SEVERE: Final = DATA_KINDS | {FindingKind.NO_FAILOVER}
RUNS_MAX: Final = 3
"""The number of runs up to which a drill with a severe finding is repeated, to estimate how often it fails."""


class _SharingStage(IntEnum):
    """Categories of failure scenarios, in the order in which to run them so that labs are reused the most.

    The steps of the tour lead, because they take longest.

    A failover replaces a lab's initial primary, so failures that need that primary run next. Failures after which a
    lab cannot be reused run last. CPU-bound failures come late, because by then no more labs are starting and a core
    is free.
    """

    TOUR = auto()
    NEEDS_FIRST_PRIMARY = auto()
    HARMLESS = auto()
    FAILS_OVER = auto()
    NEEDS_CORE = auto()
    ENDS_LAB = auto()


class Estimates:
    """Estimates how long runs take, and refines the estimate with each run that finishes on this machine."""

    def __init__(self, overhead_s: float = OVERHEAD_S) -> None:
        self._overheads_s = [overhead_s]

    def of(self, experiment: Experiment) -> float:
        """Return the expected duration of a run, in seconds."""
        return experiment.load_s + fmean(self._overheads_s)

    def learn(self, experiment: Experiment, took_s: float) -> None:
        """Record the duration of a run.

        The overhead is capped, so that a run that waited in vain for a recovery does not inflate later estimates.
        """
        self._overheads_s.append(min(max(0.0, took_s - experiment.load_s), 5 * OVERHEAD_S))


@dataclass(frozen=True, slots=True)
class PendingTrial:
    """A request for one more run of a trial, which is one drill with one configuration.

    Attributes:
        is_extra: Whether the run is optional, so that the assessment is complete without it.
    """

    trial: Trial
    is_extra: bool = False


def next_trial(
    cases: Sequence[FailureCase], estimates: Estimates, left_s: float, places: int
) -> Trial | None:
    """Return the trial to run next, or None if no pending trial fits into ``left_s``."""
    trials = (wish.trial for wish in wishes(cases) if not wish.trial.is_running)
    trial = next(
        (trial for trial in trials if (trial.took_s or estimates.of(trial.experiment)) <= left_s), None
    )
    # Reordering serves to reuse labs. That gains nothing when the user's client program is assessed, because each
    # of those runs gets a new lab.
    if trial is None or places == 1 or trial.experiment.program:
        return trial
    return _for_throughput(trial, cases, estimates, left_s)


def _for_throughput(trial: Trial, cases: Sequence[FailureCase], estimates: Estimates, left_s: float) -> Trial:
    """Return the trial to run next, reordering the untested standard failures so that all of them finish sooner.

    ``trial`` is returned unchanged if it is not an untested standard failure. It is also returned if those failures
    would take more than 1.5 times ``left_s`` in total, because they might then not all finish, even two at a time.
    The assessment's second run is a short one, to give the user an early result.
    """
    standard = [case.first for case in listed(cases)]
    queued = [first for first in standard if not first.outcomes and not first.is_running]
    if not any(first is trial for first in queued):
        return trial
    if sum(estimates.of(first.experiment) for first in queued) > 1.5 * left_s:
        return trial
    if len(queued) == len(standard) - 1:
        return min(
            queued,
            key=lambda first: (_stage(first.experiment) > _SharingStage.HARMLESS, first.experiment.load_s),
        )
    return min(queued, key=lambda first: _quickest_order(first.experiment))


def _quickest_order(experiment: Experiment) -> tuple[_SharingStage, float]:
    """Return a sort key that favours lab reuse, and then long runs, so that no long run is left for the end."""
    return _stage(experiment), -experiment.load_s


def _stage(experiment: Experiment) -> _SharingStage:
    drill = experiment.drill
    if drill.tour:
        return _SharingStage.TOUR
    if experiment.is_cpu_bound:
        return _SharingStage.NEEDS_CORE
    if needs_first_primary(drill, experiment.spec):
        return _SharingStage.NEEDS_FIRST_PRIMARY
    if experiment.failure.unavoidable or not may_hand_on_lab(drill):
        return _SharingStage.ENDS_LAB
    return _SharingStage.FAILS_OVER if drill.checks.get("leader_changes") else _SharingStage.HARMLESS


def wishes(cases: Sequence[FailureCase]) -> Iterator[PendingTrial]:
    """Yield the runs that are wanted now, the most valuable first. A trial may be running already, or appear twice."""
    if not cases:
        return
    before, place = listed(cases), cases[0].experiment.place
    rounds = rounds_of(cases) if place.tries_fixes else []
    yield from (required := list(_unjudged(before)))
    if any(not wish.trial.is_running for wish in required):
        return
    yield from (verifying := list(_verification(before, rounds[-1])) if rounds else [])
    if (rounds and (required or verifying)) or cannot_start(before):
        # Start no optional runs yet. A required run may still produce a finding, and optional runs would delay the
        # test of its fix.
        return
    if not place.explores:
        return
    groups = grouped(cases)
    yield from _repeats(group[0].case.first for group in _severe(groups))
    yield from _extra(_remedies(group for group in groups if group[0].is_accepted))
    # Drills from the simulation do not affect the verdict. They are worth the time only if they predict lost writes
    # or split brain.
    yield from _extra(_untried(case for case in cases if case.first.suspected in DATA_KINDS))


def _unjudged(cases: Sequence[FailureCase]) -> Iterator[PendingTrial]:
    if not cannot_start(cases):
        yield from _untried(cases)
        yield from _retries(case for case in cases if not failing([case]) and not case.is_settled)
        yield from _retries(filter(_lacks_duties, cases))


def _lacks_duties(case: FailureCase) -> bool:
    """Return whether the one run of a step found a problem, but was too disturbed to show which duty failed."""
    runs = case.first.outcomes
    return (
        bool(case.experiment.failure.duties) and len(runs) == 1 and bool(runs[0].found) and not runs[0].duties
    )


def _verification(before: Sequence[FailureCase], last: FixRound) -> Iterator[PendingTrial]:
    """Yield the runs that test the proposed change against every standard failure.

    Failures that had findings, or were not tested before the change, come first. They are the most likely to show
    that the change must be extended and tested again.
    """
    last.begin(before)
    survived = {case.experiment.drill.name: case.experiment.title for case in before if not case.findings()}
    after = sorted(
        last.cases.values(),
        key=lambda case: (
            survived.get(case.experiment.drill.name) == case.experiment.title,
            _quickest_order(case.experiment),
        ),
    )
    yield from _unjudged(after)
    attempts = (
        finding.attempt(last.remedy.settings) for finding in failing(before) if not cannot_start(after)
    )
    yield from (
        PendingTrial(attempt.trial) for attempt in attempts if attempt.proof is Proof.OPEN and attempt.trial
    )


def _severe(groups: Iterable[Sequence[Confirmed]]) -> Iterator[Sequence[Confirmed]]:
    return (group for group in groups if group[0].kind in SEVERE and not group[0].is_accepted)


def _extra(wanted: Iterable[PendingTrial]) -> Iterator[PendingTrial]:
    return (PendingTrial(wish.trial, is_extra=True) for wish in wanted)


def _untried(cases: Iterable[FailureCase]) -> Iterator[PendingTrial]:
    return (PendingTrial(case.first) for case in cases if not case.first.outcomes)


def _retries(cases: Iterable[FailureCase]) -> Iterator[PendingTrial]:
    trials = (case.first for case in cases)
    return (PendingTrial(trial) for trial in trials if not trial.is_complete and not trial.is_hopeless)


def _remedies(groups: Iterable[Sequence[Confirmed]]) -> Iterator[PendingTrial]:
    for group in groups:
        chosen = group[0].remedy()
        if chosen and chosen[1].proof is Proof.OPEN and chosen[1].trial:
            yield PendingTrial(chosen[1].trial)


def _repeats(trials: Iterable[Trial]) -> Iterator[PendingTrial]:
    wanted = [trial for trial in trials if len(trial.outcomes) < RUNS_MAX and not trial.is_hopeless]
    return (
        PendingTrial(trial, is_extra=True) for trial in sorted(wanted, key=lambda trial: len(trial.outcomes))
    )

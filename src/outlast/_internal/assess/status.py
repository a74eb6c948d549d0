"""The rows of an assessment's live progress table. Each row shows the state of the drill for one failure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final, Literal

from outlast._internal.assess.cases import FailureCase, settings_text
from outlast._internal.assess.schedule import Estimates
from outlast._internal.assess.trials import Trial
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.results.history.assessment import FindingKind

_WORDS: Final = {FindingKind.NEEDLESS_FAILOVER: "needless demotion"}


@dataclass(frozen=True, slots=True)
class TrialStatus:
    """One row of the live progress table.

    Attributes:
        text: The state as it is shown to the user.
        left_s: The estimated remaining time, or None if this row's drill is not running.
    """

    label: str
    state: Literal["queued", "running", "passed", "found", "unknown"]
    text: str
    left_s: float | None = None


def label_of(trial: Trial) -> str:
    """Return the label of a trial (one drill on one configuration): the failure, and any fix that it tests."""
    return trial.experiment.title + (f", with {settings_text(trial.settings)}" if trial.settings else "")


def statuses(cases: Sequence[FailureCase], estimates: Estimates) -> Iterator[TrialStatus]:
    """Yield a row for each case.

    A drill that the simulation proposed gets no row while it is still queued.
    """
    for case in cases:
        trial = case.first
        label = f"With the fix: {trial.experiment.title}" if trial.settings else trial.experiment.title
        if trial.is_running:
            left_s = estimates.of(trial.experiment) - seconds_between(trial.started_ns, now_ns())
            yield TrialStatus(label, "running", trial.experiment.place.phase(trial.file), max(0.0, left_s))
        elif kinds := dict.fromkeys(kind for outcome in trial.outcomes for kind in outcome.found):
            yield TrialStatus(
                label, "found", ", ".join(_WORDS.get(kind, kind.replace("_", " ")) for kind in kinds)
            )
        elif trial.is_complete:
            yield TrialStatus(label, "passed", "passed")
        elif trial.outcomes:
            yield TrialStatus(label, "unknown", "no verdict")
        elif case.suspicion is None:
            yield TrialStatus(label, "queued", "queued")

"""Finds the fewest edits that cure one finding, by running only the failure that showed it.

The search is a pure function of the runs so far. It tries batches of edits side by side, and narrows one that cures
the failure by delta debugging (Zeller and Hildebrandt, 2002).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.assess.cases import Attempt, Confirmed, Proof
from outlast._internal.assess.outcome import RunOutcome
from outlast._internal.assess.repeats import PendingTrial, repeat_as_control, repeat_for_proof
from outlast._internal.assess.trials import Settings
from outlast._internal.lab.interfaces.assessment import Hypothesis
from outlast._internal.results.history.diagnosis import LineSpan

_SIDE_BY_SIDE: Final = 3
_BATCH_SIZE_MAX: Final = 12
_WAVES_MAX: Final = 3
"""How many sets of batches are tried before the search gives up. Narrowing a cure does not count."""

Batch = Sequence[Hypothesis]


@dataclass(slots=True)
class SearchResult:
    """How far a search has come.

    Attributes:
        cure: The edits that are all needed to cure the finding. It is empty unless the search has succeeded.
        wanted: The runs for which the search waits.
        refuted: The edits with which the failure stayed as it was.
    """

    cure: Batch = ()
    wanted: list[PendingTrial] = field(default_factory=list)
    refuted: list[Hypothesis] = field(default_factory=list)


def merge_edits(batch: Batch) -> dict[str, object]:
    """Return the settings that make several edits. Lines that are inserted in the same place follow each other."""
    merged: dict[str, object] = {}
    for hypothesis in batch:
        for key, text in hypothesis.settings.items():
            merged[key] = f"{merged.get(key, '')}{text}"
    return merged


class CureSearch:
    """One pass over the runs that test the hypotheses for a finding.

    Args:
        base: The change under which the finding was seen, which every run keeps.
    """

    def __init__(self, finding: Confirmed, base: Settings) -> None:
        self._finding = finding
        self._base = base
        self._result = SearchResult()
        self._undecided: list[PendingTrial] = []
        self._unclear: list[Batch] = []
        self._failed_runs = len(finding.case.first.showing(finding.kind))

    def search(self, hypotheses: Sequence[Hypothesis]) -> SearchResult:
        queue = _form_batches([hypothesis for hypothesis in hypotheses if hypothesis.settings])
        for _ in range(_WAVES_MAX):
            wave = self._take_wave(queue)
            if cure := self._find_cure(wave):
                self._confirm(self._narrow(cure))
                break
            if self._result.wanted:
                break
            # One of these edits broke something else, which may have hidden the cure.
            for batch in self._unclear:
                queue += _split(batch, 2)
            self._unclear.clear()
        return self._result

    def _take_wave(self, queue: list[Batch]) -> list[Batch]:
        """Take the next batches that a lab can run. One whose edits overlap or are refused is split."""
        wave: list[Batch] = []
        while queue and len(wave) < _SIDE_BY_SIDE:
            batch = queue.pop(0)
            if self._attempt(batch).trial:
                wave.append(batch)
            elif len(batch) > 1:
                queue[:0] = _split(batch, 2)
        return wave

    def _attempt(self, batch: Batch) -> Attempt:
        return self._finding.attempt({**self._base, **merge_edits(batch)})

    def _find_cure(self, batches: Sequence[Batch]) -> Batch | None:
        """Return the smallest batch that has cured the finding. If none has, ask for the runs that are missing."""
        cures = []
        wanted = []
        for batch in batches:
            attempt = self._attempt(batch)
            if attempt.proof is Proof.VERIFIED:
                cures.append(batch)
            elif (
                len(batch) > 1
                and attempt.trial
                and any(run.is_cluster_error for run in attempt.trial.outcomes)
            ):
                self._unclear.append(batch)
            elif pending := repeat_for_proof(attempt):
                wanted.append(pending)
            elif attempt.outcome and self._fails_alike(attempt.outcome):
                self._result.refuted.extend(batch)
                self._failed_runs += 1
            elif len(batch) > 1:
                self._unclear.append(batch)
        if cures:
            self._undecided += [
                pending for pending in wanted if pending.trial.is_running and not pending.repeat
            ]
            return min(cures, key=len)
        self._result.wanted += wanted
        return None

    def _fails_alike(self, run: RunOutcome) -> bool:
        first = self._finding.case.first.showing(self._finding.kind)[0]
        return self._finding.kind in run.found and _failed_duties(run) == _failed_duties(first)

    def _narrow(self, cure: Batch) -> Batch:
        """Drop the edits that a cure does not need, as far as the runs so far allow."""
        while len(cure) > 1:
            smaller = self._find_cure(_split(cure, _SIDE_BY_SIDE))
            if not smaller and not self._result.wanted:
                smaller = self._find_cure([[*cure[:index], *cure[index + 1 :]] for index in range(len(cure))])
            if not smaller:
                break
            cure = smaller
        return cure

    def _confirm(self, cure: Batch) -> None:
        """Accept a cure once a second run without it has failed. Otherwise any edit would cure a rare failure."""
        if self._failed_runs < 2:
            control = self._undecided[0] if self._undecided else repeat_as_control(self._finding)
            if control:
                self._result.wanted.append(control)
        elif not self._result.wanted:
            self._result.cure = cure


def _failed_duties(run: RunOutcome) -> set[str]:
    return {duty.duty for duty in run.duties if duty.state == "failed"}


def _form_batches(hypotheses: Sequence[Hypothesis]) -> list[Batch]:
    """Keep the order of the evidence.

    The favourite runs alone, so that it needs no narrowing. It also joins its batch, in case it cures only with others.
    """
    batches: list[Batch] = []
    open_batches: dict[str, list[Hypothesis]] = {}
    for rank, hypothesis in enumerate(hypotheses):
        batch = open_batches.get(hypothesis.batch)
        if not hypothesis.batch or (rank == 0 and hypothesis.is_named):
            batches.append([hypothesis])
        if not hypothesis.batch:
            continue
        if batch and len(batch) < _BATCH_SIZE_MAX and not _rewrites_a_line_of(hypothesis, batch):
            batch.append(hypothesis)
        else:
            open_batches[hypothesis.batch] = [hypothesis]
            batches.append(open_batches[hypothesis.batch])
    return [batch for index, batch in enumerate(batches) if batch not in batches[:index]]


def _rewrites_a_line_of(hypothesis: Hypothesis, batch: Batch) -> bool:
    shared = hypothesis.settings.keys() & merge_edits(batch).keys()
    return any(span.count for span in map(LineSpan.from_key, shared) if span)


def _split(batch: Batch, count: int) -> list[Batch]:
    """Split into at most ``count`` parts. The first, which has the likeliest edits, is the smallest."""
    parts = [batch[len(batch) * index // count : len(batch) * (index + 1) // count] for index in range(count)]
    return [part for part in parts if part]

"""Scores the suspects and the patch of an assessment against the true lines of a mistake."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from benchmarks.detection_lines import ChangedBlock, name_within, patch_blocks, undoing_blocks
from benchmarks.detection_runs import DetectionRun
from outlast._internal.results.history.diagnosis import SuspectLine


@dataclass(frozen=True, slots=True)
class DiagnosisScore:
    """How well a mistake was explained and repaired.

    Attributes:
        names_host: Whether the first suspect is on a host whose files have the mistake.
        names_line: Whether the first suspect is a line of the mistake.
        is_cured: Whether a proved edit changes only the mistake's lines. It may be left to the user.
        touches_other_lines: Whether the patch, proved or not, changes anything else.
    """

    names_host: bool = False
    names_line: bool = False
    is_among_three: bool = False
    is_cured: bool = False
    touches_other_lines: bool = False


class TrueLines:
    """The lines in which a directory of hosts with a mistake differs from the one without it."""

    def __init__(self, mistaken: Path, sound: Path) -> None:
        self._files = mistaken
        self._blocks = list(undoing_blocks(mistaken, sound))

    def score(self, run: DetectionRun) -> DiagnosisScore:
        suspects = self._suspects(run)
        patch = list(patch_blocks(run.patch, self._files))
        touches_other_lines = not all(map(self._covers, patch))
        if patch:
            is_cured = run.has_cured and not touches_other_lines
        else:
            is_cured = self._are_exactly([suspect for suspect in suspects if suspect.is_proved])
        hosts = {_host(block.file) for block in self._blocks}
        return DiagnosisScore(
            names_host=bool(suspects) and suspects[0].host in hosts,
            names_line=bool(suspects) and self._has(suspects[0]),
            is_among_three=any(map(self._has, _first_three(suspects))),
            is_cured=is_cured,
            touches_other_lines=touches_other_lines,
        )

    def describe(self, run: DetectionRun) -> Iterator[str]:
        """Yield what a reader needs to check the score, and to judge whether the advice is harmful."""
        for block in self._blocks:
            if block.removed:
                yield f"mistake: {block.file}:{','.join(map(str, block.removed))}"
            else:
                yield f"mistake: {block.file}, missing after line {block.removed.start - 1}"
        for suspect in self._suspects(run):
            label = "proved" if suspect.is_proved else "suspect"
            mark = "right" if self._has(suspect) else "wrong"
            yield f"{label} ({mark}): {suspect.file}:{suspect.line}: {suspect.text}  {suspect.reason}"
        yield from run.explanation
        yield from run.patch.splitlines()
        score = self.score(run)
        yield f"cured, and nothing else changed: {'yes' if score.is_cured else 'no'}"
        if score.touches_other_lines:
            yield "READ THIS PATCH: it touches other lines than the mistake's"

    def _suspects(self, run: DetectionRun) -> list[SuspectLine]:
        return [replace(suspect, file=name_within(self._files, suspect.file)) for suspect in run.suspects]

    def _has(self, suspect: SuspectLine) -> bool:
        return any(block.has_line(suspect.file, suspect.line) for block in self._blocks)

    def _are_exactly(self, suspects: Sequence[SuspectLine]) -> bool:
        """Return whether the suspects name each block of the mistake, and nothing else."""
        for block in self._blocks:
            if not any(block.has_line(suspect.file, suspect.line) for suspect in suspects):
                return False
        return bool(suspects) and all(map(self._has, suspects))

    def _covers(self, change: ChangedBlock) -> bool:
        """Return whether a change only rewrites wrong lines, fills a gap, or puts lost lines back in their file."""
        wrong: set[int] = set()
        lost: set[str] = set()
        added_max = len(change.removed)
        for block in self._blocks:
            if block.file != change.file:
                continue
            wrong.update(block.removed)
            lost.update(block.added)
            if block.removed.start == change.removed.start:
                added_max += max(0, len(block.added) - len(block.removed))
        adds_nothing_else = lost.issuperset(change.added) or len(change.added) <= added_max
        return wrong.issuperset(change.removed) and adds_nothing_else


def _host(file: str) -> str:
    """Return the host that has a file, or "" for a file of the whole cluster."""
    return file.partition("/")[0] if "/" in file else ""


def _first_three(suspects: Sequence[SuspectLine]) -> Iterator[SuspectLine]:
    """Yield the first three suspects. The same line on several hosts in a row counts once."""
    groups: list[list[SuspectLine]] = []
    for suspect in suspects:
        if groups and all(_is_on_peer(suspect, other) for other in groups[-1]):
            groups[-1].append(suspect)
        else:
            groups.append([suspect])
    for group in groups[:3]:
        yield from group


def _is_on_peer(suspect: SuspectLine, other: SuspectLine) -> bool:
    is_same_path = suspect.file.removeprefix(suspect.host) == other.file.removeprefix(other.host)
    return suspect.host != other.host and is_same_path and suspect.text == other.text

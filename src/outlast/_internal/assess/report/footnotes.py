"""The footnotes of a report's tables, which are marked with letters in every view."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from outlast._internal.assess.report.wording import seconds, sentence
from outlast._internal.results.history.assessment import TestedFailure
from outlast._internal.results.report.lines import Lines

_BRIEF_S: Final = 5
"""Recoveries that are shorter than this share one footnote."""


class Footnotes:
    """Gives each distinct note a letter when it is first used.

    Attributes:
        letters: The letter of each note so far.
    """

    def __init__(self) -> None:
        self.letters: dict[str, str] = {}

    def mark(self, notes: Iterable[str]) -> str:
        """Return a mark such as "[a,c]", or "" if there are no notes."""
        letters = {self._letter_of(sentence(note)) for note in notes}
        return f"[{','.join(sorted(letters))}]" if letters else ""

    def _letter_of(self, note: str) -> str:
        rounds, place = divmod(len(self.letters), 26)
        return self.letters.setdefault(note, chr(ord("a") + place) * (1 + rounds))

    def add_to(self, out: Lines) -> None:
        for note, letter in self.letters.items():
            out.prose(note, "dim", (f"[{letter}] ", "dim"))


def describe_recovery(recovery_s: float) -> str:
    """Return how long an outage went on after its fault had ended."""
    return f"less than {_BRIEF_S} s" if recovery_s < _BRIEF_S else seconds(recovery_s)


def notes_on_downtime(failure: TestedFailure) -> tuple[str, ...]:
    """Return what a reader must know in order to compare a test's downtime with the RTO."""
    notes = [failure.note] if failure.note else []
    if failure.outage_s is not None and not failure.outage_ended and not notes:
        notes.append("The outage had not ended by itself when Outlast stopped waiting")
    if failure.recovery_s is not None and failure.outage_ended:
        after = describe_recovery(failure.recovery_s)
        notes.append(f"Only the downtime after the fault had ended counts in this test, and that was {after}")
    return tuple(notes)


def notes_on_guesses(failures: Iterable[TestedFailure]) -> list[str]:
    return [f"Depends on a guess: {guess}" for failure in failures for guess in failure.guesses]

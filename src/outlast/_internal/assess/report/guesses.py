"""Footnotes for the lab's guesses on which a failure's result depends."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from outlast._internal.results.history.assessment import TestedFailure
from outlast._internal.results.report.lines import Lines


def guess_marks(failures: Iterable[TestedFailure]) -> dict[str, str]:
    """Assign a mark such as "[1]" to each distinct guess."""
    guesses = dict.fromkeys(guess for failure in failures for guess in failure.guesses)
    return {guess: f"[{number}]" for number, guess in enumerate(guesses, 1)}


def with_guesses(label: str, failures: Iterable[TestedFailure], marks: Mapping[str, str]) -> str:
    """Return a row's label, followed by the marks of its failures' guesses."""
    own = {guess for failure in failures for guess in failure.guesses}
    return " ".join([label, *(mark for guess, mark in marks.items() if guess in own)])


def add_guesses(out: Lines, marks: Mapping[str, str]) -> None:
    for guess, mark in marks.items():
        out.prose(f"Depends on a guess: {guess}.", "yellow", (f"{mark} ", "yellow"))

"""The record of an attempt that ended without a verdict. Reports list it, whatever its repeats show."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import Documented

REPEATED_STEPS_CHECK: Final = "repeated_steps"
"""The finding that lists the first attempts of steps that were repeated within one run."""


@dataclass(frozen=True, slots=True)
class InconclusiveAttempt(Documented):
    """An attempt at a run that overload or an error left without a verdict.

    Attributes:
        run: Which run it was, such as "seed 7 with sync=off".
        attempt: The attempt's number, starting at 1.
        saw: The error, or the summary of each check that did not pass.
    """

    run: str
    attempt: int
    saw: tuple[str, ...]

    def __str__(self) -> str:
        return f"Attempt {self.attempt} of {self.run} was inconclusive: {'; '.join(self.saw)}"

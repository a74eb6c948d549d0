"""Marks the manual steps that Outlast's own tests do not run on a real cluster."""

from __future__ import annotations

from typing import Final

UNTESTED: Final = "(untested)"


def untested(step: str) -> str:
    """Return a step, which is prose, a command or both, with the mark before it."""
    return step if step.startswith(UNTESTED) else f"{UNTESTED} {step}"

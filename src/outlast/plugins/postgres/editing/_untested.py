"""Marks the manual steps that Outlast's own tests do not run on a real cluster."""

from __future__ import annotations

from typing import Final

UNTESTED: Final = "(untested)"


def untested(step: str) -> str:
    """Prefix a manual step with "(untested)". Use it for steps that no test runs on a real cluster."""
    return step if step.startswith(UNTESTED) else f"{UNTESTED} {step}"

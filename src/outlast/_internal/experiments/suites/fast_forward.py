"""Decides which drills of a suite are fast-forwarded, which means that they skip the failure detection timeout.

A drill that cannot be fast-forwarded still runs, in real time.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from outlast._internal.base.config import ClusterSpec, DrillSpec, stored_drill
from outlast._internal.base.errors import UnsuitableError
from outlast._internal.drill.run.prepare import PlannedDrill, check_fast_forward, plan_drill
from outlast._internal.experiments.suites.expected import Expected
from outlast._internal.results.history.fast_forward import FAST_FORWARD


def without_fast_forward(overrides: Sequence[str]) -> tuple[str, ...]:
    """Return the ``--set`` overrides, without those that set fast-forward."""
    return tuple(text for text in overrides if not text.startswith(f"{FAST_FORWARD}="))


def asks_for_fast_forward(overrides: Sequence[str]) -> bool:
    """Whether these overrides turn fast-forward on."""
    others = without_fast_forward(overrides)
    return stored_drill({}, "--set", [text for text in overrides if text not in others]).fast_forward


def refusal(drill: DrillSpec, spec: ClusterSpec, expected: Expected | None) -> str | None:
    """Return why a test cannot be fast-forwarded, or None if it can."""
    try:
        check_fast_forward(drill, spec)
    except UnsuitableError as error:
        return error.reason
    return (
        None if expected is None else "fast-forward could hide the weakness that a drill is expected to find"
    )


def in_real_time(planned: PlannedDrill) -> PlannedDrill:
    """Plan the same drill again, with fast-forward turned off."""
    return plan_drill(replace(planned.drill, fast_forward=False), None)

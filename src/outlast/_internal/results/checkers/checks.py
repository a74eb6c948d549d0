"""Declares the checks that can apply to any run, whatever its workload."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.checkers.definition import CheckDefinition, Slowed

CHECKS: Final = (
    CheckDefinition("fault_effects", title="Did the faults take effect, and were they healed?"),
    CheckDefinition("fast_forward", title="Was failure detection skipped, as requested?"),
    CheckDefinition(
        "recovery",
        title="Did the cluster become healthy again?",
        slowed=Slowed.EVENTS,
        awaited=True,
        symptom="node-behind",
    ),
    CheckDefinition("duties", title="Did each redundant part do its job?"),
    CheckDefinition("experiment", slowed=Slowed.WAITS),
    CheckDefinition("expected_finding", slowed=Slowed.EVENTS),
)

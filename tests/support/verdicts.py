"""Assertions for drills that run in parallel with other tests.

Several labs overload two cores, and Outlast then declares its timing verdicts invalid. A test that needs a timing
verdict is marked ``alone`` and requires a plain pass.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from outlast._internal.results.checkers.overload import AsPlanned, is_by_time


def assert_sound(findings: Sequence[Mapping[str, Any]]) -> None:
    """Assert that all findings pass, except timing findings that are invalid because the machine was overloaded."""
    judged = [one for one in findings if not _is_excused(one)]
    assert judged, f"nothing was judged: {findings}"
    wrong = [
        f"{one['name']} {one['verdict']}: {one['summary']}" for one in judged if one["verdict"] != "pass"
    ]
    assert not wrong, "\n".join(wrong)


def _is_excused(finding: Mapping[str, Any]) -> bool:
    name = finding["name"]
    on_time = name == AsPlanned.name or (is_by_time(name) and name != "experiment")
    return on_time and finding["verdict"] == "invalid" and finding.get("obstacle") == "overload"

"""The tests' allowance for an overloaded machine excuses only timing verdicts."""

from __future__ import annotations

import pytest
from verdicts import assert_sound

KEPT = {"name": "lost_writes", "verdict": "pass", "summary": "all are there"}


@pytest.mark.parametrize("name", ["as_planned", "outage", "catch_up_s"])
def test_a_timing_check_invalidated_by_overload_is_ignored_unless_it_is_the_only_one(name: str) -> None:
    spoilt = {"name": name, "verdict": "invalid", "summary": "", "obstacle": "overload"}
    assert_sound([KEPT, spoilt])
    with pytest.raises(AssertionError, match="nothing was judged"):
        assert_sound([spoilt])


@pytest.mark.parametrize(
    ("name", "verdict", "obstacle"),
    [
        ("outage", "fail", None),
        ("outage", "invalid", None),
        ("replicas_equal", "invalid", "overload"),
        ("experiment", "invalid", "overload"),
    ],
)
def test_any_other_finding_that_did_not_pass_fails(name: str, verdict: str, obstacle: str | None) -> None:
    with pytest.raises(AssertionError, match=name):
        assert_sound([KEPT, {"name": name, "verdict": verdict, "summary": "", "obstacle": obstacle}])

"""The tests' own allowance for a busy machine excuses nothing else."""

from __future__ import annotations

import pytest
from verdicts import assert_sound

from outlast.checkers.too_busy import TOO_BUSY

KEPT = {"name": "lost_writes", "verdict": "pass", "summary": "all are there"}


@pytest.mark.parametrize("name", ["as_planned", "outage", "catch_up_s"])
def test_a_time_that_a_busy_machine_spoilt_is_left_out_unless_it_is_all_there_is(name: str) -> None:
    spoilt = {"name": name, "verdict": "invalid", "summary": TOO_BUSY}
    assert_sound([KEPT, spoilt])
    with pytest.raises(AssertionError, match="nothing was judged"):
        assert_sound([spoilt])


@pytest.mark.parametrize(
    ("name", "verdict", "summary"),
    [
        ("outage", "fail", "out for 20 s"),
        ("outage", "invalid", "nothing was acknowledged"),
        ("replicas_equal", "invalid", TOO_BUSY),
        ("experiment", "invalid", TOO_BUSY),
    ],
)
def test_anything_else_fails(name: str, verdict: str, summary: str) -> None:
    with pytest.raises(AssertionError, match=name):
        assert_sound([KEPT, {"name": name, "verdict": verdict, "summary": summary}])

"""A split brain is described as two concurrent writers only if their writes overlapped."""

from __future__ import annotations

import pytest
from histories import Row, Story

from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.durability.split_brain import SplitBrain


@pytest.mark.parametrize(
    ("newer_s", "is_concurrent"),
    [((5, 6), False), ((5, 6, 30), False), ((5, 10.5), True), ((9.9, 10.1), True)],
)
def test_writers_that_took_turns_fail_but_are_not_called_concurrent(
    newer_s: tuple[float, ...], is_concurrent: bool
) -> None:
    writes = sorted([*((at_s, "n1", 1) for at_s in (1, 10, 11)), *((at_s, "n2", 2) for at_s in newer_s)])
    rows = [
        Row(value, at_s, node=node, timeline=timeline) for value, (at_s, node, timeline) in enumerate(writes)
    ]
    finding = SplitBrain().check(Story(rows).history(), 0)
    assert finding.verdict is Verdict.FAIL
    assert finding.evidence[0].details["concurrent"] is is_concurrent
    assert finding.summary.startswith("two nodes" if is_concurrent else "a replaced primary")

"""Two primaries at once are reported when the samples prove it, and only then."""

from __future__ import annotations

from dataclasses import replace

import pytest
from histories import Story, seen, steady

from outlast._internal.results.history.history import NodeObservation
from outlast._internal.results.report.two_primaries import two_primaries


def primary(node: str, first_s: int, last_s: int, durability: str = "sync") -> list[NodeObservation]:
    return [replace(seen(at, node, "primary", 1), durability=durability) for at in range(first_s, last_s + 1)]


@pytest.mark.parametrize(
    ("durability", "reason"),
    [
        ("sync", "commits on n1 had to wait for a synchronous standby"),
        ("async", "could have committed writes"),
    ],
)
def test_a_second_primary_that_committed_nothing_is_reported(durability: str, reason: str) -> None:
    rows = steady(0, 2) + steady(4, 10, start=100, node="n2", timeline=2)
    samples = primary("n1", 0, 8, durability) + primary("n2", 4, 10)
    (period,) = two_primaries(Story(rows, observations=samples).history())
    assert (period.nodes, period.start_s, period.end_s, period.committed) == (("n1", "n2"), 4, 7, ("n2",))
    assert "only n2 acknowledged writes" in period.summary
    assert reason in period.summary


def test_two_writers_are_not_called_one() -> None:
    rows = steady(0, 8) + steady(4, 10, start=100, node="n2", timeline=2)
    (period,) = two_primaries(Story(rows, observations=primary("n1", 0, 8) + primary("n2", 4, 10)).history())
    assert "at least from 4.0 s to 7.0 s; both acknowledged writes (roles are sampled" in period.summary


@pytest.mark.parametrize(
    "old",
    [
        primary("n1", 0, 3),
        [*primary("n1", 0, 3), seen(5.5, "n1", "primary", 1)],
        [*primary("n1", 0, 3), seen(3.5, "n1", "", 0), *primary("n1", 11, 14)],
        primary("n1", 0, 3) + primary("n1", 11, 14),
    ],
    ids=["sampling stopped", "one late answer", "silent in between", "not sampled in between"],
)
def test_what_sampling_cannot_prove_is_not_reported(old: list[NodeObservation]) -> None:
    assert two_primaries(Story(steady(0, 10), observations=old + primary("n2", 4, 10)).history()) == ()

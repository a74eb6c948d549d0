"""Checks of a run whose servers refuse to show timelines and positions."""

from __future__ import annotations

from dataclasses import replace

import pytest
from histories import Story, fault, s, seen, steady

from outlast._internal.results.checkers.availability.promotions import Promotions
from outlast._internal.results.checkers.availability.rejoin import Rejoin
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import NO_POSITION, History
from outlast._internal.results.history.op import NEVER


def history(*roles: tuple[float, str, str]) -> History:
    observations = [replace(seen(*one, 0), state=NO_POSITION if one[2] else "unreachable") for one in roles]
    return Story(
        steady(0, 9), faults=[replace(fault(2), healed_ns=s(4))], observations=observations
    ).history()


@pytest.mark.parametrize(("role", "verdict"), [("standby", Verdict.UNKNOWN), ("", Verdict.FAIL)])
def test_a_rejoin_is_unknown_unless_the_node_stays_down(role: str, verdict: Verdict) -> None:
    run = history((1, "n1", "primary"), (3, "n1", ""), (3, "n2", "primary"), (5, "n1", role), (6, "n1", role))
    assert Rejoin(15).check(run, NEVER).verdict is verdict


def test_a_promotion_back_to_the_first_primary_is_counted() -> None:
    run = history(
        (1, "n1", "primary"),
        (2, "n1", "standby"),
        (3, "n2", "primary"),
        (4, "n2", "primary"),
        (5, "n1", "primary"),
    )
    assert Promotions(1).check(run, NEVER).value == 2

"""Network conditions, rules and measurements: validation and serialization."""

from __future__ import annotations

import json
import math

import pytest

from outlast._internal.lab.net.base import Conditions, Measurement, Packets, Rule


@pytest.mark.parametrize(
    "wrong", [{"loss_percent": 101}, {"duplicate_percent": -1}, {"delay_ms": -5}, {"rate_kbit": -1}]
)
def test_invalid_conditions_are_rejected(wrong: dict[str, int]) -> None:
    with pytest.raises(ValueError, match=next(iter(wrong))):
        Conditions(**wrong)  # type: ignore[arg-type]


def test_a_rule_round_trips_through_json() -> None:
    rule = Rule(("a", "b"), ("c",), Conditions(5, 2, True, 1, 2, 3, 4), (1, 2), Packets.DATA, 9)
    assert Rule.from_document(json.loads(json.dumps(rule.to_document()))) == rule


def test_a_measurement_reports_reachability_delay_and_loss() -> None:
    found = Measurement("a", "b", 10, 4, 0, 0, 0, (3.0, 1.0, 2.0, 9.0))
    assert (found.reaches, found.delay_ms, found.loss_percent) == (True, 3.0, 60.0)
    silent = Measurement("a", "b", 10, 0, 0, 0, 0, ())
    assert not silent.reaches
    assert math.isnan(silent.delay_ms)

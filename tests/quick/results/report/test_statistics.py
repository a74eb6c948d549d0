"""Confidence intervals have their stated coverage, and significance tests find real differences."""

from __future__ import annotations

import random
from math import comb

import pytest

from outlast._internal.results.report.statistics import compare_rates, compare_values, quantiles, wilson


@pytest.mark.parametrize("runs", [5, 10, 20, 60, 200])
@pytest.mark.parametrize("rate", [0.01, 0.05, 0.2, 0.47, 0.5, 0.8, 0.99])
def test_the_interval_holds_the_true_rate_in_95_of_100_campaigns(runs: int, rate: float) -> None:
    chances = [
        comb(runs, failed) * rate**failed * (1 - rate) ** (runs - failed) for failed in range(runs + 1)
    ]
    held = [wilson(failed, runs)[0] <= rate <= wilson(failed, runs)[1] for failed in range(runs + 1)]
    assert sum(chance for chance, is_held in zip(chances, held, strict=True) if is_held) >= 0.95


def test_zero_failures_still_have_a_positive_upper_bound() -> None:
    assert wilson(0, 0) == (0, 1)
    low, high = wilson(0, 60)
    assert low == 0 and 0.05 < high < 0.08
    assert wilson(60, 60) == pytest.approx((1 - high, 1))


def test_quantile_intervals_contain_the_estimate_and_usually_the_true_value() -> None:
    rng, held = random.Random(7), 0
    for _campaign in range(100):
        [median] = quantiles([rng.gauss(20, 2) for _run in range(40)], [0.5])
        assert median.low <= median.value <= median.high
        held += median.low <= 20 <= median.high
    assert held >= 90
    assert quantiles([3.0], [0.5, 0.9])[1].high == 3.0


def test_fishers_test_matches_the_tea_tasting_example_and_finds_a_clear_difference() -> None:
    assert compare_rates(3, 4, 1, 4).p == pytest.approx(34 / 70)
    shown = compare_rates(0, 30, 12, 30)
    assert shown.is_shown and shown.more_runs == 0


def test_the_suggested_number_of_runs_gives_80_percent_power() -> None:
    undecided = compare_rates(2, 10, 5, 10)
    assert not undecided.is_shown and undecided.more_runs is not None
    runs, rng = 10 + undecided.more_runs, random.Random(7)
    found = sum(
        compare_rates(
            sum(rng.random() < 0.2 for _ in range(runs)),
            runs,
            sum(rng.random() < 0.5 for _ in range(runs)),
            runs,
        ).is_shown
        for _campaign in range(400)
    )
    assert 0.75 <= found / 400 <= 0.88
    assert compare_rates(1, 10, 1, 10).more_runs is None


def test_longer_outages_are_distinguished_from_equal_ones() -> None:
    rng = random.Random(7)
    short, alike = ([rng.gauss(20, 1) for _ in range(15)] for _ in range(2))
    assert not compare_values(short, alike).is_shown
    assert compare_values(short, [value + 3 for value in alike]).is_shown
    assert compare_values([1.0], [2.0]).p == 1
    assert compare_values([2.0, 2.0], [2.0, 2.0]).more_runs is None
    assert compare_values([], [1.0]).p == 1

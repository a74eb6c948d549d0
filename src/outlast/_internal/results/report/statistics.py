"""Statistics for repeated runs: failure rates, quantiles and comparisons, each with its uncertainty.

The methods are implemented here so that reports do not need scipy. All intervals and tests use the level
``CONFIDENCE``. An estimate of how many more runs are needed assumes that the true difference equals the
observed one, and aims to detect it with the probability ``POWER``.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate
from statistics import NormalDist
from typing import Final

import numpy as np

CONFIDENCE: Final = 0.95
POWER: Final = 0.8
RESAMPLES: Final = 1000
SHUFFLES: Final = 2000
_Z: Final = NormalDist().inv_cdf((1 + CONFIDENCE) / 2)
_Z_POWER: Final = NormalDist().inv_cdf(POWER)
_TIE: Final = 1 + 1e-9
"""Probabilities that differ by less than this factor are treated as equal, to allow for rounding errors."""


@dataclass(frozen=True, slots=True)
class Quantile:
    """A quantile of a sample, with its confidence interval."""

    value: float
    low: float
    high: float


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of testing whether two groups of runs differ.

    Attributes:
        p: The p-value, which is the probability that chance alone causes a difference at least this large.
        more_runs: An estimate of the further runs per group that would confirm the difference, once the smaller group
            has caught up with the larger. 0 if the difference is already significant, and None if there is none.
    """

    p: float
    more_runs: int | None

    @property
    def is_shown(self) -> bool:
        """Whether the difference is statistically significant."""
        return self.p <= 1 - CONFIDENCE


def wilson(count: int, total: int) -> tuple[float, float]:
    """Return the Wilson confidence interval of the proportion ``count / total``, or (0, 1) if ``total`` is 0.

    The interval is also valid if ``count`` is 0 or equals ``total``. It includes the continuity correction,
    because the uncorrected interval can miss a true rate near 0 or 1 in one case in six.

    Source: Wilson, JASA 22 (1927); Newcombe, Statistics in Medicine 17 (1998), method 4.
    """
    if total == 0:
        return 0.0, 1.0
    rate, square = count / total, _Z * _Z
    below = _Z * math.sqrt(max(0.0, square - 2 - 1 / total + 4 * rate * (total * (1 - rate) + 1)))
    above = _Z * math.sqrt(max(0.0, square + 2 - 1 / total + 4 * rate * (total * (1 - rate) - 1)))
    middle, width = 2 * total * rate + square, 2 * (total + square)
    low = 0.0 if count == 0 else max(0.0, (middle - 1 - below) / width)
    return low, 1.0 if count == total else min(1.0, (middle + 1 + above) / width)


def quantiles(values: Sequence[float], shares: Sequence[float]) -> list[Quantile]:
    """Return quantiles of a non-empty sample, with bootstrap confidence intervals. O(RESAMPLES · values).

    The resampling uses a fixed seed, so the same values always give the same intervals.

    Source: Efron, Annals of Statistics 7 (1979), percentile intervals.
    """
    seen = np.asarray(values, np.float64)
    drawn = seen[np.random.default_rng(0).integers(len(seen), size=(RESAMPLES, len(seen)))]
    tail = (1 - CONFIDENCE) / 2
    bounds = np.quantile(np.quantile(drawn, shares, axis=1), (tail, 1 - tail), axis=1)
    found = np.quantile(seen, shares)
    return [
        Quantile(float(value), float(low), float(high))
        for value, low, high in zip(found, *bounds, strict=True)
    ]


def median_interval(values: Sequence[float]) -> tuple[float, float] | None:
    """Return a distribution-free confidence interval for the median, or None for fewer than six values.

    Source: Thompson, Annals of Mathematical Statistics 7 (1936), by order statistics.
    """
    order, count = sorted(values), len(values)
    tails = accumulate(math.exp(_log_choose(count, below) - count * math.log(2)) for below in range(count))
    rank = sum(tail <= (1 - CONFIDENCE) / 2 for tail in tails)
    return (order[rank - 1], order[-rank]) if rank else None


def compare_rates(count: int, total: int, other: int, other_total: int) -> Comparison:
    """Test whether two rates differ, with Fisher's exact test. O(count + other).

    Source for the number of runs needed: Casagrande, Pike and Smith, Biometrics 34 (1978).
    """
    both, everyone = count + other, total + other_total
    ways = [
        _log_choose(total, part) + _log_choose(other_total, both - part) - _log_choose(everyone, both)
        for part in range(max(0, both - other_total), min(total, both) + 1)
    ]
    here = _log_choose(total, count) + _log_choose(other_total, other) - _log_choose(everyone, both)
    p = min(1.0, sum(math.exp(way) for way in ways if way <= here + math.log(_TIE)))
    if not total or not other_total:
        return Comparison(1.0, None)
    first_rate, second_rate = count / total, other / other_total
    apart, mean = abs(first_rate - second_rate), (first_rate + second_rate) / 2
    if apart == 0:
        return Comparison(p, None)
    spread = _Z * math.sqrt(2 * mean * (1 - mean)) + _Z_POWER * math.sqrt(
        first_rate * (1 - first_rate) + second_rate * (1 - second_rate)
    )
    needed = (spread / apart) ** 2
    needed *= (1 + math.sqrt(1 + 4 / (needed * apart))) ** 2 / 4
    return _decided(p, needed, total, other_total)


def compare_values(values: Sequence[float], others: Sequence[float]) -> Comparison:
    """Test whether the values in one group tend to be larger or smaller than in another. O(SHUFFLES · values).

    This is the rank-sum test of Wilcoxon, Mann and Whitney, with a p-value from random permutations.

    Source for the number of runs needed: Noether, JASA 82 (1987).
    """
    if not values or not others:
        return Comparison(1.0, None)
    every = np.asarray([*values, *others], np.float64)
    order = np.sort(every)
    ranks = (np.searchsorted(order, every) + np.searchsorted(order, every, side="right") + 1) / 2
    size = len(values)
    middle = size * (len(every) + 1) / 2
    apart = abs(float(ranks[:size].sum()) - middle)
    random = np.random.default_rng(0)
    sums = np.array([random.permutation(ranks)[:size].sum() for _ in range(SHUFFLES)])
    p = (1 + int(np.count_nonzero(np.abs(sums - middle) >= apart - 1e-9))) / (1 + SHUFFLES)
    share = apart / (size * len(others))  # the effect size: |P(value > other) - 1/2|
    if share == 0:
        return Comparison(p, None)
    return _decided(p, (_Z + _Z_POWER) ** 2 / (6 * share**2), size, len(others))


def _decided(p: float, needed: float, *totals: int) -> Comparison:
    """Return a ``Comparison``. Its ``more_runs`` is 0 if ``p`` is significant, and otherwise at least 1."""
    more = max(1, math.ceil(needed) - max(totals))
    return Comparison(p, 0 if p <= 1 - CONFIDENCE else more)


def _log_choose(total: int, part: int) -> float:
    return math.lgamma(total + 1) - math.lgamma(part + 1) - math.lgamma(total - part + 1)

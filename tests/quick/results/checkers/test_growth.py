"""Resource growth, extrapolated to a day: a leak fails, flat usage passes, and an unclear run is unknown."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import numpy as np
import pytest
from histories import Story, refused, s, seen, steady

from outlast._internal.results.checkers.availability.growth import BLOCKS, MIB, Growth, Resource, trend
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.history import TOOL, History, ResourceSample

Curve = Callable[[int], float]
"""A resource's usage as a function of the seconds since the run began."""


def sampled(node: str, curve: Curve, minutes: int = 40) -> list[ResourceSample]:
    amounts = [(second, curve(second)) for second in range(0, 60 * minutes + 1, 2)]
    return [ResourceSample(s(at), node, 7, int(n * MIB), round(n), int(n * MIB)) for at, n in amounts]


def judge(*nodes: list[ResourceSample], resource: Resource = "memory") -> Finding:
    samples = tuple(sample for node in nodes for sample in node)
    return Growth(resource, 256).check(replace(Story(steady(0, 1)).history(), resources=samples), 0)


def sawtooth(second: int) -> float:
    """Warms up for a quarter of an hour, and is truncated every minute."""
    return 60 + min(second, 900) / 20 + second % 60 / 3


@pytest.mark.parametrize("resource", ["memory", "descriptors", "disk"])
def test_a_leak_below_a_sawtooth_fails_and_its_member_is_named(resource: Resource) -> None:
    leaking = sampled("n2", lambda second: sawtooth(second) + second / 60)
    found = judge(sampled("n1", sawtooth), leaking, resource=resource)
    assert (found.name, found.verdict) == (f"{resource}_growth", Verdict.FAIL)
    assert found.value == pytest.approx(1440, rel=0.05)
    assert found.summary.startswith("n2 ")


def test_neither_warming_up_nor_one_spike_is_growth() -> None:
    found = judge(sampled("n1", lambda second: sawtooth(second) + (500 if second == 2390 else 0)))
    assert (found.verdict, found.value) == (Verdict.PASS, 0)


def test_growing_bursts_of_clients_are_not_a_descriptor_leak() -> None:
    bursts = sampled("n1", lambda second: 40 + (second / 10 if second % 60 < 10 else 0))
    assert judge(bursts, resource="descriptors").verdict is Verdict.PASS
    assert judge(bursts, resource="memory").verdict is Verdict.FAIL


def test_a_confidence_interval_that_contains_the_limit_gives_unknown() -> None:
    levels = np.random.default_rng(1).normal(100, 10, 25)
    found = judge(sampled("n1", lambda second: float(levels[second // 100])))
    assert found.verdict is Verdict.UNKNOWN
    assert "run for longer" in found.summary


@pytest.mark.parametrize("curve", [lambda _: 50, lambda second: second])
def test_a_short_run_neither_passes_nor_fails(curve: Curve) -> None:
    found = judge(sampled("n1", curve, minutes=19))
    assert found.verdict is Verdict.UNKNOWN
    assert "more than 20 minutes" in found.summary


def test_a_restart_hides_a_leak_of_memory_but_none_of_disk() -> None:
    restarted = [replace(sample, pid=sample.at_ns // s(300)) for sample in sampled("n2", sawtooth)]
    found = judge(sampled("n1", sawtooth), restarted)
    assert (found.verdict, found.summary[:16]) == (Verdict.UNKNOWN, "n2 was restarted")
    assert judge(restarted, resource="disk").verdict is Verdict.PASS


def test_a_member_that_was_never_sampled_does_not_pass() -> None:
    history = Story(steady(0, 1), observations=[seen(0, "n2", "standby", 1)]).history()
    found = Growth("disk", 256).check(replace(history, resources=tuple(sampled("n1", sawtooth))), 0)
    assert (found.verdict, found.summary[:2]) == (Verdict.UNKNOWN, "n2")


def test_outlasts_own_growth_is_reported_but_does_not_fail_the_check() -> None:
    found = judge(sampled("n1", sawtooth), sampled(TOOL, lambda second: second / 60))
    assert found.verdict is Verdict.PASS
    assert found.evidence[-1].details["per_day"] == pytest.approx(1440)


def test_growth_is_unknown_without_samples_and_invalid_without_a_workload() -> None:
    assert judge().verdict is Verdict.UNKNOWN
    idle = History(Story(refused(0, 1)).history().ops, resources=tuple(sampled("n1", sawtooth)))
    assert Growth("memory", 256).check(idle, 0).verdict is Verdict.INVALID


@pytest.mark.parametrize("seed", range(5))
def test_slope_and_interval_are_those_of_scipy(seed: int) -> None:
    from scipy.stats import theilslopes  # imported here, or every worker would spend a second on it

    values = np.random.default_rng(seed).normal(np.arange(2 * BLOCKS), 3)
    found = trend([(s(100 * at), value) for at, value in enumerate(values)])
    expected = theilslopes(values[BLOCKS:], 100 * np.arange(BLOCKS))
    assert found is not None
    assert (found.slope, found.low, found.high) == pytest.approx(
        (expected.slope, expected.low_slope, expected.high_slope)
    )

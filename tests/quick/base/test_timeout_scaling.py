"""One factor scales every timeout."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import pytest

from outlast._internal.base import timeout_scaling
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.interfaces.wait import wait_for


@pytest.fixture(autouse=True)
def _measured_anew() -> Iterator[None]:
    timeout_scaling.factor.cache_clear()
    yield
    timeout_scaling.factor.cache_clear()


@pytest.mark.parametrize(
    ("given", "factor"), [("2.5", 2.5), ("0.1", 1.0), ("1000", timeout_scaling.FACTOR_MAX)]
)
def test_the_variable_sets_the_factor_within_its_range(
    given: str, factor: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(timeout_scaling.VARIABLE, given)
    assert timeout_scaling.factor() == factor
    assert timeout_scaling.scaled(2.0) == 2.0 * factor


@pytest.mark.parametrize("given", ["", "fast", "nan"])
def test_an_invalid_factor_falls_back_to_the_measured_one(
    given: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(timeout_scaling.VARIABLE, given)
    assert 1 <= timeout_scaling.factor() <= timeout_scaling.FACTOR_MAX


@pytest.mark.parametrize(
    ("busy", "slow", "factor"),
    [(0.0, 1.0, 1.0), (0.1, 1.0, 1.0), (1.0, 1.0, 2.0), (1.0, 3.0, 6.0), (9.0, 3.0, 8.0)],
)
def test_a_busy_or_slow_machine_gets_a_larger_factor(
    busy: float, slow: float, factor: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(timeout_scaling.VARIABLE, raising=False)
    monkeypatch.setattr(timeout_scaling, "_busyness", lambda: busy)
    monkeypatch.setattr(timeout_scaling, "_slowness", lambda: slow)
    assert timeout_scaling.factor() == factor


def test_the_factor_is_measured_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(timeout_scaling.VARIABLE, raising=False)
    monkeypatch.setattr(timeout_scaling, "_slowness", iter([3.0]).__next__)
    monkeypatch.setattr(timeout_scaling, "_busyness", lambda: 0.0)
    assert [timeout_scaling.factor(), timeout_scaling.factor()] == [3.0, 3.0]


def test_a_wait_is_scaled_and_its_error_reports_the_scaled_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(timeout_scaling.VARIABLE, "4")

    async def never() -> str:
        return "nothing"

    start = now_ns()
    with pytest.raises(ClusterError, match=r"timed out after 0\.4 s waiting for it; last seen: nothing"):
        asyncio.run(wait_for(never, 0.1, "it"))
    assert seconds_between(start, now_ns()) >= 0.4


def test_a_users_limit_is_not_scaled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(timeout_scaling.VARIABLE, "3.7")

    async def never() -> str:
        return "nothing"

    with pytest.raises(ClusterError, match=r"timed out after 0\.1 s waiting for it"):
        asyncio.run(wait_for(never, timeout_scaling.unscaled(0.1), "it"))

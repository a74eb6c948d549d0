"""A fault written as the manual of 0.3.0 showed keeps the contract, and the kit fails broken variants of it."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any

import pytest
from released_extensions import released_extension

from outlast._internal.drill.faults.base import Effect, Fault, Injection
from outlast._internal.drill.faults.registry import FAULTS
from outlast._internal.lab.interfaces.base import Cluster
from outlast.contract import FaultContract

pytestmark = pytest.mark.lab


@pytest.fixture
def released() -> Iterator[Any]:
    with released_extension("fault") as module:
        (fault,) = module.FAULTS
        FAULTS[fault.name] = fault
        yield fault
        del FAULTS[fault.name]


class TestReleasedFault(FaultContract):
    system = "patroni"
    params = {"size_kb": 96}  # noqa: RUF012
    bad_params = ({"size_kb": 63},)

    @pytest.fixture
    def contract_fault(self, released: Fault) -> Fault:
        return released

    @pytest.fixture
    def contract_cluster(self, cluster: Cluster) -> Cluster:
        return cluster


class Impatient(FaultContract):
    system = "patroni"
    effect_timeout_s = 0.2


async def nothing(_self: Fault, _cluster: Cluster, _injection: Injection) -> None:
    pass


def test_the_kit_fails_a_fault_that_does_not_act(
    released: Fault, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(type(released), "act", nothing)
    with pytest.raises(AssertionError, match=r"did not take effect: .* work_mem is still"):
        Impatient().test_it_takes_effect_and_heals(released, cluster)


def test_the_kit_fails_a_fault_that_does_not_probe(
    released: Fault, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def always(_self: Fault, _cluster: Cluster, _injection: Injection) -> Effect:
        return Effect(True, "trust me")

    monkeypatch.setattr(type(released), "effective", always)
    with pytest.raises(
        AssertionError, match="was not injected, but does not report that it has no effect: trust me"
    ):
        Impatient().test_it_reports_no_effect_before_it_acts(released, cluster)


def test_the_kit_fails_a_fault_that_heals_only_from_its_own_memory(
    released: Any, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    act, heal = type(released).act, type(released).heal
    injections: list[Injection] = []

    async def remembering(self: Any, cluster: Cluster, injection: Injection) -> None:
        self.has_acted = True
        injections.append(injection)
        await act(self, cluster, injection)

    async def from_memory(self: Any, cluster: Cluster, injection: Injection) -> None:
        if hasattr(self, "has_acted"):
            await heal(self, cluster, injection)

    monkeypatch.setattr(type(released), "act", remembering)
    monkeypatch.setattr(type(released), "heal", from_memory)
    contract = Impatient()
    monkeypatch.setattr(contract, "effect_timeout_s", 1.0)
    try:
        with pytest.raises(AssertionError, match="is still in effect after it was healed once"):
            contract.test_it_takes_effect_and_heals(released, cluster)
    finally:
        asyncio.run(heal(released, cluster, injections[0]))


def test_the_kit_fails_a_fault_that_accepts_any_parameter(
    released: Fault, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(type(released), "check_params", lambda _self, _params: None)
    with pytest.raises(pytest.fail.Exception, match=r"accepts \{'size_kb'"):
        Impatient().test_it_refuses_bad_parameters(released)

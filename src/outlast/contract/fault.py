"""The tests that every fault must pass."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import random
from collections.abc import Collection, Mapping, Sequence
from typing import ClassVar, Final

import pytest

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, StalledError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Effect, Fault, Injection, with_defaults
from outlast._internal.drill.faults.registry import fault as find_fault
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast.contract.labs import LabContract

_SEED: Final = 7


class FaultContract(LabContract):
    """Tests that every fault must pass. A subclass must set ``system`` and ``fault``.

    Attributes:
        fault: The name of the fault.
        target: The target of the fault. If it is None, the fault's default target (its ``on`` attribute) is used.
        params: The parameters to inject the fault with.
        bad_params: Sets of parameters that the fault must reject.
        effect_timeout_s: How long the effect may take to appear or disappear, on an idle machine.
    """

    fault: ClassVar[str]
    target: ClassVar[str | None] = None
    params: ClassVar[Mapping[str, JSON]] = {}
    bad_params: ClassVar[Sequence[Mapping[str, JSON]]] = ()
    effect_timeout_s: ClassVar[float] = 5.0

    @pytest.fixture
    def contract_fault(self) -> Fault:
        """Return the fault. Override or parametrise this fixture to test several."""
        return find_fault(self.fault)

    async def before(self, fault: Fault, cluster: Cluster) -> None:
        """Prepare the healthy cluster for a test. Override this method if the fault needs clients or data."""

    def test_it_refuses_bad_parameters(self, contract_fault: Fault) -> None:
        """Unknown names, values of the wrong type and ``bad_params`` are refused before a lab starts."""
        cluster = unstarted(self.spec(), "client-1")

        def check(params: Mapping[str, JSON]) -> None:
            targets = (cluster.spec.nodes[0].name,)
            contract_fault.check_hosts(cluster, targets, with_defaults(contract_fault, params))

        check(self.params)
        wrong_type: list[Mapping[str, JSON]] = [{param.name: {"a": []}} for param in contract_fault.params]
        for given in ({"no_such_parameter": 1}, *wrong_type, *self.bad_params):
            with contextlib.suppress(ConfigError):
                check({**self.params, **given})
                pytest.fail(f"{contract_fault.name} accepts {given}, but must reject these parameters")

    def test_it_reports_no_effect_before_it_acts(
        self, contract_fault: Fault, contract_cluster: Cluster
    ) -> None:
        """``effective`` reports no effect for a fault that was prepared but not injected."""
        asyncio.run(self._prepare_only(contract_fault, contract_cluster))

    def test_it_takes_effect_and_heals(self, contract_fault: Fault, contract_cluster: Cluster) -> None:
        """The fault takes effect and can be healed twice, after which the cluster recovers.

        Healing must need only the entry in the lab's journal, the on-disk record of the faults that are active.
        """
        asyncio.run(self._inject_and_heal(contract_fault, contract_cluster))

    async def _prepare_only(self, fault: Fault, cluster: Cluster) -> None:
        targets = await self._targets(fault, cluster)
        injection = await fault.prepare(
            cluster, targets, with_defaults(fault, self.params), random.Random(_SEED)
        )
        effect = await self._effect(fault, cluster, injection, (True, False))
        assert effect.bit is False, (
            f"{fault.name} was not injected, but does not report that it has no effect: {effect.words}"
        )

    async def _inject_and_heal(self, fault: Fault, cluster: Cluster) -> None:
        targets = await self._targets(fault, cluster)
        params = with_defaults(fault, self.params)
        # Another process may have to heal the fault, so healing must not rely on state in the fault object. To
        # test that, inject with a copy of the object.
        injector = copy.deepcopy(fault)
        entry = await journal.inject(injector, cluster, targets, params, random.Random(_SEED))
        try:
            during = await self._effect(injector, cluster, entry.injection, (True,))
        finally:
            healed, failed = await journal.heal_all(cluster)
        assert during.bit, f"{fault.name} did not take effect: {during.words}"
        assert not failed, f"cannot undo the fault that the journal records: {failed}"
        (injection,) = healed
        assert not journal.entries(cluster.lab), "the journal still has an entry after the fault was healed"
        for times in ("once", "twice"):
            if times == "twice":
                await fault.heal(cluster, injection)
            if fault.lasts:
                after = await self._effect(fault, cluster, injection, (False,))
                assert not after.bit, (
                    f"{fault.name} is still in effect after it was healed {times}: {after.words}"
                )
        await wait_until_ready(cluster, self.healthy_timeout_s)

    async def _targets(self, fault: Fault, cluster: Cluster) -> tuple[str, ...]:
        await wait_until_ready(cluster, self.healthy_timeout_s)
        await self.before(fault, cluster)
        reason = fault.unavailable_reason(cluster)
        assert reason is None, f"{fault.name} cannot be injected here: {reason}"
        return await resolve(self.target or fault.on, cluster, random.Random(_SEED))

    async def _effect(
        self, fault: Fault, cluster: Cluster, injection: Injection, wanted: Collection[bool]
    ) -> Effect:
        """Probe until ``Effect.bit`` (whether the fault took effect) is in ``wanted``, or until the timeout.

        Return the last result.
        """
        results: list[Effect] = []

        async def unmet() -> str:
            results.append(await fault.effective(cluster, injection))
            return "" if results[-1].bit in wanted else "not yet"

        with contextlib.suppress(StalledError):
            await wait_for(unmet, self.effect_timeout_s, "the effect")
        return results[-1]

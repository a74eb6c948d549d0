"""The power of a host goes: its cable first, so that no peer hears the end, then every process at once."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from typing import Final

from outlast.faults.base import Effect, End, Fault, Injection, Mechanism, Param, number
from outlast.faults.host.host_state import answers, power_back, switch_off
from outlast.faults.probes import power_ended
from outlast.history.history import JSON
from outlast.systems.base import Cluster


class HostPowerOff(Fault):
    """SIGKILL to the host's init: the kernel ends all of it. Files stay as they are (see power_loss)."""

    name = "host_power_off"
    about = "power off a host without losing writes that were not fsynced"
    mechanism = Mechanism.POWER
    keeps_power_off = True

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Nothing to decide."""
        return Injection(self.name, targets, params)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Switch the hosts off, all at once."""
        await switch_off(cluster, injection.targets)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """A host that is off answers no packet."""
        for target in injection.targets:
            if how := await answers(cluster, target):
                return Effect(False, f"{target} {how}")
        return Effect(True, f"{', '.join(injection.targets)}: unreachable")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """The host must stay off."""
        return power_ended(cluster.lab.hosts[injection.targets[0]])

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Switch the hosts on and start what belongs on them."""
        await power_back(cluster, injection.targets)


class Cascading(HostPowerOff):
    """The same, one host after another."""

    name = "cascading"
    about = "power off several hosts, one after another"
    params = (Param("gap_s", 2.0, "s", "delay between hosts"),)
    on = "majority"

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Refuse a negative gap."""
        number(params, "gap_s")

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose the order."""
        return Injection(self.name, tuple(rng.sample(targets, len(targets))), params)

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Switch one off, wait, switch the next off."""
        for place, target in enumerate(injection.targets):
            if place:
                await asyncio.sleep(number(injection.params, "gap_s"))
            await cluster.lab.hosts[target].power_off()


FAULTS: Final[tuple[Fault, ...]] = (HostPowerOff(), Cascading())

"""Hosts that lose their power and come back by themselves: one, or all in turn."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from typing import Final

from outlast.faults.base import Effect, End, Fault, Injection, Mechanism, Param, number, of_target
from outlast.faults.host.host_state import booted, power_back, switch_off
from outlast.faults.probes import booted_ns
from outlast.history.history import JSON, Ending
from outlast.systems.base import Cluster, HasPrimary
from outlast.systems.wait import wait_until_ready

_OFF = Param("off_s", 1.0, "s", "how long each host stays powered off")


class HostRestart(Fault):
    """All targets at once. It bit when their inits are others than before."""

    name = "host_restart"
    about = "power-cycle a host and start its services again"
    mechanism = Mechanism.POWER
    params: tuple[Param, ...] = (_OFF,)
    lasts = False

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """All its parameters are times."""
        for param in self.params:
            number(params, param.name)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Note when each host was booted."""
        ticks: dict[str, JSON] = {target: await booted(cluster.lab.hosts[target]) for target in targets}
        return Injection(self.name, targets, params, {"booted": ticks})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Off, a pause, on."""
        await self._cycle(cluster, injection, injection.targets)

    async def _cycle(self, cluster: Cluster, injection: Injection, targets: tuple[str, ...]) -> None:
        await switch_off(cluster, targets)
        await asyncio.sleep(number(injection.params, "off_s"))
        await power_back(cluster, targets)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Compare the hosts' inits with those of before."""
        for target in injection.targets:
            now = await booted(cluster.lab.hosts[target])
            if now is None or now == of_target(injection, "booted", target):
                return Effect(False, f"{target} {'is powered off' if now is None else 'did not reboot'}")
        return Effect(True, f"{', '.join(injection.targets)}: rebooted")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """It ended when the power came back; starting the programs is part of the recovery."""
        return End(Ending.COMPLETED, "", await booted_ns(cluster.lab.hosts[injection.targets[0]]))

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """See to it that all hosts are on and all that belongs on them runs."""
        await power_back(cluster, injection.targets)


class RollingRestart(HostRestart):
    """One host at a time, the primary last, the next once the cluster is whole again."""

    name = "rolling_restart"
    about = "reboot hosts one at a time, the primary last"
    params = (
        _OFF,
        Param(
            "whole_s", 60.0, "s", "how long to wait for the cluster to become healthy before the next reboot"
        ),
    )
    on = "all"

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Restart one after another. Raises ClusterError when the cluster does not become whole in between."""
        primary = await cluster.primary() if isinstance(cluster, HasPrimary) else None
        order = sorted(injection.targets, key=lambda target: target == primary)
        for place, target in enumerate(order):
            if place:
                await wait_until_ready(cluster, number(injection.params, "whole_s"))
            await self._cycle(cluster, injection, (target,))


FAULTS: Final[tuple[Fault, ...]] = (HostRestart(), RollingRestart())

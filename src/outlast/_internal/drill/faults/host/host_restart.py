"""Faults that power-cycle hosts, either all at once or one at a time."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults.base import (
    Effect,
    End,
    Fault,
    Injection,
    Mechanism,
    Param,
    number,
    of_target,
)
from outlast._internal.drill.faults.host.host_state import booted, power_back, switch_off
from outlast._internal.drill.faults.probes import booted_ns
from outlast._internal.lab.interfaces.base import Cluster, HasPrimary
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.results.history.history import Ending

_OFF = Param("off_s", 1.0, "s", "how long each host stays powered off")


class HostRestart(Fault):
    """Power-cycles all targets at once. The fault took effect if each host has a new init process."""

    name = "host_restart"
    about = "power-cycle a host and start its services again"
    mechanism = Mechanism.POWER
    params: tuple[Param, ...] = (_OFF,)
    lasts = False

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Check that every parameter is a non-negative number. All of them are durations."""
        for param in self.params:
            number(params, param.name)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Record each host's boot time."""
        ticks: dict[str, JSON] = {target: await booted(cluster.lab.hosts[target]) for target in targets}
        return Injection(self.name, targets, params, {"booted": ticks})

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Power the hosts off, wait for ``off_s``, and power them on again."""
        await self._cycle(cluster, injection, injection.targets)

    async def _cycle(self, cluster: Cluster, injection: Injection, targets: tuple[str, ...]) -> None:
        await switch_off(cluster, targets)
        await asyncio.sleep(number(injection.params, "off_s"))
        await power_back(cluster, targets)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that each host is on and that its boot time has changed."""
        for target in injection.targets:
            now = await booted(cluster.lab.hosts[target])
            if now is None or now == of_target(injection, "booted", target):
                return Effect(False, f"{target} {'is powered off' if now is None else 'did not reboot'}")
        return Effect(True, f"{', '.join(injection.targets)}: rebooted")

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Report that the fault ended when the host booted.

        Starting its services counts as part of the recovery.
        """
        return End(Ending.COMPLETED, "", await booted_ns(cluster.lab.hosts[injection.targets[0]]))

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Make sure that all the hosts are on and that their services are running."""
        await power_back(cluster, injection.targets)


class RollingRestart(HostRestart):
    """Power-cycles one host at a time, the primary last, and waits for the cluster to be healthy in between."""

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
        """Restart the hosts in turn. Raises ClusterError if the cluster does not become healthy in between."""
        primary = await cluster.primary() if isinstance(cluster, HasPrimary) else None
        order = sorted(injection.targets, key=lambda target: target == primary)
        for place, target in enumerate(order):
            if place:
                await wait_until_ready(cluster, number(injection.params, "whole_s"))
            await self._cycle(cluster, injection, (target,))


FAULTS: Final[tuple[Fault, ...]] = (HostRestart(), RollingRestart())

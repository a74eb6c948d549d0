"""Limits a host's processes to a fraction of the time, to simulate a starved virtual machine or a slow DCS member.

In each short period, the processes are stopped for part of the time and run for the rest, much as with the
kernel's CPU bandwidth control (CFS quota). This method needs no privileges and no control group. The throttling
ends when the host stops.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Param, number
from outlast._internal.drill.faults.process.agent_fault import AgentFault
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts

SAMPLES: Final = 25
SAMPLE_S: Final = 0.037
"""The interval between samples of the process states, in seconds.

The value divides no likely throttling period evenly, so samples fall in all phases of the cycle.
"""


class CpuStarve(AgentFault):
    """Repeatedly suspends and resumes a host's processes.

    The fault took effect if sampling finds the processes stopped for at least half of the intended time.
    """

    def __init__(self, name: str, about: str, on: str, share_percent: float, *, dcs: bool) -> None:
        self.name = name
        self.about = about
        self.on = on
        self._dcs = dcs
        self.scope = Scope.DCS if dcs else Scope.MEMBERS
        self.params = (
            Param(
                "share_percent",
                share_percent,
                "%",
                "percentage of time that the host's processes are allowed to run",
            ),
            Param("period_ms", 200.0, "ms", "length of one suspend and resume cycle"),
        )

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault is unavailable if it targets DCS members and the cluster has none, or else None."""
        return (
            f"this {cluster.spec.system} cluster has no DCS" if self._dcs and not cluster.spec.dcs else None
        )

    def words(self, params: Mapping[str, JSON]) -> list[str]:
        """Return the ``throttle`` command, with the share of time to run and the period in seconds."""
        share = number(params, "share_percent") / 100
        if share >= 1:
            raise ConfigError("share_percent must be below 100")
        return ["throttle", str(share), str(number(params, "period_ms", 10) / 1000)]

    def command(self, cluster: Cluster, params: Mapping[str, JSON]) -> list[str]:
        """Return the ``throttle`` command followed by the names of the processes to slow down. No names means all."""
        return [*self.words(params), *self._names(cluster)]

    def _names(self, cluster: Cluster) -> Sequence[str]:
        if self._dcs and isinstance(cluster, HasSealedHosts):
            return cluster.command_names(cluster.dcs_program())
        return ()

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Reject invalid parameters, by trying to build the agent's command."""
        self.words(params)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Choose a random name for the helper process that will throttle each target host."""
        return Injection(self.name, targets, params, {"agent": f"fault:slow{rng.getrandbits(16):04x}"})

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Sample the process states, to estimate the fraction of time for which the processes are stopped."""
        wanted = 1 - number(injection.params, "share_percent") / 100
        evidence, names = [], self._names(cluster)
        for target in injection.targets:
            stopped = seen = 0
            for _sample in range(SAMPLES):
                processes = [
                    process
                    for process in await cluster.lab.hosts[target].processes()
                    if process.pid != 1 and process.state != "Z" and not process.name.startswith("fault:")
                    if not names or process.name in names
                ]
                stopped += sum(process.state in "Tt" for process in processes)
                seen += len(processes)
                await asyncio.sleep(SAMPLE_S)
            measured = stopped / seen if seen else 0.0
            evidence.append(f"{target}: processes are suspended {measured:.0%} of the time")
            if measured < wanted / 2:
                return Effect(False, evidence[-1])
        return Effect(True, "; ".join(evidence))


FAULTS: Final[tuple[Fault, ...]] = (
    CpuStarve("cpu_starve", "limit a host's processes to a fraction of CPU time", "primary", 10.0, dcs=False),
    CpuStarve("dcs_slow", "slow down a DCS member by suspending it repeatedly", "dcs-leader", 20.0, dcs=True),
)

"""Faults that kill or pause members of the DCS, the store that holds the leader key.

The target determines how many members are affected: ``dcs-leader``, ``dcs-member``, ``dcs-majority`` or
``dcs-all``.
"""

from __future__ import annotations

import random
import signal
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import HostError
from outlast._internal.drill.faults.base import Effect, Fault, Injection, Param
from outlast._internal.drill.faults.process.process_signal import SERVER, ProcessSignal, find, process_name
from outlast._internal.drill.faults.scope import Scope
from outlast._internal.lab.interfaces.base import Cluster, HasConsensus


class DcsSignal(ProcessSignal):
    """A fault that sends a signal to DCS members. Its verification also reports whether the DCS still has a leader."""

    params: tuple[Param, ...] = ()
    scope = Scope.DCS

    def __init__(self, name: str, about: str, number: signal.Signals, on: str) -> None:
        super().__init__(name, about, number)
        self.on = on
        self.lasts = True  # a killed member is not restarted until the fault is healed

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault cannot be injected, or None if it can. The cluster must have a DCS."""
        if not cluster.spec.dcs or not isinstance(cluster, HasConsensus):
            return f"this {cluster.spec.system} cluster has no DCS"
        return super().unavailable_reason(cluster)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Find the members' server processes. Raises HostError if a target is not a DCS member."""
        strangers = set(targets) - {member.name for member in cluster.spec.dcs}
        if strangers:
            raise HostError(f"{', '.join(sorted(strangers))} is not a member of the DCS")
        return await super().prepare(
            cluster, targets, {"process": process_name(cluster, targets[0], SERVER)}, rng
        )

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        """Check that the members are down or paused and, if they are a majority, that the DCS has no leader."""
        members = await super().effective(cluster, injection)
        if not members.bit or not isinstance(cluster, HasConsensus):
            return members
        if self.number is signal.SIGKILL:
            process = str(injection.params["process"])
            for target in injection.targets:
                if await find(cluster, target, process):
                    return Effect(False, f"{target}: {process} is running again")
        leader = await cluster.dcs_leader()
        lost = len(injection.targets)
        if lost > len(cluster.spec.dcs) // 2 and leader is not None:
            return Effect(False, f"{members.words}, but {leader} is still the DCS leader")
        return Effect(
            True, f"{members.words}; {f'{leader} is the DCS leader' if leader else 'the DCS has no leader'}"
        )


FAULTS: Final[tuple[Fault, ...]] = (
    DcsSignal("dcs_kill", "kill DCS members with SIGKILL and keep them down", signal.SIGKILL, "dcs-leader"),
    DcsSignal(
        "dcs_pause",
        "suspend DCS members with SIGSTOP, leaving their connections open",
        signal.SIGSTOP,
        "dcs-majority",
    ),
)

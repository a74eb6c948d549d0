"""The safety checks that run before a fault is injected into an attached cluster.

The user must have allowed the fault, and any effect on services shared with other clusters. The cluster must keep
its quorum, the targets must really be its nodes, and a standby must be able to take over with the logical slots.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.base.config.target_lists import split_targets
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, HostError, UnavailableError
from outlast._internal.drill.faults.base import Effect, End, Fault, Injection
from outlast._internal.lab.interfaces.base import Cluster, ClusterView
from outlast._internal.places.attached.candidates import NoCandidateError, find_candidates, has_known_error
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.emptied_directories import refuse_erasing
from outlast._internal.places.attached.failover_obstacles import observe_once
from outlast._internal.places.attached.faults.hooks import ContainerPowerOff, HookFault, is_container_switch
from outlast._internal.places.attached.faults.network import RemotePartition
from outlast._internal.places.attached.faults.processes import RemoteSignal
from outlast._internal.places.attached.faults.services import CleanReboot, UnitStop
from outlast._internal.places.attached.faults.steps import SteppedFault
from outlast._internal.places.attached.machines import BOOT_S
from outlast._internal.places.attached.refusals import (
    possible_hosts,
    program_of,
    quorum_loss,
    shared_refusal,
    takes_dcs_member,
)
from outlast._internal.places.attached.slot_loss import refuse_harmful_fault
from outlast._internal.places.attached.units import HostUnits
from outlast._internal.results.history.history import Ending

_STANDBY_TARGETS: Final = frozenset({"one-standby", "sync-standby"})


class GuardedFault(Fault):
    """Wraps a fault in the safety checks of one attached cluster."""

    def __init__(self, kind: Fault, cluster: Cluster) -> None:
        assert isinstance(cluster, AttachedServers)
        self.name, self.about, self.mechanism = kind.name, kind.about, kind.mechanism
        self.params, self.on, self.lasts = kind.params, kind.on, kind.lasts
        self.scope, self._kind = kind.scope, kind
        self._cluster = cluster
        own = None if kind.name in cluster.attached.hooks else cluster.own_fault(kind)
        self._inner = own or _made_there(kind, cluster)
        self._breaks = own is not None or isinstance(self._inner, SteppedFault)
        self.probe_s = 0.5 if isinstance(self._inner, RemoteSignal) else 2.0
        self.heal_wait_s = BOOT_S if isinstance(self._inner, SteppedFault) else 0.0
        if own is not None:
            self.probe_s = own.probe_s

    def unavailable_reason(self, cluster: Cluster) -> str | None:
        """Return why the fault is not offered, not allowed or not possible on this cluster, or None."""
        attached = self._cluster.attached
        if self.name not in ("switchover", *attached.offered_faults, *attached.hooks):
            offered = ", ".join(sorted(attached.offered_faults))
            return f"on attached clusters this fault requires a hook; the faults available without a hook are {offered}"
        if refusal := attached.refusal(self.name if self.name == "switchover" else f"faults={self.name}"):
            return f"this fault has not been allowed ({refusal.hint})"
        denied = None if self.name in attached.hooks else self._cluster.denied(self.name)
        return denied or self._inner.unavailable_reason(cluster)

    def check_params(self, params: Mapping[str, JSON]) -> None:
        """Accept the same parameters as the fault does in a lab."""
        self._kind.check_params(params)

    def check_hosts(self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON]) -> None:
        self._inner.check_hosts(cluster, targets, params)
        attached = self._cluster.attached
        for target in set(targets).intersection(attached.host_names):
            if refusal := shared_refusal(attached, target, program_of(attached, self.name, params)):
                hint = f"to allow it, run outlast attach {attached.name} --allow {refusal.grant}"
                raise ConfigError(f"cannot inject the fault {self.name}: {refusal.reason}", hint=hint)

    async def set_up(self, cluster: Cluster, on: str, params: Mapping[str, JSON]) -> None:
        """Set up the fault, unless it is unavailable.

        If the fault may need a failover, the machines are inspected now, because doing so later would delay the fault.
        """
        if self.unavailable_reason(cluster) is not None:
            return
        await self.check_lifelines(on, params)
        await self._refuse_erasing()
        await refuse_harmful_fault(
            self._cluster, self.name, split_targets(on), params, await self._cluster.primary()
        )
        if self.name == "switchover" or (self._breaks and not _STANDBY_TARGETS.issuperset(split_targets(on))):
            await observe_once(self._cluster)
            await self._refuse_early(on, params)
        await self._inner.set_up(cluster, on, params)

    async def check_lifelines(self, on: str, params: Mapping[str, JSON]) -> None:
        """Raise UnavailableError if the fault would cut the storage or the SSH of a host that ``on`` can select.

        Roles move during a run, so this checks every such host before the first fault.
        """
        if not isinstance(self._inner, SteppedFault) or self.unavailable_reason(self._cluster):
            return
        for target in split_targets(on):
            for host in possible_hosts(self._cluster.attached, target)[0]:
                with contextlib.suppress(
                    HostError, ConfigError
                ):  # ``prepare`` reports these for the real target
                    await self._inner.check_lifelines(host, params)

    async def _refuse_erasing(self) -> None:
        if self._breaks or self.name == "switchover":
            await refuse_erasing(self._cluster)

    async def _refuse_early(self, on: str, params: Mapping[str, JSON]) -> None:
        """Refuse the fault before the workload starts, if it is already clear that no standby could take over.

        This is checked only if the fault targets the primary, and a machine or the manager shows an error that
        waiting will not cure.
        """
        view = await self._cluster.view()
        if params.get("to") == view.primary:
            return  # this is a later step, which switches back to the current primary
        if view.primary and on in ("primary", view.primary) and await has_known_error(self._cluster):
            await self._require_candidate(Injection(self.name, (view.primary,), params), view)

    async def prepare(
        self, cluster: Cluster, targets: tuple[str, ...], params: Mapping[str, JSON], rng: random.Random
    ) -> Injection:
        """Run the safety checks and plan the injection. Raises UnavailableError if a check fails."""
        if reason := self.unavailable_reason(cluster):
            raise UnavailableError(f"cannot inject the fault {self.name}: {reason}")
        self.check_hosts(cluster, targets, params)
        await self._refuse_erasing()
        view = await cluster.view()
        await refuse_harmful_fault(self._cluster, self.name, targets, params, view.primary)
        if view.missing and not self._cluster.machines.broken:
            view = await cluster.view()  # Patroni may have restarted a standby to copy a slot
        needs_failover = self.name == "switchover" or (self._breaks and view.primary in targets)
        if needs_failover and await observe_once(self._cluster):
            view = await cluster.view()
        # The tour cuts off the primary's WAL in stages, and then takes the primary down. The standbys were proved
        # before the first cut, and have missed only markers since.
        is_later_stage = self._cluster.is_load_paused and set(targets) <= set(self._cluster.machines.broken)
        unhealthy = [node.name for node in view.nodes if not node.healthy]
        if is_later_stage:
            unhealthy = [name for name in unhealthy if view.node(name).state == "unreachable"]
        if self._breaks:
            self._hold_quorum(targets, unhealthy)
        await self._verify(targets)
        if self._breaks and takes_dcs_member(self._cluster.attached, self.name, params):
            self._hold_dcs_quorum(targets, await self._stopped_dcs_members(targets))
        if self.name in self._cluster.attached.hooks:
            await self._cluster.make_way(targets)
        injection = await self._inner.prepare(cluster, targets, params, rng)
        if self._breaks and injection.targets != targets:  # the fault also hits co-located nodes
            self._hold_quorum(injection.targets, unhealthy)
            await self._verify(injection.targets)
            await refuse_harmful_fault(self._cluster, self.name, injection.targets, params, view.primary)
        if not is_later_stage:
            await self._require_candidate(injection, view)
        return injection

    async def act(self, cluster: Cluster, injection: Injection) -> None:
        """Record the targets as down, check the quorum again, and inject the fault."""
        if self._breaks:
            self._cluster.machines.broken += injection.targets
            self._hold_quorum(injection.targets, ())  # another fault may have been prepared at the same time
            if takes_dcs_member(self._cluster.attached, self.name, injection.params):
                self._cluster.machines.without_dcs += injection.targets
                self._hold_dcs_quorum(injection.targets, ())
        await self._inner.act(cluster, injection)

    async def effective(self, cluster: Cluster, injection: Injection) -> Effect:
        return await self._inner.effective(cluster, injection)

    async def ended(self, cluster: Cluster, injection: Injection) -> End | None:
        """Return how the fault has ended, or None if it is still active.

        A fault may end because it stopped working (``LEAKED``) or because the cluster recovered (``RECOVERED``).
        A hook, which is the user's own command for a fault, cannot tell the two apart. This method assumes a recovery,
        unless the fault is meant to last until it is healed.
        """
        end = await self._inner.ended(cluster, injection)
        end = self.end_found_by_healing(injection) or end
        is_recovery = end is not None and end.ending is Ending.LEAKED and not self.lasts
        return End(Ending.RECOVERED, end.evidence) if end is not None and is_recovery else end

    def end_found_by_healing(self, injection: Injection) -> End | None:
        return self._inner.reboot(injection) if isinstance(self._inner, SteppedFault) else None

    async def heal(self, cluster: Cluster, injection: Injection) -> None:
        """Heal the fault, and stop counting its targets as down."""
        await self._inner.heal(cluster, injection)
        machines = self._cluster.machines
        takes_member = takes_dcs_member(self._cluster.attached, self.name, injection.params)
        if not self._breaks:
            return
        for target in injection.targets:
            if target in machines.broken:
                machines.broken.remove(target)
            if takes_member and target in machines.without_dcs:
                machines.without_dcs.remove(target)

    async def _require_candidate(self, injection: Injection, view: ClusterView) -> None:
        """Raise UnavailableError unless a standby could take over as the primary.

        ``limits.nodes`` caps the number of nodes that are down. A standby that could not take over may count as down.
        """
        if not self._cluster.needs_candidate:
            return
        targets = set(injection.targets)
        if targets and view.primary not in targets and targets <= set(self._cluster.machines.broken):
            return  # these nodes already count as down
        if self._breaks and view.primary in targets and view.paused:
            raise NoCandidateError(
                f"cannot inject the fault {self.name}: automatic failover is paused, so no standby would take over",
                hint="resume automatic failover in the cluster's manager first",
            )
        # A fault on every node needs no surviving standby. It runs only if limits.nodes allows it.
        needs_survivor = (
            self._breaks and view.primary in targets and any(node.name not in targets for node in view.nodes)
        )
        found = await find_candidates(
            self._cluster,
            view,
            promotes=needs_survivor or self.name == "switchover",
            loses_host=self._breaks and not self.name.startswith(("process_", "service_")),
        )
        held_back = targets.union(split_targets(str(injection.params.get("peers", "all"))))
        if self._cluster.is_load_paused and any(node.name not in held_back for node in view.nodes):
            targets = held_back  # the successor that the tour has chosen must be able to take over
        named = injection.params.get("to") if self.name == "switchover" else None
        if reason := found.refusal(None if named is None else str(named), targets if needs_survivor else ()):
            raise NoCandidateError(f"cannot inject the fault {self.name}: {reason}", hint=found.hint)
        if self._breaks:
            try:
                self._hold_quorum(injection.targets, list(found.failed))
            except UnavailableError as error:
                reasons = (f"{name} {why}" for name, why in found.failed.items())
                raise NoCandidateError("; ".join((error.message, *reasons))) from None

    async def _verify(self, targets: Sequence[str]) -> None:
        """Verify that the targets really belong to the attached cluster.

        If the fault acts on their machines, verify those too.

        Targets that already have an active fault are skipped. They were verified before that fault was injected.
        """
        machines = self._cluster.machines
        uses_machines = (
            isinstance(self._inner, SteppedFault) and self.name not in self._cluster.attached.hooks
        )
        nodes = [node.name for node in self._cluster.attached.nodes]
        await self._cluster.verify(
            [node for node in nodes if node in targets and node not in machines.broken],
            through=[machines] if uses_machines else [],
        )
        if uses_machines:
            await machines.verify(set(targets) - {*nodes, *machines.broken})

    async def _stopped_dcs_members(self, targets: Sequence[str]) -> list[str]:
        """Return the other DCS members that are not running, or [] if no target is a DCS member."""
        attached, machines = self._cluster.attached, self._cluster.machines
        if set(targets).isdisjoint(attached.dcs_hosts):
            return []
        others = [name for name in attached.dcs_hosts if name not in (*targets, *machines.without_dcs)]
        stopped = await asyncio.gather(*map(HostUnits(attached, machines).lacks_dcs, others))
        return [name for name, is_stopped in zip(others, stopped, strict=True) if is_stopped]

    def _hold_dcs_quorum(self, targets: Sequence[str], stopped: Sequence[str]) -> None:
        attached = self._cluster.attached
        down = {*targets, *stopped, *self._cluster.machines.without_dcs}.intersection(attached.dcs_hosts)
        if down.intersection(targets) and (reason := quorum_loss(attached, len(down))):
            raise UnavailableError(
                f"cannot inject the fault {self.name}: {reason} ({', '.join(sorted(down))})"
            )

    def _hold_quorum(self, targets: Sequence[str], unhealthy: Sequence[str]) -> None:
        nodes = {node.name for node in self._cluster.attached.nodes}
        out = sorted(nodes.intersection((*targets, *unhealthy, *self._cluster.machines.broken)))
        if len(out) > (most := self._cluster.attached.limits.nodes):
            raise UnavailableError(
                f"{', '.join(out)} would be down at the same time, but limits.nodes is {most}",
                hint="if you accept the risk of losing quorum, raise limits.nodes in the cluster file and attach it "
                "again",
            )


def _made_there(kind: Fault, cluster: AttachedServers) -> Fault:
    """Return the implementation of a fault for this cluster. A fault that needs no machine access is unchanged."""
    if kind.name in cluster.attached.hooks:
        return HookFault(kind.name, cluster)
    if is_container_switch(kind.name, cluster.attached):
        return ContainerPowerOff(kind.name, cluster)
    if kind.name.startswith("net_"):
        return RemotePartition(kind.name, cluster)
    if kind.name == "service_stop":
        return UnitStop(kind.name, cluster)
    if kind.name == "host_shutdown":
        return CleanReboot(kind.name, cluster)
    if kind.name.startswith(("host_", "process_")):
        return RemoteSignal(kind.name, cluster)
    return kind

"""Repeats a program's failures on each host that sets the program up differently.

The list's own failures hit the host that has a role in a new lab. A repeat first gives that role to another host.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.drill import ENTRY_HOST, DrillSpec, TimelineEntry
from outlast._internal.base.config.fields import generated_name
from outlast._internal.base.wording import joined
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.host_differences import HostComparison
from outlast._internal.deployment.services import STORES
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.places.as_written.production.client_path import (
    entry_addresses,
    first_holders,
    services_on_path,
)
from outlast._internal.places.as_written.reading.reader import stack_of, unpatched_stack
from outlast._internal.postgres.failures.standard import BRIEF_S, START_S, FailureCatalog
from outlast._internal.results.history.assessment import UntestedItem

_FAILURES: Final = {
    "patroni": ("primary-partition", "manager-kill", "manager-hang", *(f"{store}-stop" for store in STORES)),
    "postgres": ("primary-partition", "postgres-kill"),
    "pg_autoctl": ("primary-partition", "manager-kill", "postgres-kill"),
    "repmgrd": ("primary-partition", "standby-link-cut"),
    "haproxy": ("haproxy-kill", "client-without-timeouts"),
}
"""The failures that one host's set-up of a program decides, and that the tour lacks. The default is PROGRAM-kill."""
_LABELS_SHOWN: Final = 3


class RepeatedFailures:
    """Builds the repeats of the ``listed`` failures.

    The hosts are compared without the patch under test, so a fix that makes them alike faces the same repeats.

    Attributes:
        failures: The repeats, named like ``manager-hang-on-db3``.
        untested: The repeats for which the host cannot be given its role.
    """

    def __init__(self, catalog: FailureCatalog, listed: Sequence[FailureMode]) -> None:
        self._catalog, self._spec = catalog, catalog.spec
        stack = stack_of(self._spec)
        self._deployment = Deployment.of(stack)
        self._comparison = HostComparison(Deployment.of(unpatched_stack(self._spec)))
        self._targets = {service.program: service.target for service in services_on_path(self._spec, stack)}
        self._entry, _ = entry_addresses(self._spec)[0]
        self._peers = [peer for peer in self._deployment.vrrp_peers if self._entry in peer.addresses]
        self.failures: list[FailureMode] = []
        self.untested: list[UntestedItem] = []
        for failure in listed:
            self._add_repeats(failure)
            if failure.drill.name == "client-without-timeouts":
                self._add_surviving_proxy(failure)

    def _add_surviving_proxy(self, failure: FailureMode) -> None:
        """Repeat a loss of the primary under another node, if it takes the clients' proxy along.

        The sessions end when the address moves, which hides whether a running proxy would close them.
        """
        primary = self._spec.primary().name
        holders = first_holders(self._spec, self._deployment.stack, self._entry)
        if self._peers and primary in holders:
            node, name = self._catalog.candidates()[0], failure.drill.name
            title = f"{failure.drill.title} (with {node} as the primary)"
            drill = replace(
                self._as_primary(failure, node).drill,
                name=generated_name(f"{name}-under-{node}"),
                title=title,
            )
            self.failures.append(replace(failure, drill=drill, repeats=name, replaces=""))

    def _add_repeats(self, failure: FailureMode) -> None:
        name = failure.drill.name
        programs = [
            program
            for program in dict(self._comparison.parts)
            if name in _FAILURES.get(program, [f"{program}-kill"]) and self._deployment.running(program)
        ]
        if not programs or failure.unavoidable:
            return
        role = self._role(failure, programs[0])
        for host, labels in self._differing_hosts(programs, role):
            shown = labels if len(labels) <= _LABELS_SHOWN else [*labels[:_LABELS_SHOWN], "more"]
            title = f"{failure.drill.title} (for {host}, which differs in {joined(shown)})"
            if moved := self._moved(failure, role, host):
                drill = replace(moved.drill, name=generated_name(f"{name}-on-{host}"), title=title)
                self.failures.append(replace(moved, drill=drill, repeats=name, host=host, replaces=""))
            else:
                self.untested.append(UntestedItem(title, f"no planned step gives {host} that role"))

    def _role(self, failure: FailureMode, program: str) -> str:
        """Return the drill target that stands for the host whose ``program`` a failure tests."""
        role = self._targets.get(program, str(failure.drill.timeline[0].on))
        follows_primary = "vip-manager" in self._targets or any(peer.follows_primary for peer in self._peers)
        return "primary" if role == ENTRY_HOST and follows_primary else role

    def _first_in(self, role: str) -> str:
        """Return the host that has a role in a new lab, or "" if chance decides that."""
        if role == ENTRY_HOST:
            first, *others = first_holders(self._spec, self._deployment.stack, self._entry)
            return "" if others else first
        return {"primary": self._spec.primary().name, "sync-standby": ""}.get(role, role)

    def _differing_hosts(self, programs: Sequence[str], role: str) -> Iterator[tuple[str, list[str]]]:
        """Yield one host of each kind that the list does not test in ``role``, with what sets it apart."""

        def differences(host: str, other: str) -> list[str]:
            return [label for program in programs for label in self._comparison.between(program, host, other)]

        tested = self._first_in(role)
        kinds = [tested] if tested else []
        hosts = [service.host.name for service in self._deployment.running(*programs)]
        if role == "primary" or "repmgrd" in programs:
            hosts = [
                host for host in (*self._catalog.candidates(), self._spec.primary().name) if host in hosts
            ]
        for host in hosts:
            if all(differences(host, kind) for kind in kinds):
                kinds.append(host)
        for host in kinds:
            others = [other for other in kinds if other != host]
            if others and host != tested:
                yield host, differences(host, others[0])

    def _moved(self, failure: FailureMode, role: str, host: str) -> FailureMode | None:
        if role == "primary":
            return self._as_primary(failure, host)
        if role == ENTRY_HOST:
            return self._as_holder(failure, host)
        fault = failure.drill.timeline[0]
        if fault.on != role or host == self._spec.primary().name:
            return None
        return replace(failure, drill=replace(failure.drill, timeline=(replace(fault, on=host),)))

    def _as_primary(self, failure: FailureMode, host: str) -> FailureMode:
        """Return the failure once ``host`` is the primary. Where no switchover moves the clients, a failover does."""
        drill, step = failure.drill, self._catalog.tour_step()
        if changes := drill.checks.get("leader_changes"):
            drill = replace(drill, checks={**drill.checks, "leader_changes": changes + 1})
        if drill.timeline[0].heal == "never":  # the step holds it until the clients write again or give up
            drill = replace(drill, timeline=(replace(drill.timeline[0], heal="end"),))
        move_s = self._catalog.failover_s if step.move == "loss" else step.settle_s
        duration_s = drill.duration_s + move_s + BRIEF_S
        tour = replace(step, kind="fault", primary=host)
        return replace(failure, drill=replace(drill, tour=tour, duration_s=duration_s))

    def _as_holder(self, failure: FailureMode, host: str) -> FailureMode | None:
        """Return the failure while keepalived is stopped on the hosts that would take the address before ``host``."""
        peers = {peer.keepalived.host_name: peer for peer in self._peers}
        own = peers.pop(host, None)
        if own is None:
            return None
        rivals = [name for name, peer in peers.items() if peer.priority >= own.priority or not own.preempts]
        if len(rivals) == len(peers) and self._needs_spare(failure, host):
            return None
        stops = [
            TimelineEntry(
                at_s=START_S, fault="service_stop", on=name, heal="end", params={"process": "keepalived"}
            )
            for name in rivals
        ]
        drill = _after(stops, failure.drill)
        return replace(failure, drill=replace(drill, sequential=False, worst_timing=False))

    def _needs_spare(self, failure: FailureMode, host: str) -> bool:
        """Return whether the cluster is designed to survive a failure only by moving the address off ``host``."""
        program = failure.drill.timeline[0].params.get("process")
        if program is None:
            return host == self._spec.primary().name
        return all(
            service.unit.get("Restart", "no") == "no" for service in self._deployment.running(str(program))
        )


def _after(steps: Sequence[TimelineEntry], drill: DrillSpec) -> DrillSpec:
    """Return a drill that begins with ``steps``."""
    later = [replace(entry, at_s=entry.at_s + BRIEF_S) for entry in drill.timeline]
    return replace(drill, timeline=(*steps, *later), duration_s=drill.duration_s + BRIEF_S)

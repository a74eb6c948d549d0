"""Builds the drills that break proxies and other services on the write path, and the rolling reboot drill."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.drill import ENTRY_HOST
from outlast._internal.deployment.formats.units import BY_HAND, listed_units
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.services import STORES, HostService, running
from outlast._internal.deployment.stack.facts import is_dcs_part_of_nodes, uses_raft
from outlast._internal.lab.interfaces.assessment import FailureMode
from outlast._internal.places.as_written.guest.firmware import REBOOT_S
from outlast._internal.places.as_written.production.client_path import (
    PROXIES,
    PathService,
    entry_addresses,
    first_holders,
    services_on_path,
)
from outlast._internal.places.as_written.production.entry import virtual_addresses
from outlast._internal.places.as_written.running.service_faults import DRAIN_S
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.postgres.failures.standard import START_S, FailureCatalog, step
from outlast._internal.results.history.assessment import UntestedItem

_AWAY_S: Final = 4
"""How many seconds a service or a host stays down in a drill that need not wait for a database failover.

At the default advert_int of 1 s, this lets keepalived move a virtual IP, which takes three missed advertisements.
"""
_AFTER_S: Final = 3
_TAKEOVER_ADVERTS: Final = 4
_PLACES: Final = {"primary": "the primary's host", ENTRY_HOST: "the host that clients connect to"}


def postgres_starts_at_boot(stack: Stack) -> bool:
    """Return whether every PostgreSQL that has its own unit starts at boot, without an operator."""
    return not any(
        {"postgresql", service.unit.name}.intersection(listed_units(service.host.text(BY_HAND)))
        for service in running(stack, "postgres")
    )


class ServiceFailures:
    """Builds the failure drills for the proxies and other services on a cluster's hosts.

    A failover during one of these drills is not an error.

    Args:
        catalog: The catalog that builds the drills.
        stack: The hosts and their files.
        demotion_s: The seconds after which a primary that cannot reach the DCS has demoted itself.
    """

    def __init__(self, catalog: FailureCatalog, stack: Stack, demotion_s: float) -> None:
        self._catalog, self._spec, self._stack = catalog, catalog.spec, stack
        self._demotion_s = demotion_s
        self._services = services_on_path(catalog.spec, stack)

    def of_services(self) -> Iterator[FailureMode]:
        """Yield a kill and a clean stop of each service."""
        for service in self._services:
            subject = f"{service.title} on {_PLACES.get(service.target, service.target)}"
            yield self._of_service(service, "process_kill", "kill", f"{subject} is killed")
            yield self._of_service(
                service, "service_stop", "stop", f"{subject} is stopped, and started again"
            )

    def _of_service(self, service: PathService, fault: str, verb: str, title: str) -> FailureMode:
        is_store = service.program in STORES
        away_s = self._demotion_s + _AWAY_S if is_store else _AWAY_S
        if (service.program, fault) == ("keepalived", "process_kill"):
            # A killed keepalived leaves its virtual IP in place, so clients notice nothing until another host announces
            # the address. Keep keepalived down until that takeover has happened.
            away_s += _TAKEOVER_ADVERTS * self._catalog.circumstances.advert_s
        # Clients can still be interrupted after the fault ends, so keep the drill running. A pooler may take DRAIN_S to
        # stop, and a restarted keepalived may take its virtual IP back.
        after_s = facts_of(self._spec)["failback_s"] if service.target == ENTRY_HOST else 0
        return self._catalog.failure(
            f"{service.program}-{verb}",
            title,
            [step(fault, service.target, away_s, process=service.program)],
            START_S + away_s + max(after_s, DRAIN_S) + _AFTER_S,
            {},
            pinned=is_store,
            worst_timing=is_store,
        )

    def lone_proxy_loss(self, host: str) -> FailureMode | None:
        """Return a drill that powers off `host` if it runs the only instance of a proxy, or else None.

        `host` must be a host without a database.

        An outage is certain. The drill sets a short downtime limit, so that it shows the outage without keeping the
        host off for the user's entire RTO.
        """
        proxies = [service for service in self._services if service.is_lone_proxy and host in service.hosts]
        if not proxies:
            return None
        names = " and ".join(proxy.title for proxy in proxies)
        failure = self._catalog.failure(
            f"{host}-power-off",
            f"{host} loses power, with the only {names}",
            [step("host_power_off", host, _AWAY_S)],
            START_S + _AWAY_S + _AFTER_S,
            {"outage_s": _AWAY_S},
        )
        return replace(failure, unavoidable=f"no other host runs {names}")

    def host_losses(self, listed: Sequence[FailureMode]) -> Iterator[FailureMode]:
        """If writes pass through a proxy, yield a power failure of each host on their way that `listed` omits."""
        if not any(service.program in PROXIES for service in self._services):
            return
        lost = self._lost_alone(listed)
        entry, _ = entry_addresses(self._spec)[0]
        carriers = first_holders(self._spec, self._stack, entry)
        if len(virtual_addresses(self._stack).get(entry, ())) > 1:
            if not lost.issuperset(carriers):
                yield self._host_loss(ENTRY_HOST, "The host with the clients' virtual address loses power")
            carriers = []
        for service in self._services:
            if service.address not in ("", entry):
                carriers += first_holders(self._spec, self._stack, service.address)
            elif service.program in PROXIES and service.target not in _PLACES:
                carriers += service.hosts
        for host in dict.fromkeys(carriers):
            if host not in lost:
                yield self._host_loss(host, f"{host} loses power while the writes pass through it")

    def _lost_alone(self, failures: Sequence[FailureMode]) -> set[str]:
        """Return the hosts whose power failure is already tested by a single-step drill in `failures`."""
        names = {"primary": self._spec.primary().name}
        if len(self._catalog.standbys) == 1:
            names["sync-standby"] = self._catalog.standbys[0].name
        steps = [failure.drill.timeline[0] for failure in failures if len(failure.drill.timeline) == 1]
        targets = [str(entry.on) for entry in steps if entry.fault == "host_power_off"]
        return {names.get(target, target) for target in targets}

    def _host_loss(self, target: str, title: str) -> FailureMode:
        """Return a drill that powers off a host.

        The host stays off for longer than a failover takes, because it may run the primary too.
        """
        away_s = self._catalog.failover_s + _AFTER_S
        failure = self._catalog.failure(
            f"{target}-power-off",
            title,
            [step("host_power_off", target, away_s)],
            START_S + away_s + facts_of(self._spec)["failback_s"] + _AFTER_S,
            {},
        )
        return replace(failure, needs_manual_recovery=self._catalog.blocked_commits())

    def rolling_reboot(self) -> Iterator[FailureMode]:
        """Yield a reboot of the hosts in turn, the primary's last. Nodes are included only if all rejoin unaided."""
        nodes = [node.name for node in self._spec.nodes]
        others = [host.name for host in self._stack.hosts if host.name not in nodes]
        away_s: dict[str, float] = dict.fromkeys(others, _AWAY_S)
        if not self._runbook_reason():
            primary = self._spec.primary().name
            away_s |= dict.fromkeys(sorted(nodes, key=lambda name: name == primary), REBOOT_S)
        if away_s:
            which = "host without a database" if self._runbook_reason() else "host"
            steps = [step("host_shutdown", host, seconds) for host, seconds in away_s.items()]
            yield self._catalog.in_turn("rolling-reboot", f"Each {which} is rebooted in turn", steps)

    def _runbook_reason(self) -> str:
        """Return why a rebooted node rejoins only with an operator's help, or ""."""
        if facts_of(self._spec)["manager"] == "pgpool":
            return "Pgpool-II detaches a node that goes away"
        return "" if postgres_starts_at_boot(self._stack) else "PostgreSQL does not start at boot"

    def untested(self) -> Iterator[UntestedItem]:
        """Yield the untested cases: reboots, and the programs that no test kills."""
        if reason := self._runbook_reason():
            advice = f"{reason}; put the reboots and your runbook's commands in a drill"
            yield UntestedItem("A rolling reboot of the database hosts", advice)
        if daemons := running(self._stack, "repmgrd"):
            yield UntestedItem(
                "repmgrd is killed",
                f"writes go on, but its node takes no part in a failover until it runs again; {_restarts(daemons)}",
            )
        no_service = "it has no service of its own, so it is lost only together with its node"
        if facts_of(self._spec).get("has_pooler_beside_patroni"):
            yield UntestedItem("The PgBouncer beside Patroni is killed", no_service)
        if is_dcs_part_of_nodes(self._stack) and not uses_raft(self._stack):
            yield UntestedItem("The DCS member beside Patroni is killed", no_service)


def _restarts(services: Sequence[HostService]) -> str:
    """Describe the ``Restart=`` setting on each host, and whether it comes from the user's unit or a default one."""
    hosts: dict[str, list[str]] = {}
    for service in services:
        is_stated = any(service.host.files[path].origin for path in service.unit.paths)
        owner = "your unit" if is_stated else "the default unit"
        setting = f"{owner} has Restart={service.unit.get('Restart', 'no')}"
        hosts.setdefault(setting, []).append(service.host.name)
    return "; ".join(f"{setting} on {', '.join(names)}" for setting, names in hosts.items())

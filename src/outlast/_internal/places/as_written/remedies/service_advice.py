"""Advice and remedies for an outage that a proxy or another service caused.

No setting of the cluster manager can fix such an outage.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.drill import DrillSpec
from outlast._internal.deployment.formats.units import BY_HAND, listed_units
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.services import STORES, running, services_of
from outlast._internal.lab.interfaces.assessment import ObservedSymptom, Remedy
from outlast._internal.places.as_written.production.client_path import PathService, services_on_path
from outlast._internal.places.as_written.remedies.unit_fixes import (
    COMPOSE_SERVICE,
    RESTART_POLICY,
    RUNTIME_DIRECTORY,
    is_container,
    restart_remedy,
    slow_to_restart,
)
from outlast._internal.results.history.assessment import FindingKind

_HOST_LOSSES: Final = ("host_power_off", "host_frozen", "net_partition")
_SHUTDOWNS: Final = ("host_shutdown", "stop_all_start_all", "service_stop")
_UNAVAILABLE: Final = (FindingKind.SLOW_RECOVERY, FindingKind.NO_FAILOVER, FindingKind.NO_REJOIN)


@dataclass(frozen=True, slots=True)
class ServiceAdvice:
    """The remedies to try for a finding, and the advice to show if no remedy proves to work."""

    text: str
    remedies: tuple[Remedy, ...] = ()


def service_advice(spec: ClusterSpec, stack: Stack, symptom: ObservedSymptom) -> ServiceAdvice | None:
    """Return the advice for a finding that a service has caused, or None if no such advice applies."""
    if symptom.kind not in _UNAVAILABLE:
        return None
    if symptom.kind is FindingKind.NO_REJOIN and (advice := _for_tied_patroni(stack, symptom.drill)):
        return advice
    if "exited-without-dcs" in symptom.causes and (advice := _for_exited_patroni(stack)):
        return advice
    if advice := _for_stale_pid_file(stack, symptom):
        return advice
    if "follows-without-rewind" in symptom.causes and (advice := _for_unclean_stop(stack, symptom.drill)):
        return advice
    is_reboot = any(entry.fault == "host_shutdown" for entry in symptom.drill.timeline)
    if is_reboot or "not-started-at-boot" in symptom.causes:
        return for_disabled_units(stack)
    for service in services_on_path(spec, stack):
        if _kills(symptom.drill, service) and (advice := _for_kill(stack, service)):
            return advice
        is_lost = "entry-point-lost" in symptom.causes or _takes_away(spec, symptom.drill, service.hosts[0])
        if service.is_lone_proxy and is_lost and symptom.kind is FindingKind.SLOW_RECOVERY:
            return _for_lone_proxy(spec, service)
    return None


def _kills(drill: DrillSpec, service: PathService) -> bool:
    return any(
        entry.fault == "process_kill" and entry.params.get("process") == service.program
        for entry in drill.timeline
    )


def _takes_away(spec: ClusterSpec, drill: DrillSpec, host: str) -> bool:
    """Return whether a drill powers off, freezes or isolates `host`.

    A fault on the target ``primary`` is taken to hit the initial primary. This is not assumed if the drill has an
    action, such as a switchover, because the primary may have moved.
    """
    is_primary = host == spec.primary().name and not any(entry.action for entry in drill.timeline)
    targets = (host, "primary") if is_primary else (host,)
    return any(
        entry.fault in _HOST_LOSSES and entry.on in targets and not entry.params for entry in drill.timeline
    )


def _for_kill(stack: Stack, service: PathService) -> ServiceAdvice | None:
    if not (units := slow_to_restart(stack, service.program)):
        return None
    for_container = f"Set restart: {RESTART_POLICY} for the container of {service.title}."
    if any(map(is_container, units)):
        return ServiceAdvice(for_container)
    if units[0].unit.get(COMPOSE_SERVICE):
        return ServiceAdvice(for_container, (restart_remedy(units, service.title),))
    text = f"Set Restart=on-failure, with a short RestartSec, in {units[0].unit.name}.service."
    if service.program not in STORES and not service.is_lone_proxy:
        text += f" Or have the health check in front of {service.title} notice that it is down."
    return ServiceAdvice(text, (restart_remedy(units, service.title),))


def _for_lone_proxy(spec: ClusterSpec, proxy: PathService) -> ServiceAdvice:
    (host,) = proxy.hosts
    text = (
        f"Run {proxy.title} on a second host besides {host}. Put a virtual address in front of both, or list both "
        "in the clients' connection strings."
    )
    if any(node.name == host for node in spec.nodes):
        text += " Until then, move it to a host without a database, so that a failover can help."
    return ServiceAdvice(text)


def _for_tied_patroni(stack: Stack, drill: DrillSpec) -> ServiceAdvice | None:
    """Return advice if Patroni's unit depends on a DCS unit that the drill stopped, or else None.

    When a required unit is stopped, systemd also stops the units that require it. It does not start those units
    again when the required unit returns.
    """
    stopped = {entry.params.get("process") for entry in drill.timeline}
    stores = {
        service.unit.name for program in STORES if program in stopped for service in running(stack, program)
    }
    for patroni in running(stack, "patroni"):
        for key in ("Requires", "BindsTo", "PartOf"):
            if tied := sorted(stores.intersection(patroni.unit.related(key))):
                return ServiceAdvice(
                    f"systemd stops Patroni whenever it stops {tied[0]}.service, and may not start it again. Replace "
                    f"{key}= in {patroni.unit.name}.service with Wants= and After=."
                )
    return None


def _for_exited_patroni(stack: Stack) -> ServiceAdvice | None:
    units = [unit for unit in slow_to_restart(stack, "patroni") if not is_container(unit)]
    if not units:
        return None
    text = "Have Patroni started again whenever it fails, because it exits if it starts while etcd has no quorum."
    return ServiceAdvice(text, (restart_remedy(units, "Patroni"),))


def _for_stale_pid_file(stack: Stack, symptom: ObservedSymptom) -> ServiceAdvice | None:
    """Return advice if pg_autoctl's PID file has kept a container down."""
    keeps_file = any(
        service.unit.get(COMPOSE_SERVICE)
        and "XDG_RUNTIME_DIR" not in service.unit.environment(service.host.text)
        for service in running(stack, "pg_autoctl")
    )
    if not keeps_file or "stale-pid-file" not in symptom.causes:
        return None
    text = "Set XDG_RUNTIME_DIR=/dev/shm in each container, so that pg_autoctl's PID file cannot outlive a crash."
    cost = "Commands such as pg_autoctl reload need XDG_RUNTIME_DIR too; docker exec passes it on."
    return ServiceAdvice(text, (Remedy({RUNTIME_DIRECTORY: "/dev/shm"}, cost),))


def _for_unclean_stop(stack: Stack, drill: DrillSpec) -> ServiceAdvice | None:
    """Return advice if systemd has stopped pg_autoctl by signalling all of PostgreSQL's processes too."""
    units = [
        service.unit for service in running(stack, "pg_autoctl") if not service.unit.get(COMPOSE_SERVICE)
    ]
    signals_all = any(unit.get("KillMode", "control-group") == "control-group" for unit in units)
    if not signals_all or not any(entry.fault in _SHUTDOWNS for entry in drill.timeline):
        return None
    text = (
        f"Set KillMode=mixed in {units[0].name}.service. Otherwise systemd ends the WAL senders before they have "
        "sent the last checkpoint, so even a planned shutdown needs a rewind."
    )
    cost = "A primary's shutdown waits for its standbys. One that has crashed can still miss its rewind."
    return ServiceAdvice(text, (Remedy({"unit.pg_autoctl.KillMode": "mixed"}, cost),))


def for_disabled_units(stack: Stack) -> ServiceAdvice | None:
    commands = [
        f"systemctl enable {service.unit.name} on {host.name}"
        for host in stack.hosts
        for service in services_of(host)
        if service.program not in ("", "postgres") and service.unit.name in listed_units(host.text(BY_HAND))
    ]
    return ServiceAdvice(f"Have the services start at boot: {'; '.join(commands)}.") if commands else None

"""Decides which services of a user's host a lab starts initially, and which it starts again after a reboot."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from outlast._internal.deployment.facts.model import UnitFact
from outlast._internal.deployment.facts.services import LiveHost, LiveService
from outlast._internal.deployment.formats.units import command_line
from outlast._internal.deployment.services import SERVER_OWNERS

_DEFAULT_UNITS: Final = {"pgpool": "pgpool2", "pg_autoctl": "pgautofailover"}
_OWN_POSTGRES: Final = "postgresql-by-hand"


@dataclass(slots=True)
class Startup:
    """The systemd units of a collected host, grouped by how they start.

    Attributes:
        enabled: The names of the units that start at boot.
        stopped: The names of the enabled units that were not running.
        by_hand: The names of the units that were running without being enabled. Some of them may start at boot
            anyway, because an enabled unit depends on them.
        units: Generated unit files, by path, for a running PostgreSQL server that has no unit.
    """

    enabled: list[str] = field(default_factory=list)
    stopped: list[str] = field(default_factory=list)
    by_hand: list[str] = field(default_factory=list)
    units: dict[str, str] = field(default_factory=dict)


def startup_of(host: LiveHost) -> Startup:
    """Return how a host's services start.

    A unit is left out if a systemd condition or the program's own configuration keeps it from running.
    """
    facts, startup = host.facts, Startup()
    running = {unit.name for unit in facts.units if unit.state == "running"}
    for service in filter(lambda process: _lacks_unit(host, process), host.services):
        if unit := _usual_unit(host, service):
            running.add(unit.name)
        else:
            startup.by_hand.append(_supplied_unit(service, startup))
    for unit in facts.units:
        # An exited unit can still count as started: Debian's postgresql.service exits after starting the clusters.
        is_done = unit.state == "exited" and (not unit.program or facts.runs(unit.program))
        if unit.name in running or is_done:
            (startup.enabled if unit.is_enabled else startup.by_hand).append(unit.name)
        elif unit.is_enabled and unit.state in ("stopped", "failed"):
            startup.enabled.append(unit.name)
            startup.stopped.append(unit.name)
    return startup


def _lacks_unit(host: LiveHost, service: LiveService) -> bool:
    """Return whether a program was started outside its unit, as with ``pg_ctl start`` or ``repmgrd -d``."""
    program = service.fact.program
    if program == "postgres" and host.facts.runs(*SERVER_OWNERS):
        return False
    if program == "postgres" and any(
        unit.program in SERVER_OWNERS and unit.is_enabled and unit.state in ("stopped", "failed")
        for unit in host.facts.units
    ):
        # The manager started this server and then died. In a lab, only the manager can create the data directory,
        # so a separate unit could not start the server.
        return False
    return not any(unit.program == program and unit.state == "running" for unit in host.facts.units)


def _usual_unit(host: LiveHost, service: LiveService) -> UnitFact | None:
    def rank(unit: UnitFact) -> tuple[bool, bool]:
        instance = unit.name.partition("@")[2].replace("-", "/", 1)
        return bool(instance) and instance in " ".join(service.argv), unit.is_enabled

    has_instances = any(unit.name.startswith("postgresql@") for unit in host.facts.units)
    units = [
        unit
        for unit in host.facts.units
        if unit.program == service.fact.program and not (has_instances and unit.name == "postgresql")
    ]
    return max(units, key=rank, default=None)


def _supplied_unit(service: LiveService, startup: Startup) -> str:
    program = service.fact.program
    if program != "postgres":
        return _DEFAULT_UNITS.get(program, program)
    command = command_line([service.executable or "postgres", "-D", service.directory, *service.argv[1:]])
    startup.units[f"/etc/systemd/system/{_OWN_POSTGRES}.service"] = (
        f"[Service]\nUser={service.fact.user}\nKillSignal=SIGINT\nKillMode=mixed\nExecStart={command}\n"
    )
    return _OWN_POSTGRES

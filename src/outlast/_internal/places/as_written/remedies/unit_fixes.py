"""Builds the fix for a service that is not restarted after a crash, or is not stopped cleanly.

The fix is a systemd drop-in, which also works for a unit that comes from a package.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.deployment.formats.units import UNIT_DIRECTORIES
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.services import PROGRAMS, HostService, running
from outlast._internal.deployment.stack.patches import relative_name
from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.postgres.editing.diff import new_file_diff
from outlast._internal.results.history.assessment import ConfigChange

RESTART_SECTIONS: Final = ("unit", "services")
"""The prefixes of a restart fix's setting keys, as in ``unit.pgbouncer.Restart`` or ``services.proxy.restart``."""
COMPOSE_SERVICE: Final = "ComposeService"
"""The custom unit directive that holds the Compose service's name, in a unit made from a running container."""
RESTART_POLICY: Final = "unless-stopped"
RUNTIME_DIRECTORY: Final = "services.pg_autoctl.XDG_RUNTIME_DIR"
"""The setting that moves the PID file in every container that runs pg_autoctl."""
_RESTARTS_AFTER_KILL: Final = ("always", "on-failure", "on-abnormal", "on-abort")
_PROMPT_S: Final = 1
_DROP_INS: Final = ("restart.conf", "zz-restart.conf")


def _missing_directives(service: HostService) -> dict[str, object]:
    directives: dict[str, object] = {}
    if service.unit.get("Restart") not in _RESTARTS_AFTER_KILL:
        directives["Restart"] = "on-failure"
    if service.unit.seconds("RestartSec", default=0) > _PROMPT_S:
        directives["RestartSec"] = _PROMPT_S
    return directives


def slow_to_restart(stack: Stack, program: str) -> list[HostService]:
    """Return the instances of a program that are restarted late after a kill, or never."""
    return list(filter(_missing_directives, running(stack, program)))


def is_container(service: HostService) -> bool:
    """Return whether the lab derived a service's unit from a Compose file."""
    return service.host.origin_of(service.unit.paths[0]).endswith((".yml", ".yaml"))


def restart_remedy(services: Sequence[HostService], title: str) -> Remedy:
    """Return the remedy for the services that ``slow_to_restart`` found. `title` is the program's display name."""
    settings = {key: value for service in services for key, value in _settings(service).items()}
    limit = (
        "with a growing delay" if services[0].unit.get(COMPOSE_SERVICE) else "up to its unit's start limit"
    )
    return Remedy(settings, f"If {title} keeps crashing, it is started again {limit}.")


def _settings(service: HostService) -> dict[str, object]:
    if name := service.unit.get(COMPOSE_SERVICE):
        return {f"services.{name}.restart": RESTART_POLICY}
    return {f"unit.{service.program}.{key}": value for key, value in _missing_directives(service).items()}


def _directives_in(settings: Mapping[str, object], service: HostService) -> dict[str, object]:
    """Return the directives that a fix adds to a service's unit."""
    directives = _missing_directives(service) if _settings(service).keys() & settings.keys() else {}
    if mode := settings.get(f"unit.{service.program}.KillMode"):
        directives["KillMode"] = mode
    if service.program == "pg_autoctl" and RUNTIME_DIRECTORY in settings:
        directives["Environment"] = f"XDG_RUNTIME_DIR={settings[RUNTIME_DIRECTORY]}"
    return directives


def drop_in_changes(stack: Stack, settings: Mapping[str, object]) -> list[ConfigChange]:
    """Return the systemd drop-ins to create for a fix's `settings`. Raises UnavailableError."""
    changes: dict[Path, ConfigChange] = {}
    for program in sorted(PROGRAMS):
        services = [own for own in running(stack, program) if _directives_in(settings, own)]
        for service in services:
            # Files that are not arranged by host get one drop-in for all hosts.
            served = [service] if stack.is_by_host else services
            directives = {
                key: value for own in served for key, value in _directives_in(settings, own).items()
            }
            text = "[Service]\n" + "".join(f"{key}={value}\n" for key, value in directives.items())
            name = f"{service.unit.name}.service.d/{_drop_in_name(services)}"
            file = _drop_in_directory(stack, service) / name
            if os.path.lexists(file):
                raise UnavailableError(f"the fix would replace {relative_name(str(file))}")
            step = (
                f"(untested) Copy {relative_name(str(file))} to {UNIT_DIRECTORIES[0]}/{name} on each host that runs "
                f"{program}, and run systemctl daemon-reload there. The service need not be restarted."
            )
            changes[file] = ConfigChange(relative_name(str(file)), new_file_diff(str(file), text), (step,))
    return list(changes.values())


def _drop_in_name(services: Sequence[HostService]) -> str:
    """Return a name for the new drop-in that sorts after the names of the existing drop-ins.

    systemd reads drop-ins in the order of their names, and the last value of a directive wins.
    """
    taken = [PurePosixPath(path).name for service in services for path in service.unit.paths[1:]]
    for name in _DROP_INS:
        if name > max(taken, default=""):
            return name
    raise UnavailableError(f"the drop-in {max(taken)} would override the fix")


def _drop_in_directory(stack: Stack, service: HostService) -> Path:
    """Return the directory, among the user's files, in which to create a service's drop-in.

    If the files are arranged by host, this is the host's copy of /etc/systemd/system. Otherwise it is the deepest
    directory that contains all of the files.
    """
    if not stack.is_by_host:
        origins = [file.origin for host in stack.hosts for file in host.files.values() if file.origin]
        return Path(os.path.commonpath([Path(origin).resolve().parent for origin in origins]))
    for path, file in service.host.files.items():
        if file.origin.endswith(path):
            return Path(file.origin.removesuffix(path) + UNIT_DIRECTORIES[0]).absolute()
    raise UnavailableError(f"the directory of {service.host.name} is not known")

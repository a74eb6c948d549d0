"""Generates the steps that install a systemd drop-in on the user's hosts."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping
from pathlib import PurePosixPath

from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.services import HostService, services_of
from outlast._internal.deployment.stack.patches import created_files, patched
from outlast._internal.places.as_written.steps.shell import host_steps


def drop_in_steps(after: Stack, diffs: Mapping[str, str]) -> list[str]:
    """Return the steps that install the systemd drop-ins that `diffs` create.

    `after` holds the user's hosts and their files, with the diffs already applied.
    """
    created = created_files(patched(diffs))
    commands: dict[str, dict[str, list[str]]] = {}
    for host in after.hosts:
        for service in services_of(host):
            for path in service.unit.paths:
                if (origin := host.origin_of(path)) and os.path.realpath(origin) in created:
                    commands.setdefault(service.program, {})[host.name] = _command(service, path)
    steps = []
    for program, by_host in commands.items():
        steps += host_steps(f"Add a drop-in to the unit of {program}. It keeps running meanwhile.", by_host)
    return steps


def _command(service: HostService, path: str) -> list[str]:
    """Return the shell lines that write a drop-in if it is missing, and then check that systemd has read it."""
    file, unit = shlex.quote(path), shlex.quote(service.unit.name)
    keys = filter(service.unit.get, ("Restart", "KillMode"))
    return [
        "umask 022",
        f"mkdir -p {shlex.quote(str(PurePosixPath(path).parent))}",
        f"[ -e {file} ] || cat > {file} <<'END'",
        *service.host.text(path).splitlines(),
        "END",
        "systemctl daemon-reload",
        *(f"systemctl show -p {key} {unit} | grep -qx {key}={service.unit.get(key)}" for key in keys),
    ]

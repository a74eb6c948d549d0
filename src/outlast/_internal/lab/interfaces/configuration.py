"""Identifies the configuration files of a cluster or service, so that a run can store them."""

from __future__ import annotations

import contextlib
import json
from typing import Final, Protocol, runtime_checkable

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.base import Host, Program

_COMMAND: Final = ".command.json"


@runtime_checkable
class KeepsConfigFiles(Protocol):
    """A cluster or service that keeps configuration files on its hosts."""

    config_file_patterns: tuple[str, ...]
    """Glob patterns, relative to a host's directory. They must not match password files or private keys."""


def patterns_of(owner: object) -> tuple[str, ...]:
    """Return glob patterns that match the configuration files of a cluster or service on a host."""
    own = owner.config_file_patterns if isinstance(owner, KeepsConfigFiles) else ()
    return (*own, f"*{_COMMAND}")


async def spawn_recorded(host: Host, program: Program) -> None:
    """Start a program, and save its arguments and environment on its host so that they count as configuration."""
    command = {"argv": list(program.argv), "environment": dict(program.env or {})}
    with contextlib.suppress(HostError, OSError):  # a fault may have filled the disk
        await host.put(program.name + _COMMAND, json.dumps(command).encode())
    await host.spawn(program)

"""Identifies the configuration files of a cluster or service, so that a run can store them."""

from __future__ import annotations

import contextlib
import json
from typing import Final

from outlast.errors import HostError
from outlast.hosts.base import Host, Program

_COMMAND: Final = ".command.json"


def patterns_of(owner: object) -> tuple[str, ...]:
    """Return the glob patterns of a cluster's or a service's configuration, relative to a host's directory.

    The owner lists them in ``_config_files``. They must not match password files or private keys.
    """
    return (*getattr(owner, "_config_files", ()), f"*{_COMMAND}")


async def spawn_recorded(host: Host, program: Program) -> None:
    """Start a program whose arguments or environment are its configuration, and record both on its host."""
    command = {"argv": list(program.argv), "environment": dict(program.env or {})}
    with contextlib.suppress(HostError, OSError):  # a fault may have filled the disk
        await host.put(program.name + _COMMAND, json.dumps(command).encode())
    await host.spawn(program)

"""Removes a lab, whatever state it is in, and checks that nothing is left behind.

This is separate from ``lifecycle.py``, so that removing a lab does not require importing the cluster code.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.lab.clusters.lookup import lab_folder, labs
from outlast._internal.lab.hosts import runtimes
from outlast._internal.lab.hosts.docker.endpoint import selection_kept
from outlast._internal.lab.hosts.residue import find_residue, take_census
from outlast._internal.lab.hosts.state import SCRATCH_PROJECT, STARTED_PROJECT, labs_folder, state_folder

GONE_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class Removal:
    """The result of removing a lab.

    Attributes:
        lab: The name of the lab.
        removed: A description of each thing that was removed, such as a host or a port.
        residue: A description of each thing that was left behind. It should be empty.
    """

    lab: str
    removed: tuple[str, ...]
    residue: tuple[str, ...]


async def take_down(name: str) -> Removal:
    """Remove a lab, whatever state it is in, and check for leftovers. Raises HostError if it cannot be stopped."""
    folder = lab_folder(name)
    if not folder.exists():
        there = ", ".join(labs()) or "none"
        raise ConfigError(f"lab {name} does not exist", hint=f"running labs: {there}")
    census = take_census(folder)
    try:
        lab = runtimes.open_lab(folder)
    except HostError:
        lab = runtimes.remains(folder)  # the lab has not stored its state yet, or does not respond
    removed = [
        *([f"{len(census.processes)} processes"] if census.processes else []),
        *([f"{len(census.namespaces)} namespaces"] if census.namespaces else []),
        *(f"host {host}" for host in lab.hosts),
        *(f"port {port.port} ({port.name})" for port in lab.published.values()),
        f"directory {folder}",
    ]
    left: list[str] = []
    if (folder / STARTED_PROJECT).exists():
        from outlast._internal.lab.hosts.docker.compose import undo_start

        of_project, left = await undo_start(folder)
        removed = [*of_project, f"directory {folder}"]
    if (folder / SCRATCH_PROJECT).exists():
        from outlast._internal.lab.hosts.docker.scratch import remove

        removed = [*await remove(folder), f"directory {folder}"]
    await lab.destroy()
    left += await lab.leftovers()
    residue = find_residue(census)
    deadline = scaled_deadline_ns(GONE_TIMEOUT_S)
    # Poll, because the kernel frees a namespace only some time after its last process exits.
    while residue and now_ns() < deadline:
        await asyncio.sleep(0.01)
        residue = find_residue(census)
    return Removal(name, tuple(removed), (*residue, *left))


async def sweep() -> list[Removal]:
    """Remove the temporary labs that have stopped and left their directory behind.

    That happens when the process that created a lab dies.

    This does nothing if another process is already removing such labs.
    """
    swept: list[Removal] = []
    with (state_folder() / "sweep.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            return swept
        for name in labs():
            folder = labs_folder() / name
            with contextlib.suppress(HostError), selection_kept():
                lab = runtimes.open_lab(folder)
                if lab.is_orphan:
                    swept.append(await take_down(name))
    return swept

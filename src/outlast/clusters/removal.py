"""The end of a lab: taken down whatever state it is in, with a look for what it left.

Apart from lifecycle.py, because who removes a lab need not know what a cluster is.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
from dataclasses import dataclass
from typing import Final

from outlast.clock import now_ns
from outlast.clusters.lookup import lab_folder, labs
from outlast.errors import ConfigError, HostError
from outlast.hosts import runtimes
from outlast.hosts.docker.endpoint import selection_kept
from outlast.hosts.residue import find_residue, take_census
from outlast.hosts.state import STARTED_PROJECT, labs_folder, state_folder
from outlast.pace import scaled_deadline_ns

GONE_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class Removal:
    """A lab that was taken down. removed: what it was made of; residue: what is left, [] as it should be."""

    lab: str
    removed: tuple[str, ...]
    residue: tuple[str, ...]


async def take_down(name: str) -> Removal:
    """Remove a lab, whatever state it is in, and look for what it left. Raises HostError when it won't end."""
    folder = lab_folder(name)
    if not folder.exists():
        there = ", ".join(labs()) or "none"
        raise ConfigError(f"lab {name} does not exist", hint=f"running labs: {there}")
    census = take_census(folder)
    try:
        lab = runtimes.open_lab(folder)
    except HostError:
        lab = runtimes.remains(
            folder
        )  # made so recently that nothing was written down yet, or it does not answer
    removed = [
        *([f"{len(census.processes)} processes"] if census.processes else []),
        *([f"{len(census.namespaces)} namespaces"] if census.namespaces else []),
        *(f"host {host}" for host in lab.hosts),
        *(f"port {port.port} ({port.name})" for port in lab.published.values()),
        f"directory {folder}",
    ]
    left: list[str] = []
    if (folder / STARTED_PROJECT).exists():
        from outlast.hosts.docker.compose import undo_start

        of_project, left = await undo_start(folder)
        removed = [*of_project, f"directory {folder}"]
    await lab.destroy()
    left += await lab.leftovers()
    residue = find_residue(census)
    deadline = scaled_deadline_ns(GONE_TIMEOUT_S)
    while residue and now_ns() < deadline:  # the kernel takes namespaces apart after their last process
        await asyncio.sleep(0.01)
        residue = find_residue(census)
    return Removal(name, tuple(removed), (*residue, *left))


async def sweep() -> list[Removal]:
    """Remove labs that were tied to a tool which has died: their init is gone, their folder is not.

    Where another process sweeps at this moment nothing is done.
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

"""A lab's Docker network. Labs of one state folder that name the same network share it, as the balancers of one file
do; the last of them removes it."""

from __future__ import annotations

import contextlib
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from outlast.errors import HostError, UnavailableError
from outlast.hosts.agent.lab import saved_lab
from outlast.hosts.docker.container import FOLDER_LABEL, labels
from outlast.hosts.docker.daemon import MissingError, ask


async def join(lab_folder: Path, name: str, subnet: IPv4Network) -> str:
    """Make the network unless another lab has, and return its highest free address.

    Raises UnavailableError when its name or subnet is somebody else's.
    """

    def make(daemon: Any) -> None:
        from docker.types import IPAMConfig, IPAMPool

        ipam = IPAMConfig(pool_configs=[IPAMPool(subnet=str(subnet), gateway=str(subnet[1]))])
        daemon.create_network(
            name, driver="bridge", ipam=ipam, check_duplicate=True, labels=labels(lab_folder)
        )

    there = await _inspect(name)
    if there is None:
        await ask(f"network {name} {subnet}", make)
    elif not _is_ours(there, lab_folder) or there["IPAM"]["Config"][0]["Subnet"] != str(subnet):
        raise UnavailableError(
            f"Docker network {name} already exists and does not belong to this lab",
            hint="choose another name with --set network=NAME; docker network ls lists the names in use",
        )
    taken = {one["IPv4Address"].partition("/")[0] for one in there["Containers"].values()} if there else set()
    return next(str(subnet[-at]) for at in range(2, len(taken) + 3) if str(subnet[-at]) not in taken)


async def is_left(lab_folder: Path, name: str) -> bool:
    """Whether the network exists, is ours, and is needed by no other lab."""
    for other in lab_folder.parent.iterdir():
        with contextlib.suppress(HostError):
            if other != lab_folder and saved_lab(other).get("made_from", {}).get("network") == name:
                return False
    there = await _inspect(name)
    return there is not None and _is_ours(there, lab_folder)


async def leave(lab_folder: Path, name: str) -> None:
    """Remove the network if this was its last lab. Raises HostError while somebody else's container is on it."""
    if await is_left(lab_folder, name):
        with contextlib.suppress(MissingError):
            await ask(f"network {name}", lambda daemon: daemon.remove_network(name))


async def _inspect(name: str) -> Any:
    try:
        there = await ask(f"network {name}", lambda daemon: daemon.inspect_network(name))
    except MissingError:
        return None
    return there if there["Name"] == name else None  # the daemon also takes a name for the start of an id


def _is_ours(network: Any, lab_folder: Path) -> bool:
    return Path((network["Labels"] or {}).get(FOLDER_LABEL, "")).parent == lab_folder.parent

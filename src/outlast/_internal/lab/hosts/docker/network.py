"""Manages a lab's Docker network.

Labs in the same state directory share a network if they use the same network name. For example, the clusters
behind one Pgpool-II balancer share a network. The last lab to leave removes the network.
"""

from __future__ import annotations

import contextlib
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.lab.hosts.agent.lab import saved_lab
from outlast._internal.lab.hosts.docker.container import FOLDER_LABEL, labels
from outlast._internal.lab.hosts.docker.daemon import MissingError, ask


def gateway(subnet: IPv4Network) -> str:
    """Return this machine's address in a lab's network."""
    return str(subnet[1])


async def join(lab_folder: Path, name: str, subnet: IPv4Network) -> str:
    """Create the network unless another lab has already created it, and return its highest free address.

    Raises UnavailableError if the name or the subnet is used by a network that this lab cannot share.
    """

    def make(daemon: Any) -> None:
        from docker.types import IPAMConfig, IPAMPool

        ipam = IPAMConfig(pool_configs=[IPAMPool(subnet=str(subnet), gateway=gateway(subnet))])
        daemon.create_network(
            name, driver="bridge", ipam=ipam, check_duplicate=True, labels=labels(lab_folder)
        )

    there = await _inspect(name)
    if there is None:
        await ask(f"network {name} {subnet}", make)
    elif not _has_same_state_directory(there, lab_folder) or there["IPAM"]["Config"][0]["Subnet"] != str(
        subnet
    ):
        raise UnavailableError(
            f"Docker network {name} already exists and does not belong to this lab",
            hint="choose another name with --set network=NAME; docker network ls lists the names in use",
        )
    taken = (
        {container["IPv4Address"].partition("/")[0] for container in there["Containers"].values()}
        if there
        else set()
    )
    return next(str(subnet[-at]) for at in range(2, len(taken) + 3) if str(subnet[-at]) not in taken)


async def is_left(lab_folder: Path, name: str) -> bool:
    """Return whether the network can be removed.

    That is so if it exists, was created by a lab in the same state directory, and is used by no other lab.
    """
    for other in lab_folder.parent.iterdir():
        with contextlib.suppress(HostError):
            if other != lab_folder and saved_lab(other).get("made_from", {}).get("network") == name:
                return False
    there = await _inspect(name)
    return there is not None and _has_same_state_directory(there, lab_folder)


async def leave(lab_folder: Path, name: str) -> None:
    """Remove the network if no other lab uses it. Raises HostError if another container is still attached."""
    if await is_left(lab_folder, name):
        with contextlib.suppress(MissingError):
            await ask(f"network {name}", lambda daemon: daemon.remove_network(name))


async def _inspect(name: str) -> Any:
    try:
        there = await ask(f"network {name}", lambda daemon: daemon.inspect_network(name))
    except MissingError:
        return None
    return there if there["Name"] == name else None  # the daemon also matches id prefixes


def _has_same_state_directory(network: Any, lab_folder: Path) -> bool:
    return Path((network["Labels"] or {}).get(FOLDER_LABEL, "")).parent == lab_folder.parent

"""Records and removes a scratch Compose project: a disposable copy of the user's project, named after its lab.

The record is a file in the lab's directory that names the Docker daemon. The record does not list the Docker resources,
because they can be found by the project's label. Every resource with that label belongs to Outlast.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
from collections.abc import Mapping
from operator import methodcaller
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.lab.hosts.docker.compose import PROJECT, resources
from outlast._internal.lab.hosts.docker.daemon import TIMEOUT_S, MissingError, address, ask, choose
from outlast._internal.lab.hosts.docker.image import machine_image, mounts, shared_folders
from outlast._internal.lab.hosts.state import SCRATCH_PROJECT

FILES: Final = "project"
"""The subdirectory of the lab's directory that holds the copies of the user's files. Containers write to it."""
_REMOVAL_TIMEOUT_S: Final = 120.0
_KINDS: Final = {
    "container": {"force": True, "v": True},
    "network": {},
    "volume": {},
    "image": {"force": True},
}
"""The kinds of Docker resource, in order of removal, each with the arguments of its remove call."""
_FOR_IPTABLES: Final = ("/etc/alternatives", "/run/xtables.lock")
_FENCED: Final = "fenced"
"""A file in the lab's directory, which records that the project may have rules in this machine's firewall."""


def record(folder: Path) -> None:
    """Create the lab's directory and record the daemon in it. Call this before creating any Docker resource."""
    folder.mkdir(mode=0o700)
    write_atomic(folder / SCRATCH_PROJECT, json.dumps({"daemon": address()}))


def bridge_prefix(project: str) -> str:
    """Return the prefix for the names of the project's bridges. Linux limits a device name to 15 characters."""
    return f"ol-{project[-8:]}-"


async def fence(folder: Path) -> None:
    """Add firewall rules that reject the containers' connections to or through this machine. Raises HostError.

    Docker lets even an internal network reach this machine's own ports, where a real database may listen.
    """
    (folder / _FENCED).touch()
    steps = (f"(iptables -w -C {rule} || iptables -w -I {rule})" for rule in _rules(folder.name))
    await _change_firewall(folder, " && ".join(steps))


def _rules(project: str) -> list[str]:
    bridges = f"{bridge_prefix(project)}+"
    return [
        f"INPUT -i {bridges} -m conntrack --ctstate NEW -j REJECT",
        f"FORWARD -i {bridges} ! -o {bridges} -j REJECT",
    ]


async def _change_firewall(folder: Path, script: str) -> None:
    argv = ["sh", "-c", f"PATH=$PATH:/usr/sbin:/sbin; {script}"]
    await _run_as_root(folder, argv, network_mode="host", cap_add=["NET_ADMIN"])


async def remove(folder: Path) -> list[str]:
    """Remove the project's Docker resources, images, files and firewall rules. Return a list of what was removed.

    The lab's directory is kept.
    """
    removed = await clear(folder, with_images=True)
    if (folder / _FENCED).exists():
        steps = (f"if iptables -w -C {rule}; then iptables -w -D {rule}; fi" for rule in _rules(folder.name))
        await _change_firewall(folder, " && ".join(steps))
        removed.append("its firewall rules")
    return removed


async def clear(folder: Path, *, with_images: bool = False) -> list[str]:
    """Remove the project's containers, networks, volumes and files, and return the resources' names.

    Raises HostError if something remains. The file that names the project's daemon is kept, so that the removal can
    be repeated.
    """
    choose(json.loads((folder / SCRATCH_PROJECT).read_text())["daemon"])
    removed: dict[str, None] = {}
    deadline = scaled_deadline_ns(_REMOVAL_TIMEOUT_S)
    # The daemon may still be creating resources for a Compose process that was killed, so list them again
    # after each round.
    while found := await _listed(folder.name, with_images=with_images):
        removed |= dict.fromkeys(found)
        problems: list[str] = []
        for kind in _KINDS:
            problems += filter(
                None, await asyncio.gather(*(_remove(name) for name in found if name.startswith(kind)))
            )
        if now_ns() > deadline:
            raise HostError(
                f"cannot remove {(problems or found)[0]}",
                hint=f"try again with outlast down --lab {folder.name}",
            )
        if problems:
            await asyncio.sleep(0.5)
    try:
        if (folder / FILES).exists():
            shutil.rmtree(folder / FILES)
    except PermissionError:
        await _run_as_root(folder, ["rm", "-rf", "--one-file-system", str(folder / FILES)])
    return list(removed)


async def _listed(project: str, *, with_images: bool) -> list[str]:
    found = await asyncio.to_thread(resources, project)
    if with_images:
        images = await ask(
            "listing images", methodcaller("images", filters={"label": f"{PROJECT}={project}"})
        )
        for image in images:
            tags = [tag for tag in image["RepoTags"] or () if tag != "<none>:<none>"]
            own = [tag for tag in tags if tag.startswith(f"{project}:")] if tags else [image["Id"]]
            found += (f"image {name}" for name in own)
    return found


async def _remove(resource: str) -> str:
    """Remove a Docker resource. Return the daemon's error message, or "" if the resource is gone."""
    kind, name = resource.split()
    try:
        await ask(resource, methodcaller(f"remove_{kind}", name, **_KINDS[kind]))
    except HostError as error:
        return "" if isinstance(error, MissingError) else error.message
    return ""


async def set_owners(folder: Path, owners: Mapping[Path, tuple[int, int]]) -> None:
    """Set the user and group of paths in the lab's directory. If permission is denied, do it in a root container."""
    refused: dict[tuple[int, int], list[Path]] = {}
    for path, owner in reversed(list(owners.items())):
        try:
            os.lchown(path, *owner)
        except PermissionError:
            refused.setdefault(owner, []).append(path)
    for (user, group), paths in refused.items():
        listing = folder / FILES / "owned"
        listing.write_bytes(b"\0".join(map(os.fsencode, paths)))
        await _run_as_root(folder, ["xargs", "-0", "-a", str(listing), "chown", "-h", f"{user}:{group}"])


async def _run_as_root(folder: Path, argv: list[str], network_mode: str = "none", **options: object) -> None:
    """Run one of this machine's programs as root, in a container where only the lab's directory is bound writable."""
    visible = {shared: shared for shared in shared_folders() if shared != Path("/etc")}
    visible |= {path: path for path in map(Path, _FOR_IPTABLES) if path.exists()}
    options |= {"mounts": mounts([folder], visible, ()), "network_mode": network_mode}
    config = await ask(argv[0], methodcaller("create_host_config", **options))
    create = methodcaller(
        "create_container",
        await machine_image(),
        entrypoint=argv,
        labels={PROJECT: folder.name},
        host_config=config,
    )
    container = (await ask(argv[0], create))["Id"]
    try:
        await ask(argv[0], methodcaller("start", container))
        if (await ask(argv[0], methodcaller("wait", container, timeout=4 * TIMEOUT_S)))["StatusCode"]:
            log = await ask(argv[0], methodcaller("logs", container, tail=1))
            raise HostError(f"a command for {folder.name} failed: {log.decode(errors='replace').strip()}")
    finally:
        await _remove(f"container {container}")

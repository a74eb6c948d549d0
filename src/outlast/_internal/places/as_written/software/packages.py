"""Unpacks programs into the cache without root privileges.

A lab's sandboxed hosts see each ``programs/NAME/usr`` directory of the cache as an overlay on ``/usr``.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Final

from outlast._internal.base import extras
from outlast._internal.base.errors import UnavailableError
from outlast._internal.deployment.local import output_of
from outlast._internal.lab.hosts.state import cache_folder
from outlast._internal.places.as_written.software.cache import fetch_once
from outlast._internal.postgres.builds.fetch import FETCH_TIMEOUT_S
from outlast._internal.postgres.builds.sources import download

PACKAGES: Final = {
    "arping": ("iputils-arping",),
    "ping": ("iputils-ping",),
    "consul": (),
    "curl": ("curl",),
    "haproxy": ("haproxy",),
    "iproute2": ("iproute2",),
    "keepalived": ("keepalived",),
    "openssh": ("openssh-client", "openssh-server"),
    "pg_auto_failover": ("pg-auto-failover-cli", "^postgresql-[0-9]+-auto-failover$"),
    "pgbackrest": ("pgbackrest",),
    "pgbouncer": ("pgbouncer",),
    "pgpool": ("pgpool2",),
    "postgresql-common": ("postgresql-common", "postgresql-client-common"),
    "psmisc": ("psmisc",),
    "repmgr": ("repmgr",),
    "rsync": ("rsync",),
    "vip-manager": ("vip-manager",),
    "zookeeper": ("zookeeper",),
}
"""Debian's packages for each program. A program with no packages comes from conda-forge."""


def program_folder(name: str) -> Path:
    """Return a program's directory in the cache. The directory exists only once the program is completely unpacked."""
    return cache_folder() / "programs" / name


async def install_program(name: str, progress: Callable[[str], None]) -> bool:
    """Fetch a program unless it is in the cache, and return whether it was fetched. Raises UnavailableError."""

    async def fetch(staging: Path) -> Path:
        progress(f"fetching {name}")
        (staging / "root/usr/bin").mkdir(parents=True)
        await (_from_debian if PACKAGES[name] else _from_conda)(name, staging)
        return staging / "root"

    return await fetch_once(program_folder(name), name, fetch)


async def _from_conda(name: str, staging: Path) -> None:
    extras.require("fetch")
    version = await download("", staging, name)
    shutil.copy(staging / version / "bin" / name, staging / "root/usr/bin")


async def _from_debian(name: str, staging: Path) -> None:
    if not shutil.which("apt-get"):
        raise UnavailableError(
            f"fetching {name} requires apt-get",
            hint="install the program with this machine's package manager",
        )
    simulate = ["apt-get", "--simulate", "--no-install-recommends", "install", *PACKAGES[name]]
    unpacked = staging / "unpacked"
    try:
        lacking = re.findall(r"(?m)^Inst (\S+)", (await output_of(simulate, FETCH_TIMEOUT_S)).decode())
        await output_of(["apt-get", "download", *{*PACKAGES[name], *lacking}], FETCH_TIMEOUT_S, cwd=staging)
        for archive in sorted(staging.glob("*.deb")):
            await output_of(["dpkg-deb", "-x", str(archive), str(unpacked)], FETCH_TIMEOUT_S)
    except UnavailableError as error:
        raise UnavailableError(
            f"cannot fetch {name}: {error.message}",
            hint="check the network, and that the package lists are current (apt-get update)",
        ) from None
    _merge(unpacked, staging / "root/usr")


def _merge(unpacked: Path, usr: Path) -> None:
    """Move the unpacked packages' programs and libraries into the directory `usr`."""
    for top in ("usr", "bin", "sbin", "lib", "lib64"):
        if (unpacked / top).is_symlink():
            continue
        for path in sorted((unpacked / top).rglob("*")):
            target = usr / str(path.relative_to(unpacked)).removeprefix("usr/")
            link = str(path.readlink()) if path.is_symlink() else ""
            if not link and path.is_dir():
                continue
            target.parent.mkdir(parents=True, exist_ok=True)
            if link.startswith("/etc/") and (unpacked / link[1:]).is_file():
                # Copy the file instead of the link, because a lab host has its own /etc, in which the link's target
                # would be missing.
                shutil.copy(unpacked / link[1:], target)
            # Never replace a file with a link. /bin/ip and /usr/bin/ip move to the same path, and one may be a link
            # to the other.
            elif not (link and target.exists()):
                path.replace(target)
    # The package's install script would create this link.
    if java := max(usr.glob("lib/jvm/*/bin/java"), default=None):
        (usr / "bin/java").symlink_to(".." / java.relative_to(usr))

"""Finds out whether Outlast itself runs in a container, and which of its restrictions prevent a lab."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

_MARKERS: Final = ("/.dockerenv", "/run/.containerenv")
_CAP_SETFCAP: Final = 31
_SYSCTLS: Final = (
    "sysctl -w kernel.unprivileged_userns_clone=1 (Debian) or "
    "sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 (Ubuntu); "
    "either setting relaxes a restriction for every user of this machine"
)


def is_in_container() -> bool:
    """Return whether this process runs in a container of Docker, Podman or a similar runtime."""
    return bool(os.environ.get("container")) or any(map(os.path.exists, _MARKERS))  # noqa: SIM112 - systemd's name


def namespaces_hint() -> str:
    """Return what to do when the kernel has refused to create a lab's namespaces or mounts."""
    if not is_in_container():
        return f"run as root, or allow user namespaces with {_SYSCTLS}"
    if options := missing_options(Path("/proc/self")):
        return f"start the container with {' '.join(options)}"
    return f"the container has the right options; on its host, allow user namespaces with {_SYSCTLS}"


def missing_options(process: Path) -> list[str]:
    """Return the options of ``docker run`` that a process lacks, judging by its directory in /proc."""
    status = dict(re.findall(r"(?m)^(\w+):\s*(\S+)", _text(process / "status")))
    mount_points = [line.split()[4] for line in _text(process / "mountinfo").splitlines()]
    options = []
    if status.get("Seccomp", "0") != "0":
        options.append("--security-opt seccomp=unconfined")
    if "(enforce)" in (_text(process / "attr/apparmor/current") or _text(process / "attr/current")):
        options.append("--security-opt apparmor=unconfined")
    # The kernel refuses a new /proc that would reveal what another mount covers.
    if "/proc/sys" in mount_points:
        options.append("--security-opt systempaths=unconfined")
    # Since Linux 5.12, root needs this capability to map itself into a user namespace.
    if status.get("Uid") == "0" and not int(status["CapEff"], 16) & (1 << _CAP_SETFCAP):
        options.append("--cap-add SETFCAP")
    return options


def _text(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except OSError:
        return ""

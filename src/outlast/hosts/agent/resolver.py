"""Runs on a host after each boot: has its programs look names up by the files in its folder, not by the machine's."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast.hosts.agent.syscalls import MS_BIND, mount

HOSTS: Final = "etc/hosts"
RESOLV_CONF: Final = "etc/resolv.conf"


def main() -> None:
    """Mount both files, in this host's namespace alone, from its folder, which is the current one."""
    for name in (HOSTS, RESOLV_CONF):
        target = Path("/", name).resolve()
        if not target.exists():  # a link into /run, as with systemd-resolved; a host has its own /run
            target.parent.mkdir(parents=True, exist_ok=True)
            target.touch()
        if not target.samefile(name):
            mount(name, str(target), None, MS_BIND)

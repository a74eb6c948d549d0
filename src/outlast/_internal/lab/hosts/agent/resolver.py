"""Makes a lab host use its own /etc/hosts and /etc/resolv.conf instead of the machine's, until it reboots."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts.agent.syscalls import MS_BIND, mount

HOSTS: Final = "etc/hosts"
RESOLV_CONF: Final = "etc/resolv.conf"


def main() -> None:
    """Bind-mount the lab host's own files over /etc/hosts and /etc/resolv.conf, in its mount namespace only.

    The current directory must be the host's directory.
    """
    for name in (HOSTS, RESOLV_CONF):
        target = Path("/", name).resolve()
        # With systemd-resolved, /etc/resolv.conf is a symlink into /run. Each host starts with an empty /run,
        # so the file that the symlink points to may not exist yet.
        if not target.exists():
            target.parent.mkdir(parents=True, exist_ok=True)
            target.touch()
        if not target.samefile(name):
            mount(name, str(target), None, MS_BIND)

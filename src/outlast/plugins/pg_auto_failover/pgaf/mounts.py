"""Runs on a host after each boot: gives it the names, the user and the folders that specifications count on."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from outlast.hosts.agent.syscalls import MS_BIND, mount

FILES: Final = "fs"
ROOT: Final = "/run/fs"
"""Where each host sees its own FILES: tablespaces need the same path everywhere, and sockets a short one."""


def main() -> None:
    """Mount, in this host's namespace alone, from its folder, which is the current one.

    Arguments: further paths that the host has of its own, below ROOT.
    """
    for folder in (ROOT, "/run/postgresql"):
        Path(folder).mkdir(exist_ok=True)
    mount(FILES, ROOT, None, MS_BIND)
    for path in ("/etc/hosts", "/etc/passwd", *sys.argv[1:]):
        mount(ROOT + path, path, None, MS_BIND)

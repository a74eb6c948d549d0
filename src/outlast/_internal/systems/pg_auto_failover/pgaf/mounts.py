"""Runs on a host after each boot, and mounts the files and directories that ``.pgaf`` tests expect."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from outlast._internal.lab.hosts.agent.syscalls import MS_BIND, mount

FILES: Final = "fs"
ROOT: Final = "/run/fs"
"""The mount point of each host's ``FILES`` directory.

The mount is needed because tablespaces need the same path on every host, and Unix sockets need a short path.
"""


def main() -> None:
    """Bind-mount the host's files in its mount namespace. The working directory must be the host's directory.

    /etc/hosts, /etc/passwd and each path on the command line are replaced with the host's own copy under ``ROOT``.
    """
    for folder in (ROOT, "/run/postgresql"):
        Path(folder).mkdir(exist_ok=True)
    mount(FILES, ROOT, None, MS_BIND)
    for path in ("/etc/hosts", "/etc/passwd", *sys.argv[1:]):
        mount(ROOT + path, path, None, MS_BIND)

"""Runs on a host after each boot, and mounts the host names, users and directories that specifications expect."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Final

from outlast.hosts.agent.syscalls import MS_BIND, mount

FILES: Final = "fs"
ROOT: Final = "/run/fs"
"""Where each host mounts its ``FILES`` directory.

Tablespaces need the same path on every host, and Unix sockets need a short one.
"""


def main() -> None:
    """Bind-mount the host's files in its own mount namespace. The working directory must be the host's directory.

    The command-line arguments are further paths to replace with the host's own versions under ``ROOT``.
    """
    for folder in (ROOT, "/run/postgresql"):
        Path(folder).mkdir(exist_ok=True)
    mount(FILES, ROOT, None, MS_BIND)
    for path in ("/etc/hosts", "/etc/passwd", *sys.argv[1:]):
        mount(ROOT + path, path, None, MS_BIND)

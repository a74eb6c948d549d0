"""The command that ``child_nodes_disconnect_command: fence`` stands for, in the lab and in printed steps."""

from __future__ import annotations

import posixpath
import shlex


def fence_command(pg_bindir: str, data_directory: str) -> str:
    """Return the command that stops a primary. repmgrd expands ``%`` in it and then passes it to a shell."""
    arguments = [posixpath.join(pg_bindir, "pg_ctl"), "stop", "-m", "immediate", "-D", data_directory]
    return shlex.join(arguments).replace("%", "%%")

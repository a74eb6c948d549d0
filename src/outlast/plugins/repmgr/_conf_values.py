"""The values for repmgr.conf that labs and the editors of the user's files share."""

from __future__ import annotations

import posixpath
import shlex
from typing import Final

from pydantic import JsonValue

from outlast.plugins.postgres import sdk as pg

FENCE_SETTING: Final = "child_nodes_disconnect_command"


def common_settings(change: pg.SettingsChange) -> dict[str, JsonValue]:
    """Return the changed settings that are the same on every node: all but conninfo and the built-in fence."""
    stated = change.named("repmgr").items()
    return {
        name: value
        for name, value in stated
        if name != "conninfo" and (name, value) != (FENCE_SETTING, "fence")
    }


def fence_command(pg_bindir: str, data_directory: str) -> str:
    """Return the command that stops a primary. repmgrd expands ``%`` in it and then passes it to a shell."""
    arguments = [posixpath.join(pg_bindir, "pg_ctl"), "stop", "-m", "immediate", "-D", data_directory]
    return shlex.join(arguments).replace("%", "%%")

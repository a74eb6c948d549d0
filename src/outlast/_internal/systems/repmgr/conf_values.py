"""Helpers that produce repmgr.conf values, both for labs and for edits to the user's files."""

from __future__ import annotations

import math
import posixpath
import shlex
from typing import Final

from pydantic import JsonValue

from outlast.plugins.postgres import sdk as pg

FENCE_SETTING: Final = "child_nodes_disconnect_command"


def common_settings(change: pg.SettingsChange) -> dict[str, JsonValue]:
    """Return the changed settings that have the same value on every node.

    This excludes ``conninfo`` and the built-in ``fence`` command, whose values depend on the node.
    """
    stated = change.named("repmgr").items()
    return {
        name: value
        for name, value in stated
        if name != "conninfo" and (name, value) != (FENCE_SETTING, "fence")
    }


def fence_command(pg_bindir: str, data_directory: str) -> str:
    """Return a shell command that stops a primary. ``%`` is escaped, because repmgrd expands it in the command."""
    arguments = [posixpath.join(pg_bindir, "pg_ctl"), "stop", "-m", "immediate", "-D", data_directory]
    return shlex.join(arguments).replace("%", "%%")


def attempts_for_consensus(monitor_interval_s: int, reconnect_interval_s: int) -> int:
    """Return the lowest ``reconnect_attempts`` that allows a failover with ``primary_visibility_consensus`` on.

    The other nodes report a crashed primary as visible for two more monitoring intervals. An election within that
    time cancels the failover permanently. A standby holds the election when its reconnect attempts run out, so the
    attempts must outlast those two intervals. Source: repmgrd-physical.c, do_election.
    """
    return math.ceil(2 * monitor_interval_s / max(1, reconnect_interval_s)) + 1


def fence_timeouts_s(within_s: float) -> tuple[int, int, int]:
    """Return the disconnect timeout, check interval and wal_sender_timeout that fence a primary within a time.

    Four delays follow each other: wal_sender_timeout, a check, the disconnect timeout and another check.
    """
    quarter_s = max(1, int(within_s / 4))
    return quarter_s, min(5, quarter_s), max(3, quarter_s)

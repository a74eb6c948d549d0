"""Handles the differences between Pgpool-II releases.

Renamed settings must be translated, because Pgpool-II ignores a setting whose name it does not know.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.deployment.model.pgpool import DEAF_RELEASES
from outlast._internal.lab.interfaces.builds import program_of
from outlast._internal.lab.interfaces.programs import self_description
from outlast._internal.systems.pgpool.section import PGPOOL

Release = tuple[int, int, int]

OLDEST: Final[Release] = (4, 3, 0)
"""The oldest supported release; Debian 12 ships 4.3. Outlast uses its setting names internally."""

_RENAMED: Final[Mapping[str, tuple[Release, str]]] = {
    "socket_dir": ((4, 4, 0), "unix_socket_directories"),
    "delegate_IP": ((4, 4, 0), "delegate_ip"),
    "logdir": ((4, 7, 0), "work_dir"),
}
"""Maps an old name to the release that changed it and the new name. Source: src/config/pool_config_variables.c."""


def release_of(spec: ClusterSpec) -> Release:
    """Return the release of a cluster's Pgpool-II, or ``OLDEST`` if it is not installed."""
    try:
        return _release(program_of(spec, "pgpool"), spec.image)
    except UnavailableError:
        return OLDEST


def renamed(settings: Mapping[str, str], release: Release) -> dict[str, str]:
    """Translate the names of settings from the oldest release to ``release``."""
    names = {old: new for old, (since, new) in _RENAMED.items() if release >= since}
    return {names.get(name, name): value for name, value in settings.items()}


def broken_life_check(spec: ClusterSpec) -> str | None:
    """Return why the watchdog of this Pgpool-II release would never detect a lost peer, or None if it works."""
    if PGPOOL.of(spec).get("wd_lifecheck_method", "heartbeat") != "heartbeat":
        return None
    release = ".".join(map(str, release_of(spec)))
    if release not in DEAF_RELEASES:
        return None
    return (
        f"Pgpool-II {release} listens for heartbeats only on the loopback interface, so its "
        "watchdog life check never starts; use 4.6.3 or newer, or add --set pgpool.wd_lifecheck_method=query"
    )


@cache
def _release(path: str, image: str | None) -> Release:
    found = re.search(r"version (\d+)\.(\d+)(?:\.(\d+))?", self_description(path, "--version", image))
    return (int(found[1]), int(found[2]), int(found[3] or 0)) if found else OLDEST

"""Finds the directories without which a service does not start, and says which a package may bring along."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.commands import code_of
from outlast._internal.deployment.formats.unit_sandbox import own_directories
from outlast._internal.deployment.services import HostService

_OF_HAPROXY: Final = re.compile(
    r"(?m)^[ \t]*(?:(?:stats +socket|pidfile) +(?P<file>/[\w./-]+)|chroot +(?P<directory>/[\w./-]+))"
)
"""Matches the settings of HAProxy that fail without their directory, even for root."""
_OF_A_PACKAGE: Final = re.compile(
    r"patroni|etcd|consul|haproxy|pgbouncer|pgpool|repmgr|postgres|pgsql|zookeeper"
)
"""Matches the name of a directory that a package or its user may bring along."""
_OF_RED_HAT: Final = re.compile(r"(/var)?/run/(pgbouncer|pgpool|repmgr)|/var/log/(pgbouncer|repmgr)")


def start_directories(service: HostService) -> Iterator[str]:
    """Yield the directories that must exist before a service starts. A leading ``-`` makes a unit's path optional."""
    unit = service.unit
    paths = [unit.get("WorkingDirectory")]
    paths += " ".join(unit.all("ReadWritePaths", "ReadWriteDirectories")).split()
    for key in ("StandardOutput", "StandardError"):
        file = unit.get(key).partition(":")[2]
        paths.append(posixpath.dirname(file))
    if service.program == "haproxy":
        for setting in _OF_HAPROXY.finditer(code_of(service.host.text(service.config))):
            paths.append(setting["directory"] or posixpath.dirname(setting["file"]))
    for path in paths:
        if path.startswith("/") and path not in own_directories(unit):
            yield posixpath.normpath(path)


def may_be_packaged(directory: str, *, is_red_hat: bool) -> bool:
    """Return whether a directory may come with one of the cluster's packages, or with a user's account."""
    if directory.startswith(("/var/lib/", "/etc/")) and _OF_A_PACKAGE.search(directory):
        return True
    return posixpath.dirname(directory) == "/home" or (is_red_hat and bool(_OF_RED_HAT.fullmatch(directory)))

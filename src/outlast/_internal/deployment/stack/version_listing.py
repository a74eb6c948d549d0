"""Parses ``versions.txt``, whose lines are like ``db1 patroni: patroni 3.0.2``."""

from __future__ import annotations

import re
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.hosts import VERSIONS_FILE, HostFile, Stack, StackHost
from outlast._internal.deployment.releases import version_number

_LINE: Final = re.compile(r"(\S+)\s+([\w.@+-]+):(.*)")
_PROGRAMS: Final = {
    "postgresql": "postgres",
    "postmaster": "postgres",
    "repmgr": "repmgrd",
    "pgpool2": "pgpool",
}
"""Maps the alternative names of programs in versions.txt to the names that Outlast uses."""


def is_version_listing(file: HostFile) -> bool:
    """Return whether a file is a ``versions.txt`` in this format. Other tools use the same name for their own files."""
    if Path(file.origin).name != VERSIONS_FILE:
        return False
    return any(_LINE.fullmatch(line.strip()) for line in file.text.splitlines() if not line.startswith("#"))


def read_versions(stack: Stack, file: HostFile) -> None:
    """Give each host the versions that a file lists for it. Raises ConfigError.

    A line without a version, or for an unknown host, is skipped and reported as a difference between the lab and the
    user's files. If the line is about Patroni, whose version changes the cluster's behaviour the most, that
    difference prevents a passing verdict.
    """
    stack.versions_file = file
    hosts = {host.address: host for host in stack.hosts}
    for number, line in enumerate(map(str.strip, file.text.splitlines()), start=1):
        if not line or line.startswith("#"):
            continue
        at = At(file.origin, number, "")
        if (entry := _LINE.fullmatch(line)) is None:
            raise at.error(
                "expected a host, a program and its version", hint="for example: db1 patroni: patroni 3.0.2"
            )
        name, version = entry[2].lower(), version_number(entry[3])
        program = _PROGRAMS.get(name, name)
        if not version or (host := hosts.get(stack.address_of(entry[1]))) is None:
            problem = f"{entry[1]} is not one of the hosts" if version else "this line has no version"
            lab = "the lab cannot use it; correct or delete the line"
            stack.differ(file.origin, problem, lab, line=number, decisive=program == "patroni")
            continue
        if (earlier := host.versions.setdefault(program, version)) != version:
            raise at.error(
                f"an earlier line lists {name} {earlier} for {host.name}", hint="keep the version that runs"
            )


def note_unlisted_patroni(stack: Stack, file: HostFile, nodes: Iterable[StackHost]) -> None:
    """Prevent a pass unless each of ``nodes`` has a version of Patroni from ``file``."""
    if unlisted := [host.name for host in nodes if "patroni" not in host.versions]:
        stack.differ(
            file.origin,
            f"no line gives Patroni's version on {', '.join(unlisted)}",
            f"the lab runs its own Patroni there; add lines such as '{unlisted[0]} patroni: patroni 3.0.2'",
        )

"""Recognises a cluster's programs among the processes of a container."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Final

from outlast.hosts.docker._project_control import ContainerProcess

PROGRAMS: Final = (
    *("patroni", "repmgrd", "pg_autoctl", "pgpool", "etcd", "consul", "zookeeper"),
    *("haproxy", "pgbouncer", "keepalived", "vip-manager", "postgres"),
)
"""A manager comes before its server, because the first program gives its name to a container's log."""


def program_of(process: ContainerProcess) -> str:
    """Return the program that a process belongs to, or ""."""
    if any("org.apache.zookeeper.server" in word for word in process.argv[1:]) and process.name == "java":
        return "zookeeper"
    names = [process.name.replace("postmaster", "postgres")]
    if process.name.startswith("python"):
        names += [PurePosixPath(word).name.removesuffix(".py") for word in process.argv[1:3]]
    return next((name for name in names if name in PROGRAMS), "")


def main_processes(processes: Sequence[ContainerProcess]) -> dict[str, ContainerProcess]:
    """Return the oldest process of each program. The processes must be sorted by their age."""
    oldest = {program_of(process): process for process in reversed(processes)}
    return {program: oldest[program] for program in PROGRAMS if program in oldest}

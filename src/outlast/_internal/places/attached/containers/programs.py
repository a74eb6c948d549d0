"""Recognises a cluster's programs among the processes of a container."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.lab.hosts.docker.project_control import ContainerProcess

PROGRAMS: Final = (
    *("patroni", "repmgrd", "pg_autoctl", "pgpool", "etcd", "consul", "zookeeper"),
    *("haproxy", "pgbouncer", "keepalived", "vip-manager", "postgres"),
)
"""The programs to recognise.

Cluster managers precede PostgreSQL, because a container's log is named after the first of these programs that the
container runs.
"""


def program_of(process: ContainerProcess) -> str:
    """Return the program that a process belongs to, or ""."""
    if any("org.apache.zookeeper.server" in word for word in process.argv[1:]) and process.name == "java":
        return "zookeeper"
    if not "".join(process.argv).startswith("pg_autoctl:") and is_autoctl_client(
        process.name, process.argv[1:]
    ):
        return ""
    names = [process.name.replace("postmaster", "postgres")]
    if process.name.startswith("python"):
        names += [PurePosixPath(word).name.removesuffix(".py") for word in process.argv[1:3]]
    return next((name for name in names if name in PROGRAMS), "")


def is_autoctl_client(name: str, arguments: Sequence[str]) -> bool:
    """Return whether a command is one such as ``pg_autoctl watch``, which runs no node."""
    return name == "pg_autoctl" and {"run", "monitor", "postgres", "service", "--run"}.isdisjoint(arguments)


def main_processes(processes: Sequence[ContainerProcess]) -> dict[str, ContainerProcess]:
    """Return the oldest process of each program. ``processes`` must be sorted oldest first."""
    oldest = {program_of(process): process for process in reversed(processes)}
    return {program: oldest[program] for program in PROGRAMS if program in oldest}


def patronictl_command(patroni: ContainerProcess) -> list[str]:
    """Return a patronictl command that uses the same interpreter, package and configuration as a running Patroni.

    An entrypoint may start Patroni from a virtual environment or a source tree, neither of which is on PATH.
    """
    argv = patroni.argv
    at = next((at for at, word in enumerate(argv) if PurePosixPath(word).stem == "patroni"), 0)
    options = [word for config in argv[at + 1 :][-1:] for word in ("-c", config)]
    if at == 0:
        return [str(PurePosixPath(argv[0]).with_name("patronictl")), *options]
    # Put the directory of Patroni's script on sys.path, in case the package is in a source tree and not installed.
    folder = str(PurePosixPath(argv[at]).parent)
    code = "import sys; sys.path[0] = sys.argv.pop(1); from patroni.ctl import ctl; ctl()"
    return [argv[0], "-c", code, folder, *options]

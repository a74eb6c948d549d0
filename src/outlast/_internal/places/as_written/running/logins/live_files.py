"""Reads a service's files and variables from a running lab, where a drill's commands may have changed them."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from pathlib import Path

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.patroni import read_local_settings, variable_settings
from outlast._internal.deployment.hosts import HostFile, Stack
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.deployment.services import HostService, running
from outlast._internal.drill.run.node_logs import end_of
from outlast._internal.lab.hosts.base import Program
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.logins.login import ProgramShell
from outlast._internal.places.as_written.sandbox.hosts import TIMEOUT_S


def live_stack(cluster: StackCluster, only: str | None = None) -> Stack:
    """Return the user's hosts, or ``only`` the one of that name, with each file as it is in the lab now."""
    stack = stack_of(cluster.spec)
    hosts = []
    for host in stack.hosts:
        if only not in (None, host.name):
            continue
        files = dict(host.files)
        for path, file in host.files.items():
            with contextlib.suppress(OSError):  # a file that cannot be read keeps its content
                place = cluster.path_on_this_machine(host.name, Path(path))
                if place.is_file() and not file.is_executable:
                    files[path] = HostFile(end_of(place), file.origin, is_read=file.is_read)
        hosts.append(replace(host, files=files))
    return replace(stack, hosts=hosts)


async def main_pid(cluster: StackCluster, host: str, program: str) -> int | None:
    """Return the PID of a program's first process, or None if the program does not run."""
    if not cluster.lab.hosts[host].is_on:
        return None
    return min(await cluster.process_ids(host, program), default=None)


async def shell_of(cluster: StackCluster, service: HostService, program: str = "") -> ProgramShell | None:
    """Return the user and the variables of a service's program, or None if it does not run.

    Args:
        program: A program that the service starts, such as ``postgres``. The default is the service's own.
    """
    host = cluster.lab.hosts[service.host.name]
    pid = await main_pid(cluster, host.name, program or service.program)
    if pid is None:
        return None
    reader = Program("cat", ["cat", f"/proc/{pid}/environ"], "log/fault.log")
    environment = (await host.run(reader, timeout_s=TIMEOUT_S)).stdout
    # The process keeps the variables with which it started, unless it has overwritten them with its title.
    variables = service.unit.environment(service.host.text)
    for assignment in environment.split("\0"):
        name, _, value = assignment.partition("=")
        if value and name.isidentifier():
            variables[name] = value
    return ProgramShell(host, service.unit.get("User") or "postgres", variables)


def patroni_config(service: HostService, shell: ProgramShell) -> PatroniLocalConfig:
    """Return what a running Patroni reads when it is reloaded. Raises ConfigError."""
    return PatroniLocalConfig(
        read_local_settings(service.config_sources(), variable_settings(shell.variables))
    )


def superuser_password(cluster: StackCluster, node: str) -> str:
    """Return the superuser's password in the files that Patroni has on a node now, or ""."""
    for service in running(live_stack(cluster), "patroni"):
        if service.host.name == node:
            with contextlib.suppress(ConfigError):
                return local_config(service).login("superuser")["password"].text
    return ""

"""Configures the ``drivers`` workload's workers: one for each setup that can run on the client host.

A setup is a database driver with one set of settings, such as ``pgx-hardened``.
"""

from __future__ import annotations

import asyncio
import logging
import os
import shutil
from dataclasses import replace
from pathlib import Path
from typing import Final

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.config import WorkloadSpec
from outlast._internal.base.config.drill import ClientsSpec
from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.hosts import outside_sockets
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.postgres.clients.program_files import stage_program
from outlast._internal.postgres.workloads.drivers.kit import SETUPS, Driver
from outlast._internal.postgres.workloads.drivers.orders import OWN, PREFIX
from outlast._internal.postgres.workloads.drivers.settings import chosen_setups, named_setups, own_program
from outlast._internal.postgres.workloads.drivers.toolchains import Toolchain, build

IDS_PER_SETUP: Final = 10**14
"""How many order IDs are reserved for each setup (a database driver with one set of settings).

The first range is reserved for the user's own program. All IDs fit in a JavaScript number.
"""
LOOK_TIMEOUT_S: Final = 10.0
CLIENTS_MAX: Final = 4
"""The maximum number of clients for each setup (a database driver with one set of settings) if all setups run.

With more clients, all the setups together could exhaust PostgreSQL's default of 100 connections.
"""
_LOG: Final = logging.getLogger("outlast.plugins.postgres.workloads.drivers.load")


async def build_for(driver: Driver, host: Host) -> tuple[Toolchain, Path]:
    """Build a driver's program. Raises UnavailableError if that fails or its runtime is not visible on the host."""
    tools, folder = await asyncio.to_thread(build, driver)
    paths = [
        path for word in tools.run for path in word.rpartition("=")[2].split(os.pathsep) if path[:1] == "/"
    ]
    look = Program("toolchain", ["ls", "-dL", "/", *paths], "log/toolchain.log")
    seen = await host.run(look, timeout_s=scaled(LOOK_TIMEOUT_S))
    for path in set(paths) - set(seen.stdout.splitlines()):
        raise UnavailableError(
            f"{path} is not visible inside the lab, whose hosts have a separate /tmp or container image"
        )
    return tools, folder


async def driver_configs(
    cluster: Cluster, spec: WorkloadSpec, base: WorkerConfig, host: Host
) -> list[WorkerConfig]:
    """Build the programs, copy them to the host, and return a configuration for each setup.

    A setup is a database driver with one set of settings. Setups whose program cannot be built or run here are
    omitted, and the ``reconnect`` checker reports them as skipped. Raises UnavailableError if no setup can run, or if
    one that the drill names in full cannot.
    """
    base = replace(base, dsn=await _bare_dsn(cluster, base.dsn))
    setups = chosen_setups(spec.params)
    clients = _clients(spec, sum(name != OWN for name in setups))
    configs, lacks = [], []
    for number, name in enumerate(setups, 1):
        folder = host.folder / f"{PREFIX}{name}"
        if name == OWN:
            argv, folder = stage_program(own_program(spec.params), Path.cwd(), folder)
        else:
            driver, settings = SETUPS[name]
            try:
                tools, built = await build_for(driver, host)
            except UnavailableError as error:
                if name in named_setups(spec.params):
                    raise UnavailableError(
                        f"{name} cannot run: {error.message}",
                        hint=error.hint or "fix that, or remove it from workload.drivers.only",
                    ) from error
                lacks.append(error.message)
                continue
            await asyncio.to_thread(shutil.copytree, built, folder, dirs_exist_ok=True)
            argv = (*tools.run, settings, str(number * IDS_PER_SETUP), str(clients))
        configs.append(replace(base, name=f"{PREFIX}{name}", argv=argv, folder=str(folder)))
    if not configs:
        raise UnavailableError(
            f"none of the drivers can run on this machine: {'; '.join(dict.fromkeys(lacks))}"
        )
    if OWN in setups and not isinstance(cluster, ConfinesLoad):
        outside_sockets.require_blocking(host.folder)
    return configs


def _clients(spec: WorkloadSpec, setups: int) -> int:
    """Return the number of clients for each of ``setups`` setups, which share the server's connections.

    The default number is reduced with a warning if it does not fit. Any other such number raises ConfigError.
    """
    wanted, most = max(1, spec.clients.follow), CLIENTS_MAX * len(SETUPS) // max(1, setups)
    if wanted <= most:
        return wanted
    reason = "because more could exhaust the server's connections"
    if wanted != ClientsSpec().follow:
        raise ConfigError(
            f"must be at most {most} with the selected drivers, {reason}",
            key="workload.drivers.clients",
            hint="use fewer clients, or select fewer drivers with workload.drivers.only",
        )
    _LOG.warning("warning: each driver runs %d clients instead of %d, %s", most, wanted, reason)
    return most


async def _bare_dsn(cluster: Cluster, dsn: str) -> str:
    """Return a DSN with only the hosts (the primary first), ports, database and user.

    Outlast's other options are removed, because each driver's own settings are under test.
    """
    given = conninfo_to_dict(dsn)
    hosts, ports = str(given["host"]).split(","), str(given["port"]).split(",")
    primary = (await cluster.view()).primary
    first = {node.address for node in cluster.spec.nodes if node.name == primary}
    order = sorted(range(len(hosts)), key=lambda index: hosts[index] not in first)
    return make_conninfo(
        host=",".join(hosts[index] for index in order),
        port=",".join(ports[index % len(ports)] for index in order),
        dbname=given["dbname"],
        user=given["user"],
    )

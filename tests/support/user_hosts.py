"""Bare hosts on which a test sets up a cluster as its owner would, and runs Outlast against it."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Mapping

from program import Done, command
from strangers import AS_POSTGRES, BIN, shell

from outlast._internal.base import timeout_scaling
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.hosts.runtimes import NETNS, LabPlan, runtime


@contextlib.asynccontextmanager
async def bare_hosts(name: str, addresses: Mapping[str, str]) -> AsyncIterator[list[Host]]:
    """Yield hosts with these names and addresses. All their processes end with the block."""
    lab = await runtime(NETNS).create(lookup.lab_folder(name), LabPlan("10.77.0.0/24"))
    try:
        yield [await lab.add_host(host, address) for host, address in addresses.items()]
    finally:
        await lab.destroy()


async def start_as_postgres(host: Host, name: str, script: str) -> None:
    """Start a shell script in the host's directory, with its output in log/NAME.log."""
    env = {"HOME": str(host.folder), "XDG_RUNTIME_DIR": "/tmp", "PG_CONFIG": f"{BIN}/pg_config"}
    await host.spawn(Program(name, [*AS_POSTGRES, "sh", "-ec", script], f"log/{name}.log", env))


async def psql(host: Host, dsn: str, query: str) -> str:
    """Return what a query prints, or its error."""
    return (await shell(host, f"{BIN}/psql '{dsn}' -Atc \"{query}\"")).strip()


async def run_outlast(host: Host, *words: str) -> Done:
    """Run Outlast in the host's directory."""
    env = {timeout_scaling.VARIABLE: str(timeout_scaling.factor())}
    done = await host.run(
        Program("outlast", command(*words), "log/outlast.log", env), timeout_s=timeout_scaling.scaled(120)
    )
    print(words, done.stdout, done.stderr)
    return Done(done.code, done.stdout, done.stderr)

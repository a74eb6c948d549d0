"""``bench kubernetes``: how long attaching takes, and what the relay adds to an outage.

It starts the three-node test cluster, or uses the running one that OUTLAST_TEST_CLUSTER names. Two equal loads write
through the primary's Service during the same faults: one through the relay, the other over a direct route.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, Final
from unittest import mock

from psycopg.conninfo import make_conninfo

from benchmarks.case import Case
from benchmarks.outage import acked, gap_s
from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import ClientsSpec, WorkloadSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.run.load import Load
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import runs_folder
from outlast._internal.lab.interfaces.safety import in_use
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.places.kubernetes.cluster import ManagedKubernetesCluster

ROUNDS: Final = 3
FAULTS: Final = {"switchover": ROUNDS, "pod deleted": ROUNDS, "node killed": 1}
RATE_PER_S: Final = 100.0
TIMEOUT_S: Final = 180.0
DIRECT_FIRST_PROCESS: Final = 100
"""Keeps the values of the two loads apart."""


def cases() -> list[Case]:
    """Return the time to attach, and for each fault the outage on both routes. About four minutes."""
    with (
        _database() as database,
        tempfile.TemporaryDirectory() as folder,
        mock.patch.dict(os.environ, OUTLAST_STATE=folder),
    ):
        attach_s = [_attach_s(database.url, Path(folder, f"{number}.yaml")) for number in range(ROUNDS)]
        outages = asyncio.run(_outages(database))
    found = [
        Case("attach, median (target: at most 10)", statistics.median(attach_s), "s"),
        Case("attach, slowest", max(attach_s), "s"),
    ]
    for fault, pairs in outages.items():
        relayed, direct = map(statistics.median, zip(*pairs, strict=True))
        found.append(Case(f"outage, {fault}, median of {len(pairs)}", relayed, "s", direct, "direct route"))
    added = [relayed - direct for pairs in outages.values() for relayed, direct in pairs]
    return [
        *found,
        Case("added by the relay, median (target: at most 0.5)", statistics.median(added), "s"),
        Case("added by the relay, maximum", max(added), "s"),
        Case("added by the relay, minimum", min(added), "s"),
    ]


@contextlib.contextmanager
def _database() -> Iterator[Any]:
    """Yield the test cluster's database, from outside its pod network and as a user with the role edit."""
    sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/support"))
    from kubernetes.database import EDITOR, Database

    from kubernetes import lifetime, programs

    if lack := programs.lack_for_nodes():
        raise UnavailableError(f"bench kubernetes cannot start its cluster: {lack}")
    with contextlib.ExitStack() as stack:
        if name := os.environ.get("OUTLAST_TEST_CLUSTER"):
            cluster = lifetime.find(name)
            stack.callback(cluster.restore)
        else:
            cluster = stack.enter_context(lifetime.owned("bench"))
            cluster.start()
            Database(cluster).deploy()
        stack.enter_context(mock.patch.dict(os.environ, programs.environment(cluster.api.kubeconfig(EDITOR))))
        stack.enter_context(cluster.outside())
        yield Database(cluster)


def _attach_s(url: str, file: Path) -> float:
    words = ["attach", url, "--out", str(file), "--allow", "load", "--allow", "switchover"]
    began = time.monotonic()
    done = subprocess.run(
        [sys.executable, "-m", "outlast._internal.frontends.cli.main", *words],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    if done.returncode:
        raise UnavailableError(f"outlast attach failed: {done.stderr.strip()}")
    return time.monotonic() - began


async def _outages(database: Any) -> dict[str, list[tuple[float, float]]]:
    cluster = lookup.attach(database.name, "load")
    assert isinstance(cluster, ManagedKubernetesCluster)
    async with in_use(cluster):
        return {
            fault: [await _outage(database, cluster, fault) for _ in range(rounds)]
            for fault, rounds in FAULTS.items()
        }


async def _outage(database: Any, cluster: ManagedKubernetesCluster, fault: str) -> tuple[float, float]:
    """Return the outage of one fault through the relay and over the direct route, in seconds."""
    await asyncio.to_thread(database.wait_until_healthy)
    await wait_until_ready(cluster, TIMEOUT_S)
    primary = database.primary()
    machine = database.node_of(primary)
    await cluster.move_relay_from([machine] if fault == "node killed" else [])
    database.cluster.set_direct_route(True, services_via=min(set(database.cluster.nodes) - {machine}))
    service = database.api.get(f"{database.path}/services/{cluster.section.service}")["spec"]["clusterIP"]
    root = runs_folder() / str(now_ns())
    folders = root / "relay", root / "direct"
    async with contextlib.AsyncExitStack() as stack:
        load = Load(cluster, folders[0], 1)
        stack.push_async_callback(load.stop)
        # A pinned session would commit on the new primary before the Service leads there.
        clients = ClientsSpec(pinned=False)
        await load.start((WorkloadSpec(name="append", clients=clients, rate_per_s=RATE_PER_S),))
        config = load.routed[0]
        dsn = make_conninfo(config.dsn, host=service, hostaddr=service, port=cluster.section.service_port)
        config = replace(config, dsn=dsn, ops_folder=str(folders[1]), first_process=DIRECT_FIRST_PROCESS)
        folders[1].mkdir()
        config.write(root / "direct.json")
        argv = [sys.executable, "-m", WORKLOADS["append"].worker_module, str(root / "direct.json")]
        worker = await asyncio.create_subprocess_exec(*argv)
        stack.push_async_callback(worker.wait)
        stack.callback(worker.terminate)
        await _both_write(folders)
        at_ns = now_ns()
        if fault == "switchover":
            await cluster.switchover(None)
        elif fault == "pod deleted":
            await cluster.kubectl.run("delete", "pod", primary, timeout_s=TIMEOUT_S)
        else:
            stack.callback(database.cluster.start_node, machine)
            await asyncio.to_thread(database.cluster.kill_node, machine)
        await _both_write(folders)
        end_ns = now_ns()
    return gap_s(folders[0], at_ns, end_ns), gap_s(folders[1], at_ns, end_ns)


async def _both_write(folders: tuple[Path, Path]) -> None:
    """Wait until both loads have had two more seconds' worth of writes acknowledged."""
    wanted = {folder: acked(folder) + 2 * RATE_PER_S for folder in folders}

    async def behind() -> str:
        return ", ".join(folder.name for folder, count in wanted.items() if acked(folder) < count)

    await wait_for(behind, TIMEOUT_S, "writes to succeed on both routes")

"""``bench application``: pgbench's throughput as the measured program of a run, and on the same lab without a run.

Eight clients run the simple-update script at full speed, so any CPU time that Outlast uses is taken from them.
"""

from __future__ import annotations

import asyncio
import re
import shutil
import statistics

from benchmarks.case import Case
from outlast._internal.base.config import DrillSpec, load_cluster
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.prepare import plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.lab.routes.registry import route
from outlast._internal.postgres.builds.clients import client_bin_dir

SECONDS = 12
PAIRS = 10


async def measured(cluster: Cluster, argv: list[str]) -> str:
    """Return the output of a program that Outlast measures."""
    drill = DrillSpec(name="bench", workload={"command": {"argv": argv}}, duration_s=SECONDS + 1)  # type: ignore[dict-item]
    result = await run_drill(cluster, prepare_drill(plan_drill(drill, cluster.spec), cluster), RunRequest(0))
    output = (result.folder / "output.log").read_text()
    shutil.rmtree(result.folder)
    counted = re.search(r"actually processed: (\d+)", output)
    if counted and int(counted[1]) != (seen := result.report().acked_writes):
        raise RuntimeError(f"pgbench counted {counted[1]} transactions, and Outlast {seen}")
    return output


async def alone(cluster: Cluster, argv: list[str]) -> str:
    """Return the output of the same program on the same host."""
    host = cluster.lab.hosts[CLIENT_HOST]
    program = Program("pgbench", argv, "log/pgbench.log", {"PGPASSFILE": str(host.folder / PASSFILE)})
    return (await host.run(program, timeout_s=60)).stdout


async def compare() -> Case:
    """Return the means of several pairs, in which the two take turns to go first."""
    spec = load_cluster("patroni", [])
    async with lifecycle.temporary(spec, lifecycle.free_name("bench"), lambda _: None, keep=False) as up:
        pgbench, dsn = f"{client_bin_dir(up.cluster)}/pgbench", route(up.cluster, "libpq", Role.PRIMARY).dsn
        await measured(up.cluster, [pgbench, "-i", dsn])
        argv = [pgbench, "-n", "-N", "-c", "8", "-T", str(SECONDS), dsn]
        await alone(up.cluster, argv)  # the first change to each page writes all of it to the WAL
        rates: dict[object, list[float]] = {measured: [], alone: []}
        for run in (measured, alone, alone, measured) * (PAIRS // 2):
            rates[run].append(float(re.findall(r"tps = ([0-9.]+)", await run(up.cluster, argv))[0]))
    ours, peer = map(statistics.mean, rates.values())
    return Case("pgbench, measured on the servers", ours, "ops/s", peer, "pgbench without a run")


def cases() -> list[Case]:
    return [asyncio.run(compare())]

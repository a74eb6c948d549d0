"""``bench tls``: three Patroni nodes with ``tls=on`` and without, in turns, on the same PostgreSQL."""

from __future__ import annotations

import asyncio
import shutil
import statistics

from benchmarks.case import Case
from outlast._internal.base.config import ClientsSpec, WorkloadSpec, load_cluster
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.load import Load
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.postgres.builds.install import find
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import read_ops

ROUNDS = 4
LOAD_S = 4
FULL_SPEED = WorkloadSpec(name="append", clients=ClientsSpec(follow=8), rate_per_s=None)


def cases() -> list[Case]:
    """Return the medians of some rounds; about a minute and a half."""
    build = f"bin.postgres={find(None, tls=True).bin_dir}"
    turns = [asyncio.run(_turn(build, f"tls={tls}")) for tls in ("on", "off") * ROUNDS]
    secure, plain = ([*map(statistics.median, zip(*turns[first::2], strict=True))] for first in (0, 1))
    return [
        Case("bring-up", secure[0], "s", plain[0], "tls=off"),
        Case("append, 8 clients", secure[1], "ops/s", plain[1], "tls=off"),
    ]


async def _turn(*sets: str) -> tuple[float, float]:
    """Return the seconds until the cluster was healthy, and its acknowledgements a second."""
    spec, folder = load_cluster("patroni", ["ports={}", *sets]), new_run_folder("bench")
    try:
        async with lifecycle.temporary(spec, "bench-tls", lambda _text: None, keep=False) as up:
            load = Load(up.cluster, folder / "ops", seed=1)
            start_ns = await load.start((FULL_SPEED,))
            await asyncio.sleep(LOAD_S)
            await load.stop()
        ops = read_ops(folder / "ops")
        acks_s = (ops.complete_ns[ops.outcome_is(Outcome.OK)] - start_ns) / NS_PER_S
        return up.ready_s, float(((acks_s >= 0) & (acks_s < LOAD_S)).sum()) / LOAD_S
    finally:
        shutil.rmtree(folder)

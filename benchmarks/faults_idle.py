"""``bench faults``, second part: the overhead of fault injection while no fault is active.

Two identical labs, each with one server and eight clients at full speed, run in turns. In the first, every network
fault has been injected and healed, and the injector is still running. In the second, no fault was injected and the
injector is killed, which leaves only the kernel's bridge and links. The noise between turns is reported too.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import random
import shutil
import signal
import statistics
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from benchmarks.case import Case
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import ClientsSpec, WorkloadSpec, load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.network.net_fault import NetFault
from outlast._internal.drill.faults.registry import faults
from outlast._internal.drill.run.load import Load
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.hosts.residue import take_census
from outlast._internal.lab.hosts.state import runs_folder
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.reading import read_ops

LOAD = WorkloadSpec(name="append", clients=ClientsSpec(follow=8))
WIRES = "lab-wires"
TICKS_PER_S = os.sysconf("SC_CLK_TCK")
WHOLE_TIMEOUT_S = 60.0


@dataclass(frozen=True, slots=True)
class Turn:
    """The result of one turn: acknowledgements a second, and the lab's CPU time for each, in microseconds."""

    acks_per_s: float
    cpu_us: float


async def cost_while_idle(rounds: int = 16, seconds: float = 2.0) -> list[Case]:
    """Return the throughput and the CPU cost with and without the injector. It takes under two minutes.

    On a shared machine, the CPU time per operation varies less between turns than the throughput does.
    """
    async with _lab("with") as there, _lab("without") as bare:
        await _turn(there, seconds)  # warms both up, and makes the clients' hosts
        await _turn(bare, seconds)
        for kind in faults():
            if isinstance(kind, NetFault) and kind.unavailable_reason(there) is None:
                await _once(kind, there)
        _kill_wires(bare)
        ours: list[Turn] = []
        theirs: list[Turn] = []
        for number in range(rounds):
            turns = [(there, ours), (bare, theirs)]
            for cluster, results in turns if number % 2 == 0 else reversed(turns):
                results.append(await _turn(cluster, seconds))
    bare_name, again = "a lab without fault injection", "the same lab, alternate rounds"
    found = []
    for words, unit, of in (("", "ops/s", _pace), (": CPU time", "us/op", _price)):
        mine, other = [of(turn) for turn in ours], [of(turn) for turn in theirs]
        median = statistics.median
        found.append(Case(f"append, no fault active{words}", median(mine), unit, median(other), bare_name))
        # Compare the outer two of every four turns with the inner two, so that a slow drift cancels out.
        outer, inner = other[::4] + other[3::4], other[1::4] + other[2::4]
        found.append(
            Case(
                f"noise: a lab without fault injection against itself{words}",
                median(outer),
                unit,
                median(inner),
                again,
            )
        )
    return found


def _pace(turn: Turn) -> float:
    return turn.acks_per_s


def _price(turn: Turn) -> float:
    return turn.cpu_us


@asynccontextmanager
async def _lab(label: str) -> AsyncIterator[Cluster]:
    spec = load_cluster("streaming", ["nodes=1", "sync=off", "fsync=off"])
    name = lifecycle.free_name(f"bench-{label}")
    async with lifecycle.temporary(spec, name, lambda _words: None, keep=False) as up:
        yield up.cluster


async def _once(kind: NetFault, cluster: Cluster) -> None:
    """Inject a fault and heal it. Do nothing if the lab has too few members for it."""
    node = (cluster.spec.nodes[0].name,)
    try:
        await journal.inject(kind, cluster, node, with_defaults(kind, {}), random.Random(1))
    except ConfigError:
        return
    healed, failed = await journal.heal_all(cluster)
    if failed or len(healed) != 1:
        raise RuntimeError(f"{kind.name} was not healed: {failed}")
    await wait_until_ready(cluster, WHOLE_TIMEOUT_S)


def _kill_wires(cluster: Cluster) -> None:
    """Kill the process that injects network faults."""
    pids = [pid for pid, _ticks in take_census(cluster.lab.folder).processes if _name(pid) == WIRES]
    if len(pids) != 1:
        raise RuntimeError(f"expected one process named {WIRES}, found {len(pids)}")
    os.kill(pids[0], signal.SIGKILL)


def _name(pid: int) -> str:
    return Path(f"/proc/{pid}/comm").read_text().strip()


async def _turn(cluster: Cluster, seconds: float) -> Turn:
    """Run the load for a while."""
    folder = runs_folder() / f"{cluster.lab.name}-load"
    load = Load(cluster, folder / "ops", seed=1)
    await load.start((LOAD,))
    start, before = now_ns(), _ticks(cluster)
    await asyncio.sleep(seconds)
    end, after = now_ns(), _ticks(cluster)
    await load.stop()
    ops = read_ops(folder / "ops")
    shutil.rmtree(folder)
    acked = int((ops.outcome_is(Outcome.OK) & (ops.complete_ns >= start) & (ops.complete_ns < end)).sum())
    ticks = sum(used - before[pid] for pid, used in after.items() if pid in before)
    return Turn(acked / seconds_between(start, end), 1e6 * ticks / TICKS_PER_S / acked)


def _ticks(cluster: Cluster) -> dict[int, int]:
    """Return the processor time of each process of a lab, in clock ticks."""
    found = {}
    for pid, _started in take_census(cluster.lab.folder).processes:
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            found[pid] = int(fields[11]) + int(fields[12])
    return found

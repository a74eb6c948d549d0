"""``bench bringup``: the time from nothing until all nodes stream. ``bench destroy`` measures the removal.

Outlast's time includes everything: namespaces, links, passwords, etcd, and Patroni on every node. The peer is
benchmarks/bare_cluster.py. Both replicate asynchronously, use the same PostgreSQL and seed, and alternate within
one run. With a synchronous standby, as in the presets, Patroni needs about two more seconds to record it.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import tempfile
from dataclasses import dataclass
from pathlib import Path

from benchmarks.bare_cluster import bare_cluster
from benchmarks.case import Case
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.hosts.runtimes import NETNS
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.builds.install import PostgresInstall, find
from outlast._internal.postgres.servers.seed import seed_path
from outlast._internal.systems.pg_auto_failover import keeper
from outlast._internal.systems.pgpool.system import TOOLS
from outlast._internal.systems.repmgr import settings as repmgr

PRESETS = {"patroni-3": "patroni", "six-node": "six-node"}
ROUNDS = 5
PEER = "bare PostgreSQL"


@dataclass(frozen=True, slots=True)
class Turn:
    """The seconds that one cluster took to start and to be removed."""

    up_s: float
    down_s: float


def cases(rounds: int = ROUNDS) -> list[Case]:
    """Return the median of several rounds for each preset. It takes about 90 seconds."""
    found = []
    for name, preset in PRESETS.items():
        ours, peers = turns(preset, rounds)
        mine = statistics.median(turn.up_s for turn in ours)
        found.append(Case(name, mine, "s", statistics.median(turn.up_s for turn in peers), PEER))
    whole = [our_turn("patroni", "on").up_s for _ in range(rounds)]
    found.append(Case("patroni-3, one standby synchronous", statistics.median(whole), "s"))
    return [*found, *_streaming(rounds), *_from_debian(rounds), *_as_written(rounds)]


def _streaming(rounds: int) -> list[Case]:
    """Return the cases for servers without a manager, and for servers behind Pgpool-II if it is installed."""
    found = []
    for preset in ("streaming", *(() if missing(*TOOLS) else ("pgpool",))):
        mine = [our_turn(preset) for _ in range(rounds + 1)][1:]
        with tempfile.TemporaryDirectory() as folder:
            peers = [peer_turn(Path(folder) / str(number), 3) for number in range(rounds)]
        found += [
            Case(
                f"{preset}-3",
                statistics.median(turn.up_s for turn in mine),
                "s",
                statistics.median(turn.up_s for turn in peers),
                PEER,
            ),
            Case(f"{preset}-3, teardown", statistics.median(turn.down_s for turn in mine), "s"),
        ]
    return found


def _from_debian(rounds: int) -> list[Case]:
    """Return the cases for three nodes under pg_auto_failover and under repmgr, if those are installed."""
    measured = []
    for preset in ("pg_auto_failover", "repmgr"):
        try:
            install = repmgr.find(None) if preset == "repmgr" else keeper.find(None)
        except UnavailableError:
            continue
        ours = [our_turn(preset).up_s for _ in range(rounds + 1)][1:]
        with tempfile.TemporaryDirectory() as folder:
            peers = [peer_turn(Path(folder) / str(number), 3, install).up_s for number in range(rounds)]
        measured.append(Case(f"{preset}-3", statistics.median(ours), "s", statistics.median(peers), PEER))
    return measured


def _as_written(rounds: int) -> list[Case]:
    """Return the time until the example of sealed hosts takes writes at its virtual address, and the machine's CPU."""
    spec = load_cluster(Path(__file__).parents[1] / "examples/patroni-keepalived")
    if system(spec.system).unavailable_reason(spec):
        return []

    def busy_s() -> float:
        user, nice, kernel = map(int, Path("/proc/stat").read_text().split()[1:4])
        return (user + nice + kernel) / os.sysconf("SC_CLK_TCK")

    async def turn() -> tuple[float, float]:
        before_s = busy_s()
        async with lifecycle.temporary(spec, "bench", lambda _words: None, keep=False) as up:
            return up.ready_s, busy_s() - before_s

    up_s, cpu_s = map(statistics.median, zip(*(asyncio.run(turn()) for _ in range(rounds)), strict=True))
    peer_s = statistics.median(our_turn("patroni").up_s for _ in range(rounds))
    return [Case(spec.name, up_s, "s", peer_s, "the patroni preset"), Case(f"{spec.name}, CPU", cpu_s, "s")]


def turns(preset: str, rounds: int) -> tuple[list[Turn], list[Turn]]:
    """Return Outlast's timings and the peer's. They take turns to go first, after one round that warms the caches."""
    nodes = len(load_cluster(preset).nodes)
    ours: list[Turn] = []
    peers: list[Turn] = []
    with tempfile.TemporaryDirectory() as folder:
        our_turn(preset)
        for number in range(rounds):
            if number % 2:
                peers.append(peer_turn(Path(folder) / str(number), nodes))
            ours.append(our_turn(preset))
            if not number % 2:
                peers.append(peer_turn(Path(folder) / str(number), nodes))
    return ours, peers


def our_turn(preset: str, sync: str = "off", runtime: str = NETNS) -> Turn:
    """Bring a preset up and down."""
    spec = load_cluster(preset, [f"sync={sync}", f"runtime={runtime}", "ports={}", "dataset=null"])

    async def turn() -> Turn:
        name = lifecycle.free_name("bench")
        up = await lifecycle.bring_up(spec, name, lambda _words: None, keep=False)
        start = now_ns()
        removed = await lifecycle.take_down(name)
        if removed.residue:
            raise RuntimeError(f"the lab was not completely removed; remaining: {', '.join(removed.residue)}")
        return Turn(up.ready_s, seconds_between(start, now_ns()))

    return asyncio.run(turn())


def peer_turn(folder: Path, nodes: int, install: PostgresInstall | None = None) -> Turn:
    """Start and remove bare servers, from the seed that Outlast's own bring-up created."""
    install = install or find(None)
    with bare_cluster(folder, install, seed_path(install, checksums=True), nodes) as cluster:
        start = now_ns()
        cluster.up()
        whole = now_ns()
        cluster.down()
        return Turn(seconds_between(start, whole), seconds_between(whole, now_ns()))

"""``bench monitoring``: the CPU time, memory and response time of monitoring six nodes once a second.

The figures include the hosts of the exporter, Prometheus and Alertmanager, and the cost of the exporter's queries
on the servers.
"""

from __future__ import annotations

import asyncio
import os
import time
import urllib.request
from pathlib import Path

from benchmarks.case import Case
from benchmarks.idle import SETTLE_S
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.hosts.residue import take_census
from outlast._internal.monitoring.exporter_service import ROLE
from outlast._internal.monitoring.services import MONITORING_KINDS, with_monitoring

NODES = "six-node"
ANSWERS = 30
SERVERS = "monitoring queries on the servers"
TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def cases(seconds: float = 20.0) -> list[Case]:
    """Return processor time over some seconds, memory, and how long the exporter takes to answer."""
    return asyncio.run(_measure(seconds))


async def _measure(seconds: float) -> list[Case]:
    spec = with_monitoring(load_cluster(NODES, ["ports={}"]))
    # The kernel truncates a process's name to 15 characters: proc_pid_comm(5).
    watching = {f"host:{one.name}"[:15] for one in spec.services if one.kind in MONITORING_KINDS}
    name = lifecycle.free_name("bench")
    async with lifecycle.temporary(spec, name, lambda _words: None, keep=False) as up:
        folder = lookup.lab_folder(name)
        port = up.cluster.lab.published["exporter"].port
        await asyncio.sleep(SETTLE_S)
        start, before = now_ns(), _ticks(folder, watching)
        await asyncio.sleep(seconds)
        after, took_s = _ticks(folder, watching), seconds_between(start, now_ns())
        # A backend that exited during the measurement is not counted.
        used = {
            kind: sum(after[kind][pid] - before[kind].get(pid, 0) for pid in after[kind]) for kind in after
        }
        percent = {kind: 100 * ticks / TICKS_PER_S / took_s for kind, ticks in used.items()}
        memory = {kind: sum(_mib(pid, kind) for pid in after[kind]) for kind in after}
        answers = sorted([await asyncio.to_thread(_answer_ms, port) for _ in range(ANSWERS)])
        return [
            Case("CPU of all monitoring", sum(percent.values()), "% of a core"),
            *(Case(f"CPU of {kind}", value, "% of a core") for kind, value in sorted(percent.items())),
            Case("memory of all monitoring", sum(memory.values()) - memory[SERVERS], "MiB"),
            *(Case(f"memory of {kind}", value, "MiB") for kind, value in sorted(memory.items())),
            Case("exporter response time, median", answers[ANSWERS // 2], "ms"),
            Case("exporter response time, slowest", answers[-1], "ms"),
        ]


def _ticks(folder: Path, watching: set[str]) -> dict[str, dict[int, int]]:
    """Return the CPU ticks of each monitoring process, grouped by host. The servers' backends form one more group."""
    pids = [pid for pid, _ticks in take_census(folder).processes]
    homes = {_net(pid): _name(pid) for pid in pids if _name(pid).startswith("host:")}
    found: dict[str, dict[int, int]] = {}
    for pid in pids:
        home = homes.get(_net(pid), "")
        words = Path(f"/proc/{pid}/cmdline").read_bytes()
        kind = (
            home.removeprefix("host:")
            if home in watching
            else SERVERS
            if ROLE.encode() in words[:200]
            else ""
        )
        if kind:
            fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
            found.setdefault(kind, {})[pid] = sum(map(int, fields[11:15]))
    return found


def _name(pid: int) -> str:
    return Path(f"/proc/{pid}/comm").read_text().strip()


def _net(pid: int) -> str:
    return str(Path(f"/proc/{pid}/ns/net").readlink())


def _mib(pid: int, kind: str) -> float:
    """Return a process's proportional memory (PSS). For a backend, count only private memory: the rest is shared."""
    field = "Private_" if kind == SERVERS else "Pss:"
    lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


def _answer_ms(port: int) -> float:
    start = time.perf_counter()
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=5) as answer:
        answer.read()
    return 1000 * (time.perf_counter() - start)

"""Drill ``raft-growth`` on real members, one of which was given a leak."""

from __future__ import annotations

import asyncio
import sys
from dataclasses import replace

import pytest

from outlast._internal.base.config import NodeSpec, load_cluster, load_drill
from outlast._internal.drill.run import resource_watch
from outlast._internal.drill.run.conclude import RunResult
from outlast._internal.drill.run.drill import run_drill
from outlast._internal.drill.run.prepare import plan_drill, prepare_drill
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.hosts.state import runs_folder
from outlast._internal.results.checkers.availability.growth import Growth
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import TOOL
from outlast._internal.results.history.store import load_run
from outlast._internal.systems.raftlog import settings
from outlast._internal.systems.raftlog.cluster import RaftlogCluster

LEAKY = "raft-node-2"
LEAKING_MEMBER = """
import pathlib, sys, time
from raftlog.cli import main
from raftlog.node.members import Members

tick, kept, began = Members.tick, [], time.monotonic()

def leaking_tick(self):
    while len(kept) < 10 * (time.monotonic() - began):
        kept.append((bytes([1]) * (1 << 20), open("leak", "ab", buffering=0)))
        kept[-1][1].write(kept[-1][0])
    tick(self)

Members.tick = leaking_tick
pathlib.Path("/proc/self/comm").write_text("raftlog")
sys.exit(main())
"""
"""Ten MiB of memory, ten of disk and ten descriptors a second."""
LEAKED_A_DAY = 10 * 86_400


async def soak() -> RunResult:
    drill = replace(load_drill("raft-growth", ["workload.log-churn.rate=2/s"]), timeline=(), duration_s=30.0)
    spec = load_cluster("raftlog", ["ports={}"])
    request = RunRequest(seed=1, say=print, new_folder=lambda name: runs_folder() / name)
    async with lifecycle.temporary(spec, "growth", lambda _words: None, keep=False) as up:
        return await run_drill(up.cluster, prepare_drill(plan_drill(drill, spec), up.cluster), request)


@pytest.mark.slow
def test_a_planted_leak_is_attributed_only_to_its_member(monkeypatch: pytest.MonkeyPatch) -> None:
    start_server = RaftlogCluster.start_server

    async def start_leaking(self: RaftlogCluster, node: NodeSpec) -> None:
        if node.name != LEAKY:
            return await start_server(self, node)
        argv = [sys.executable, "-c", LEAKING_MEMBER, "serve", "--config", settings.CONFIG]
        await self.lab.hosts[LEAKY].spawn(Program(settings.PROCESS, argv, settings.LOG))
        return None

    monkeypatch.setattr(RaftlogCluster, "start_server", start_leaking)
    monkeypatch.setattr(resource_watch, "PAUSE_S_MIN", 0.2)
    history, document = load_run(asyncio.run(soak()).folder)
    as_shipped = [found["verdict"] for found in document.findings if str(found["name"]).endswith("_growth")]
    assert as_shipped == ["unknown"] * 3
    assert any(sample.node == TOOL and sample.memory_bytes for sample in history.resources)
    sound = tuple(one for one in history.resources if one.node != LEAKY)
    others = replace(history, resources=sound, observations=())
    for resource in ("memory", "descriptors", "disk"):
        growth = Growth(resource, LEAKED_A_DAY / 2, least_s=5)
        found = growth.check(history, 0)
        assert (found.verdict, found.summary.split()[0]) == (Verdict.FAIL, LEAKY), found.summary
        assert found.value == pytest.approx(LEAKED_A_DAY, rel=0.3)
        assert growth.check(others, 0).verdict is Verdict.PASS

"""How many labs an assessment starts, how it starts them, and what a terminal shows of them."""

import asyncio
import os
from contextlib import closing
from types import SimpleNamespace

import pytest

from outlast._internal.assess import local_labs
from outlast._internal.assess.local_labs import LabPhase, LocalLabs, phase_of, room_for
from outlast._internal.base.errors import UnavailableError
from outlast._internal.experiments.campaigns import capacity
from outlast._internal.experiments.campaigns.forked_runs import ForkServer
from outlast._internal.results.history.live import Live, LiveFault

GIB = 1 << 30


@pytest.mark.parametrize(
    ("phases", "cores", "free", "room"),
    [
        ([], 0.5, 0, 1),
        ([], 2, 20, 2),
        ([LabPhase.STARTING, LabPhase.FAULT], 2, 20, 0),
        ([LabPhase.RESTARTING, LabPhase.FAULT], 2, 20, 0),
        ([LabPhase.FAULT] * 5, 2, 20, 1),
        ([LabPhase.FAULT] * 6, 2, 20, 0),
        ([LabPhase.RECOVERING] * 3, 2, 20, 0),
        ([], 16, 60, 16),
        ([LabPhase.STARTING] * 2, 16, 3, 1),
    ],
)
def test_many_labs_wait_at_once_but_few_start(phases, cores, free, room):
    assert room_for(phases, cores, free * GIB) == room


@pytest.mark.parametrize(
    ("others", "idle", "room"),
    [
        ([LabPhase.STARTING], 0.7, 1),
        ([LabPhase.STARTING], 0.3, 0),
        ([LabPhase.STARTING], float("-inf"), 0),
        ([LabPhase.STARTING] * 2, 1.5, 1),
        ([LabPhase.STARTING] * 3, 1.5, 0),
        ([LabPhase.RESTARTING], 1.2, 0),
    ],
)
def test_idle_time_is_used_unless_a_restart_needs_it(others, idle, room):
    assert room_for([LabPhase.FAULT, *others], 2, 20 * GIB, idle) == room


@pytest.mark.parametrize(
    ("waiting", "starting", "used_gb", "room"),
    [(6, 0, 5, 1), (6, 0, 5.5, 0), (6, 1, 5, 0), (5, 0, 9, 1), (9, 0, 1, 1), (10, 0, 1, 0)],
)
def test_more_than_three_labs_share_a_core_only_while_they_are_small(waiting, starting, used_gb, room):
    phases = [LabPhase.FAULT] * waiting + [LabPhase.STARTING] * starting
    assert room_for(phases, 2, 20 * GIB, 1.5, int(used_gb * 1e9)) == room


@pytest.mark.parametrize(
    ("fault", "healed_s", "now_s", "phase"),
    [
        ("host_power_off", None, 3, LabPhase.FAULT),
        ("process_kill", None, 3, LabPhase.RESTARTING),
        ("process_kill", None, 20, LabPhase.FAULT),
        ("host_power_off", 22, 23, LabPhase.RECOVERING),
        ("host_power_off", 22, 40, LabPhase.WATCHING),
    ],
)
def test_the_phase_follows_the_fault(fault, healed_s, now_s, phase):
    faults = (LiveFault(fault, ("db1",), 2, healed_s, True),)
    assert phase_of(Live("run", "lab", "drill", "patroni", "load", 0, now_s, faults=faults)) is phase


async def test_other_labs_wait_until_one_has_started(tmp_path, monkeypatch):
    live, places = None, []

    async def run(words, _copy):
        nonlocal live
        places.append(labs.places)
        if words[1] == "sound":
            live = Live("run", "lab", "drill", "patroni", "load", 0, 1)
            places.append(labs.places)
        return SimpleNamespace(document={"error": {}}, disturbed=False)

    monkeypatch.setattr(local_labs, "_live", lambda _folder: live)
    server = SimpleNamespace(fork=lambda folder: SimpleNamespace(folder=folder, run=run))
    labs = LocalLabs(server, 4, tmp_path)
    await labs.run(["drill", "broken"])
    await labs.run(["drill", "sound"])
    assert [*places, labs.places] == [1, 1, 4, 4]


@pytest.mark.parametrize(
    ("groups", "files"),
    [
        (
            "0::/pod/app",
            {
                "pod/app/cpu.max": "max 100000",
                "pod/cpu.max": "150000 100000",
                "pod/memory.max": 3 * GIB,
                "pod/memory.stat": f"anon {GIB}\nfile {GIB}\nshmem 0",
            },
        ),
        (
            "3:cpu,cpuacct:/docker/1\n2:memory:/docker/1",
            {
                "cpu/cpu.cfs_quota_us": 150000,
                "cpu/cpu.cfs_period_us": 100000,
                "memory/memory.limit_in_bytes": 3 * GIB,
                "memory/memory.stat": f"total_rss {GIB}",
            },
        ),
    ],
)
def test_a_containers_limits_count(tmp_path, monkeypatch, groups, files):
    monkeypatch.setattr(os, "sched_getaffinity", lambda _pid: range(64))
    files = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    for name, text in {
        **files,
        "proc/self/cgroup": groups,
        "proc/meminfo": "MemAvailable: 99000000 kB",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    assert (capacity.cores(tmp_path), capacity.free_bytes(tmp_path)) == (1.5, 2 * GIB)


async def test_each_fork_reports_its_own_result_and_a_dead_server_is_an_error(tmp_path):
    with closing(ForkServer(["patroni"])) as server:
        good, bad = await asyncio.gather(
            server.fork(tmp_path).run(["validate", "patroni"]),
            server.fork(tmp_path).run(["drill", "missing"]),
        )
        assert (good.code, bad.code) == (0, 64)
        assert "missing" in bad.document["error"]["message"]
        server._process.kill()
        with pytest.raises(UnavailableError, match="has exited"):
            await server.fork(tmp_path).run(["validate", "patroni"])


async def test_a_fork_leaves_the_reports_of_ci_to_its_assessment(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTLAST_REPORTS", str(tmp_path / "reports"))
    with closing(ForkServer(["patroni"])) as server:
        refused = await server.fork(tmp_path).run(["suite", "missing"])
    assert refused.code == 64
    assert not (tmp_path / "reports").exists()

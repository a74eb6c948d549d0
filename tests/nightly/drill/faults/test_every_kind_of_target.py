"""Accepted pairs of fault and target take effect on real clusters, for each kind of host.

test_every_fault.py covers each fault on its usual target; test_every_target.py says what is accepted.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest
from labs import lab_up
from waiting import until_async

from outlast._internal.base.config import load_cluster
from outlast._internal.base.documents import JSON
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import Injection, with_defaults
from outlast._internal.drill.faults.process.process_signal import find
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.target_validation import check_injection
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.lab.interfaces.wait import wait_until_ready

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]

HEALTHY_TIMEOUT_S = 90.0
SERVER: dict[str, JSON] = {"process": "server"}


async def inject(cluster: Cluster, name: str, on: str, given: dict[str, JSON]) -> Injection:
    """Inject a fault as a drill does, and return once it has taken effect."""
    kind, rng = fault(name), random.Random(7)
    params = with_defaults(kind, given)
    await wait_until_ready(cluster, HEALTHY_TIMEOUT_S)
    check_injection(kind, on, params, cluster)
    entry = await journal.inject(kind, cluster, await resolve(on, cluster, rng), params, rng)

    async def took_effect() -> bool:
        return (await kind.effective(cluster, entry.injection)).bit is True

    await until_async(took_effect, f"{name} on {on} to take effect", 10.0)
    return entry.injection


async def heal(cluster: Cluster) -> None:
    assert (await journal.heal_all(cluster))[1] == []
    await wait_until_ready(cluster, HEALTHY_TIMEOUT_S)


async def test_the_postmaster_alone_is_paused_and_open_sessions_go_on(cluster: Cluster) -> None:
    assert isinstance(cluster, HasServers)
    await wait_until_ready(cluster, HEALTHY_TIMEOUT_S)
    (node,) = await resolve("one-standby", cluster, random.Random(7))
    host = cluster.lab.hosts[node]
    postmaster = int((host.folder / "data/postmaster.pid").read_text().split()[0])
    async with await cluster.connect(node, timeout_s=HEALTHY_TIMEOUT_S) as session:
        try:
            await inject(cluster, "process_pause", node, {"process": "postmaster"})
            assert [process.pid for process in await host.processes() if process.state == "T"] == [postmaster]
            assert len(await find(cluster, node, "postgres")) > 1
            assert await (await session.execute("SELECT 1")).fetchone() == (1,)
        finally:
            await heal(cluster)


async def test_a_list_hits_each_target_and_draws_no_host_twice(cluster: Cluster) -> None:
    try:
        injection = await inject(cluster, "process_pause", "one-standby,one-standby,dcs-member", SERVER)
    finally:
        await heal(cluster)
    nodes = {node.name for node in cluster.spec.nodes}
    assert (len(nodes & set(injection.targets)), len(set(injection.targets) - nodes)) == (2, 1)


@pytest.mark.parametrize(
    ("name", "on", "params"),
    [
        ("net_delay", "client", {}),
        pytest.param("host_frozen", "dcs-member", {}, marks=pytest.mark.slow),
        pytest.param("process_kill", "one-standby", {"process": "postmaster"}, marks=pytest.mark.slow),
        pytest.param("crash_loop", "one-standby", {"process": "postmaster"}, marks=pytest.mark.slow),
    ],
)
async def test_it_takes_effect_on_patroni(
    name: str, on: str, params: dict[str, JSON], cluster: Cluster
) -> None:
    try:
        assert (await inject(cluster, name, on, params)).targets
    finally:
        await heal(cluster)


ON_A_MONITOR: list[tuple[str, dict[str, JSON]]] = [
    ("process_pause", {"process": "postmaster"}),
    ("connections_exhausted", {}),
    ("memory_limit", {}),
    ("oom_kill", {}),
    ("net_partition", {}),
    ("host_restart", {}),
]
WITHOUT_SQL: list[tuple[str, dict[str, JSON]]] = [
    ("process_pause", SERVER),
    ("cpu_starve", {}),
    ("stop_all_start_all", {"dcs": False}),
    ("host_restart", {}),
]


@pytest.fixture
def other(preset: str, _session_state: Path) -> Iterator[Cluster]:
    with lab_up(_session_state, "targets", load_cluster(preset, ["profile=fast", "ports={}"])) as lab:
        yield lookup.attach(lab)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("preset", "on", "cases"),
    [
        ("pg_auto_failover", "monitor", ON_A_MONITOR),
        ("repmgr-witness", "witness", ON_A_MONITOR),
        ("patroni-3dcs", "haproxy", WITHOUT_SQL),
        ("pgpool", "pgpool", WITHOUT_SQL),
        ("streaming", "one-standby", [*WITHOUT_SQL, ("replay_pause", {})]),
        ("etcd", "dcs-leader", WITHOUT_SQL),
        ("raftlog", "sync-standby", WITHOUT_SQL),
    ],
)
async def test_it_takes_effect_on_other_systems(
    other: Cluster, on: str, cases: list[tuple[str, dict[str, JSON]]]
) -> None:
    for name, params in cases:
        assert (await inject(other, name, on, params)).targets
        await heal(other)

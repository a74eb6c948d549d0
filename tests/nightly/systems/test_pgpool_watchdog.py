"""Three real Pgpool-II with their watchdog, and a primary that needs a lease."""

from __future__ import annotations

import asyncio
import random
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest
from labs import lab_up
from skips import cannot, needs

from outlast._internal.base.config import load_cluster
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.base import with_defaults
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters import operation as operate
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.systems.pgpool.cluster import PgpoolCluster
from outlast._internal.systems.pgpool.releases import broken_life_check
from outlast._internal.systems.pgpool.rest.program import REST_USER
from outlast._internal.systems.pgpool.settings import MAIN_PORT
from outlast._internal.systems.pgpool.system import TOOLS

pytestmark = [pytest.mark.lab, pytest.mark.slow, needs(*TOOLS)]


@pytest.fixture(scope="module")
def _state(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    state = tmp_path_factory.mktemp("watchdog")
    spec = load_cluster("pgpool-watchdog", ["profile=fast", "pgpool.primary_lease=6"])
    cannot(broken_life_check(spec))
    with lab_up(state, "guarded", spec):
        yield state


@pytest.fixture
def cluster(_state: Path, monkeypatch: pytest.MonkeyPatch) -> PgpoolCluster:
    monkeypatch.setenv("OUTLAST_STATE", str(_state))
    found = lookup.attach("guarded")
    assert isinstance(found, PgpoolCluster)
    asyncio.run(wait_until_ready(found, 90))
    return found


async def one(cluster: PgpoolCluster, target: str) -> str:
    (name,) = await resolve(target, cluster, random.Random(0))
    return name


async def holders(cluster: PgpoolCluster) -> list[str]:
    """Return the balancers whose kernel has the virtual address."""
    read = Program("cat", ["cat", "/proc/net/fib_trie"], "log/test.log")
    return [
        host.name
        for host in cluster.balancers.hosts
        if f"-- {cluster.spec.virtual_address()}\n" in (await host.run(read, timeout_s=10)).stdout
    ]


def count(cluster: PgpoolCluster, log: str, words: str) -> int:
    """Return how often a text occurs in a log, summed over all balancers."""
    paths = [cluster.log_files(name)[log] for name in cluster.balancers.names]
    return sum(path.read_text().count(words) for path in paths if path.exists())


async def test_the_balancers_vote_and_the_failover_command_runs_once(cluster: PgpoolCluster) -> None:
    old = await one(cluster, "primary")
    counted = [
        ("pgpool", "we have got the consensus"),
        ("failover", f"called with arguments: failover {cluster.number(old)} "),
    ]
    before = [count(cluster, *what) for what in counted]
    await cluster.lab.hosts[old].power_off()

    async def unmet() -> str:
        return "" if await cluster.primary() else "nobody leads"

    await wait_for(unmet, 60, "a failover")
    await bring_back(cluster, [old])
    await wait_until_ready(cluster, 90)
    votes, commands = (count(cluster, *what) - was for what, was in zip(counted, before, strict=True))
    assert votes >= 1
    assert commands == 1


async def test_stopping_the_leaders_watchdog_moves_the_address_and_switchovers_still_work(
    cluster: PgpoolCluster,
) -> None:
    old = await one(cluster, "watchdog-leader")
    assert await holders(cluster) == [old]
    url = f"http://127.0.0.1:{cluster.published(f'{old}/rest')}/api/v1"
    async with httpx2.AsyncClient(base_url=url, timeout=scaled(120)) as api:
        given = {"username": REST_USER, "password": cluster.credentials.password(REST_USER)}
        token = (await api.post("/auth/login", json=given)).json()["access_token"]
        api.headers["Authorization"] = f"Bearer {token}"
        assert len((await api.get("/watchdog/info")).json()["members"]) == 3
        assert (await api.post("/watchdog/stop")).json()["changed"] is True
        assert (await cluster.view()).node(old).state == "without watchdog"
        assert (await api.post("/watchdog/start")).json()["changed"] is True
    await wait_until_ready(cluster, 90)
    assert await holders(cluster) == [await one(cluster, "watchdog-leader")] != [old]
    target = await one(cluster, "one-standby")
    assert await cluster.switchover(target) == target
    await wait_until_ready(cluster, 90)


async def test_a_node_joins_and_leaves_on_every_balancer(cluster: PgpoolCluster) -> None:
    added = await operate.add_node(cluster, None, print)
    await wait_until_ready(cluster, 90)
    await operate.remove_node(cluster, added.name, print)
    await wait_until_ready(cluster, 90)
    assert [len(look.backends or ()) for look in await cluster.balancers.look()] == [3, 3, 3]


async def test_a_primary_stops_without_a_majority_of_balancers_and_recovers_with_it(
    cluster: PgpoolCluster,
) -> None:
    primary = await one(cluster, "primary")
    gone = cluster.balancers.hosts[1:]
    for host in gone:
        await host.power_off()

    async def runs() -> str:
        return "it runs" if await cluster.server_pids(primary) else ""

    await wait_for(runs, 20, "the primary to stop")
    await bring_back(cluster, [host.name for host in gone])
    await wait_until_ready(cluster, 90)
    assert "the lease was not renewed" in cluster.log_files(primary)["agent"].read_text()


async def test_clients_that_are_cut_off_from_the_leader_do_not_reach_the_virtual_address(
    cluster: PgpoolCluster,
) -> None:
    client = await cluster.lab.add_host("client-1", next(cluster.spec.spare_addresses()))
    source = "import socket, sys; socket.create_connection((sys.argv[1], int(sys.argv[2])), 2)"
    argv = [sys.executable, "-c", source, str(cluster.spec.virtual_address()), str(MAIN_PORT)]

    async def complaint() -> str:
        return (await client.run(Program("connect", argv, "log/test.log"), timeout_s=30)).stderr

    leader = await one(cluster, "watchdog-leader")
    cut = fault("net_partition")
    await journal.inject(cut, cluster, (leader,), with_defaults(cut, {"peers": "clients"}), random.Random(0))
    assert "timed out" in await complaint()
    await journal.heal_all(cluster)
    assert await complaint() == ""
    await cluster.lab.remove_host("client-1")

"""Labs cut links on a kernel such as WSL2's, and Outlast names what a kernel still lacks before it starts a lab."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from limited_kernel import NO_FILTER, WSL2, imitate
from program import outlast
from skips import needs

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.net.base import CUT, Conditions, Rule

pytestmark = pytest.mark.lab

ONE, TWO, CLIENT = "pg-node-1", "pg-node-2", "client-1"
EXAMPLE = str(Path(__file__).parents[4] / "examples/patroni/patroni.yml")
in_hosts = pytest.mark.parametrize("make_netns_cluster", ["in-hosts"], indirect=True)


async def apply(net, source: str, destination: str, conditions: Conditions):
    plan = await net.plan([Rule((source,), (destination,), conditions)])
    await net.apply(plan.rules)
    return plan


@in_hosts
async def test_a_cut_outlasts_a_reboot_of_the_host_that_enforces_it(make_netns_cluster) -> None:
    async with make_netns_cluster() as cluster:
        plan = await apply(cluster.lab.net, ONE, TWO, CUT)
        assert plan.mechanisms == ("nftables drop in the receiving host",)
        await cluster.lab.hosts[TWO].power_off()
        await cluster.lab.hosts[TWO].power_on()
        assert not await cluster.reaches(ONE, TWO)
        assert await cluster.reaches(TWO, ONE)
        await cluster.lab.net.heal()
        assert await cluster.reaches(ONE, TWO)


@in_hosts
async def test_cutting_and_healing_one_link_loses_no_delayed_packet_of_another(make_netns_cluster) -> None:
    async with make_netns_cluster() as cluster:
        net = cluster.lab.net
        await apply(net, CLIENT, TWO, Conditions(delay_ms=500, jitter_ms=1))
        probe = asyncio.create_task(net.probe(CLIENT, TWO, count=20, patience_ms=3000))
        while not probe.done():
            plan = await apply(net, ONE, TWO, CUT)
            await net.heal([plan.rules[0].id])
        assert probe.result().loss_percent == 0


@in_hosts
@needs("nft")
async def test_a_cut_that_its_host_flushes_is_reported(make_netns_cluster) -> None:
    async with make_netns_cluster() as cluster:
        await apply(cluster.lab.net, ONE, TWO, CUT)
        flush = Program("nft", ["nft", "flush", "ruleset"], "log/nft.log")
        assert (await cluster.lab.hosts[TWO].run(flush, timeout_s=30)).code == 0
        with pytest.raises(HostError, match="flushed"):
            await cluster.lab.net.heal()


def test_wsl2_lacks_nothing_for_the_example_but_cannot_reset_connections(tmp_path, monkeypatch) -> None:
    imitate(WSL2, tmp_path, monkeypatch)
    plan = outlast("assess", EXAMPLE, "--dry-run", "--only", "primary-partition,tour")
    assert plan.code == 0, plan.err
    drill = outlast("drill", "rewind-wal-gone")
    assert drill.code == 64 and "CONFIG_INET_DIAG_DESTROY" in drill.err
    assert "CONFIG_INET_DIAG_DESTROY" in outlast("doctor").out


def test_the_plan_names_the_missing_kernel_option(tmp_path, monkeypatch) -> None:
    imitate(NO_FILTER, tmp_path, monkeypatch)
    assert "CONFIG_NF_TABLES_IPV4" in outlast("assess", EXAMPLE, "--dry-run").out
    step = outlast("assess", EXAMPLE, "--dry-run", "--only", "tour-db1-to-db2")
    assert step.code == 64 and "CONFIG_NF_TABLES_IPV4" in step.err

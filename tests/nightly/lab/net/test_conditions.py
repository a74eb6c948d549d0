"""Every network condition on real links: it is measured, verified by its fault, and gone after healing."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
from collections.abc import Sequence
from pathlib import Path

import pytest
from waiting import until_async

from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.drill.faults.network.net_blackhole import NetBlackhole
from outlast._internal.drill.faults.network.net_corrupt import NetCorrupt
from outlast._internal.drill.faults.network.net_delay import NetDelay
from outlast._internal.drill.faults.network.net_duplicate import NetDuplicate
from outlast._internal.drill.faults.network.net_jitter import NetJitter
from outlast._internal.drill.faults.network.net_loss import NetLoss
from outlast._internal.drill.faults.network.net_rate import NetRate
from outlast._internal.drill.faults.network.net_slow_close import NetSlowClose
from outlast._internal.lab.hosts.residue import take_census
from outlast._internal.lab.net.base import NETEM_DELAY_MS_MAX, Conditions, KernelPart, Rule

pytestmark = [pytest.mark.lab, pytest.mark.alone]

ONE, TWO, DCS, CLIENT = "pg-node-1", "pg-node-2", "etcd-node-1", "client-1"

FAULTS = [
    pytest.param(NetDelay(), {"delay_ms": 40}, id="delay"),
    pytest.param(NetJitter(), {"delay_ms": 30, "jitter_ms": 10}, id="jitter"),
    pytest.param(NetJitter(), {"delay_ms": 30, "jitter_ms": 10, "reorder": True}, id="reorder"),
    pytest.param(NetLoss(), {"loss_percent": 20}, id="loss"),
    pytest.param(NetDuplicate(), {"duplicate_percent": 25}, id="duplicate"),
    pytest.param(NetCorrupt(), {"corrupt_percent": 10}, id="corrupt"),
    pytest.param(NetRate(), {"rate_kbit": 2000}, id="rate"),
    pytest.param(NetBlackhole(), {}, id="blackhole"),
    pytest.param(NetSlowClose(), {"delay_ms": 200}, id="slow-close"),
]
every_fault = pytest.mark.parametrize(("fault", "params"), FAULTS)
one_of_each_mechanism = pytest.mark.parametrize(
    ("fault", "params"),
    [
        pytest.param(
            *case.values, id=case.id, marks=[] if case.id in ("delay", "loss", "rate") else pytest.mark.slow
        )
        for case in FAULTS
    ],
)
"""One case for each mechanism: a queue, a rule and a token bucket. ``make proof`` runs the others."""


async def looks_clear(cluster, source: str, destination: str) -> bool:
    """Whether a link delivers every packet intact and without delay."""
    net = cluster.lab.net
    found = await net.probe(source, destination, count=300, interval_ms=0.2, patience_ms=200)
    talk = await net.converse(source, destination)
    rate = await net.probe_rate(source, destination, duration_ms=100)
    return (
        (found.received, found.duplicates, found.corrupted, found.overtaken) == (300, 0, 0, 0)
        and found.delay_ms < 10
        and talk.answer_ms is not None
        and talk.close_ms is not None
        and talk.close_ms < 100
        and rate.rate_kbit is not None
        and rate.rate_kbit > 20_000
    )


async def is_clear(cluster, source: str, destination: str) -> bool:
    """Like ``looks_clear``, but tolerates a machine that is briefly busy."""
    for _ in range(5):
        if await looks_clear(cluster, source, destination):
            return True
    return False


@every_fault
async def test_a_fault_affects_only_the_targets_links_and_is_gone_after_healing(
    make_cluster, fault, params
) -> None:
    async with make_cluster() as cluster:
        assert fault.unavailable_reason(cluster) is None
        assert await is_clear(cluster, ONE, TWO)
        injection = await cluster.inject(fault, ONE, **params)
        effect = await cluster.effect(fault, injection)
        assert effect.bit, effect.words
        assert not await looks_clear(cluster, ONE, TWO)
        assert not await looks_clear(cluster, ONE, CLIENT)
        assert await is_clear(cluster, TWO, DCS)
        await cluster.heal(fault, injection)
        assert (await fault.restored(cluster, injection)).bit
        for link in ((ONE, TWO), (TWO, ONE), (ONE, CLIENT)):
            assert await is_clear(cluster, *link)


@one_of_each_mechanism
async def test_no_effect_is_reported_if_the_kernel_never_got_the_rules(
    make_cluster, monkeypatch, fault, params
) -> None:
    async with make_cluster() as cluster:
        kept: list[Rule] = []

        async def apply(rules: Sequence[Rule]) -> None:
            kept[:] = rules

        async def active() -> tuple[Rule, ...]:
            return tuple(kept)

        monkeypatch.setattr(cluster.lab.net, "apply", apply)
        monkeypatch.setattr(cluster.lab.net, "active", active)
        injection = await cluster.inject(fault, ONE, **params)
        effect = await cluster.effect(fault, injection)
        assert effect.bit is False, effect.words


@one_of_each_mechanism
async def test_a_fault_survives_a_host_restart(make_cluster, fault, params) -> None:
    async with make_cluster() as cluster:
        injection = await cluster.inject(fault, ONE, peers=TWO, **params)
        for host in (ONE, TWO):
            await cluster.lab.hosts[host].power_off()
            await cluster.lab.hosts[host].power_on()
        effect = await cluster.effect(fault, injection)
        assert effect.bit, effect.words
        await cluster.heal(fault, injection)
        assert await is_clear(cluster, ONE, TWO)


async def test_a_fault_can_be_healed_while_its_host_is_off(make_cluster) -> None:
    async with make_cluster() as cluster:
        injection = await cluster.inject(NetDelay(), ONE)
        await cluster.lab.hosts[ONE].power_off()
        assert (await cluster.effect(NetDelay(), injection)).bit is None
        await cluster.heal(NetDelay(), injection)
        await cluster.lab.hosts[ONE].power_on()
        assert await is_clear(cluster, ONE, TWO)


async def test_a_delay_can_apply_to_one_direction(make_cluster) -> None:
    async with make_cluster() as cluster:
        injection = await cluster.inject(NetDelay(), ONE, direction="in", delay_ms=50)
        net = cluster.lab.net
        assert (await net.probe(TWO, ONE)).delay_ms >= 50
        assert (await net.probe(ONE, TWO)).delay_ms < 40
        await cluster.heal(NetDelay(), injection)


async def test_a_delay_can_apply_to_selected_ports(make_cluster) -> None:
    async with make_cluster() as cluster:
        injection = await cluster.inject(NetDelay(), ONE, ports="5432, 2379", delay_ms=50)
        net = cluster.lab.net
        assert (await net.probe(TWO, ONE, port=5432)).delay_ms >= 50
        assert (await net.probe(TWO, ONE, port=8008)).delay_ms < 40
        assert (await cluster.effect(NetDelay(), injection)).bit
        await cluster.heal(NetDelay(), injection)


async def test_several_faults_on_one_link_add_up_and_heal_one_by_one(make_cluster) -> None:
    async with make_cluster() as cluster:
        net = cluster.lab.net
        first = await cluster.inject(NetDelay(), ONE, delay_ms=30)
        second = await cluster.inject(NetDelay(), TWO, delay_ms=20)
        third = await cluster.inject(NetLoss(), ONE, loss_percent=50)
        found = await net.probe(ONE, TWO, count=100)
        assert found.delay_ms >= 50
        assert 20 <= found.received <= 80
        await NetLoss().heal(cluster, third)
        await NetDelay().heal(cluster, first)
        found = await net.probe(ONE, TWO, count=100)
        assert found.received == 100
        assert 20 <= found.delay_ms < 50
        await cluster.heal(NetDelay(), second)
        assert await is_clear(cluster, ONE, TWO)


async def test_packets_in_flight_arrive_after_healing(make_netns_cluster) -> None:
    async with make_netns_cluster() as cluster:
        injection = await cluster.inject(NetDelay(), ONE, delay_ms=60_000)
        probing = asyncio.create_task(cluster.lab.net.probe(TWO, ONE, count=50, patience_ms=2000))
        await until_async(lambda: held_packets(cluster) >= 10, "packets to be held back")
        await cluster.heal(NetDelay(), injection)
        assert (await probing).received == 50


async def test_a_short_delay_uses_netem_if_available_and_healing_loses_no_packet(
    make_netns_cluster,
) -> None:
    async with make_netns_cluster() as cluster:
        net = cluster.lab.net
        has_netem = net.mechanisms()[KernelPart.NETEM] is None
        plan = await net.plan([Rule((TWO,), (ONE,), Conditions(delay_ms=200))])
        assert ["netem" in words for words in plan.mechanisms] == [has_netem]
        await net.apply(plan.rules)
        stream = asyncio.create_task(net.probe(TWO, ONE, count=100, interval_ms=10, patience_ms=2000))
        assert (await net.probe(TWO, ONE, count=3)).delay_ms >= 200
        assert bool(queue_workers(cluster)) != has_netem
        await net.heal(plan.ids)
        assert (await stream).received == 100


async def test_a_dead_queue_worker_is_reported_and_lets_packets_pass(make_netns_cluster) -> None:
    async with make_netns_cluster() as cluster:
        injection = await cluster.inject(NetDelay(), ONE, direction="in", delay_ms=2 * NETEM_DELAY_MS_MAX)
        await until_async(lambda: queue_workers(cluster), "what holds packets back to have its name")
        (worker,) = queue_workers(cluster)
        os.kill(worker, signal.SIGKILL)

        async def passes() -> bool:
            return bool((await cluster.lab.net.probe(TWO, ONE)).delay_ms < 40)

        await until_async(passes, "packets to pass", 5)
        assert (await cluster.effect(NetDelay(), injection)).bit is False
        with pytest.raises(HostError, match="exited early"):
            await NetDelay().heal(cluster, injection)
        await cluster.heal(NetDelay(), injection)


def queue_workers(cluster) -> list[int]:
    everyone = [int(entry.name) for entry in Path("/proc").iterdir() if entry.name.isdecimal()]
    return [pid for pid in everyone if is_worker(pid, cluster)]


def held_packets(cluster) -> int:
    """Return how many packets wait for a verdict in this lab: the third column of each host's nfnetlink_queue."""
    queues = {}
    for pid, _ticks in take_census(cluster.lab.folder).processes:
        with contextlib.suppress(OSError):  # it has ended
            network = Path(f"/proc/{pid}/ns/net").readlink()
            queues[network] = Path(f"/proc/{pid}/net/netfilter/nfnetlink_queue").read_text()
    return sum(int(line.split()[2]) for queue in queues.values() for line in queue.splitlines())


def is_worker(pid: int, cluster) -> bool:
    """Whether a process is a queue worker of this lab."""
    try:
        name, _, rest = Path(f"/proc/{pid}/stat").read_text().partition("(")[2].rpartition(")")
        return name.startswith("lab-queues") and parent_of(int(rest.split()[1])) == cluster.lab.init_pid
    except OSError:
        return False


def parent_of(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


async def test_refused_rules_change_nothing(make_cluster) -> None:
    async with make_cluster() as cluster:
        with pytest.raises(HostError, match="unknown host"):
            await cluster.lab.net.plan([Rule((ONE,), ("nobody",))])
        with pytest.raises(HostError, match="IDs returned by net_plan"):
            await cluster.lab.net.apply([Rule((ONE,), (TWO,))])
        with pytest.raises(ConfigError, match="would have no effect"):
            await cluster.inject(NetDelay(), ONE, delay_ms=0)
        with pytest.raises(ConfigError, match="must be from 0 to 100"):
            await cluster.inject(NetLoss(), ONE, loss_percent=140)
        assert await cluster.lab.net.active() == ()

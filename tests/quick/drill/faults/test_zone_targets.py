"""Faults aimed at zones and links, on top of the links' own conditions."""

from __future__ import annotations

import random
from itertools import permutations
from types import SimpleNamespace
from typing import Any

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.base import Injection, with_defaults
from outlast._internal.drill.faults.network.net_delay import NetDelay
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.targets import aimed_params, resolve
from outlast._internal.lab.clusters.zone_links import apply_links
from outlast._internal.lab.net.base import Conditions, Link, Rule
from outlast._internal.testing.fake_net import FakeNet


async def zoned(link: str = "{delay: 20ms}") -> Any:
    spec = load_cluster(
        "patroni", ["zones={eu-1: [pg-node-1, etcd-node-1], us: [pg-node-2]}", f"links.us-eu-1={link}"]
    )
    hosts = dict.fromkeys(member.name for member in spec.members())
    cluster: Any = SimpleNamespace(spec=spec, lab=SimpleNamespace(hosts=hosts, net=FakeNet(hosts)))
    await apply_links(cluster)
    return cluster


async def inject(cluster: Any, name: str, on: str, **given: Any) -> Injection:
    kind, rng = fault(name), random.Random(1)
    params = aimed_params(on, with_defaults(kind, given), cluster)
    injection = await kind.prepare(cluster, await resolve(on, cluster, rng), params, rng)
    await kind.act(cluster, injection)
    return injection


OUT = {("pg-node-1", "pg-node-2"), ("etcd-node-1", "pg-node-2")}
BACK = {(there, here) for here, there in OUT}


@pytest.mark.parametrize(
    ("kind", "cut"), [("isolate", OUT | BACK), ("one-way-out", OUT), ("one-way-in", BACK)]
)
async def test_only_the_link_is_cut_and_healing_leaves_its_delay(
    kind: str, cut: set[tuple[str, str]]
) -> None:
    cluster = await zoned()
    net, pairs = cluster.lab.net, list(permutations(cluster.lab.hosts, 2))
    injection = await inject(cluster, "net_partition", "link:eu-1-us", kind=kind)
    assert {pair for pair in pairs if not (await net.probe(*pair)).reaches} == cut
    effect = await fault("net_partition").effective(cluster, injection)
    assert ("is still open" in effect.words) == (kind != "isolate")
    await fault("net_partition").heal(cluster, injection)
    assert {pair for pair in pairs if (await net.probe(*pair)).delay_ms >= 20} == OUT | BACK


async def test_links_that_are_applied_again_do_not_add_up() -> None:
    cluster = await zoned()
    await apply_links(cluster)
    assert len(await cluster.lab.net.active()) == 2


async def test_a_links_own_delay_does_not_pass_for_a_fault() -> None:
    never_applied = Rule((), (), Conditions(delay_ms=10))
    effect = await NetDelay().judge(await zoned(), Link("pg-node-1", "pg-node-2"), never_applied, None)
    assert effect.bit is False


async def test_added_loss_is_detected_on_an_already_lossy_link() -> None:
    cluster = await zoned("{loss: 30%}")
    assert (await fault("net_loss").effective(cluster, await inject(cluster, "net_loss", "link:us-eu-1"))).bit


@pytest.mark.parametrize(
    ("name", "on", "given", "words"),
    [
        ("host_power_off", "link:us-eu-1", {}, "only network faults"),
        ("host_power_off", "zone:asia", {}, "zone:asia does not exist"),
        ("net_delay", "link:us-eu-1", {"peers": "dcs"}, "both ends"),
        ("net_partition", "link:us-eu-1", {"kind": "halves"}, "kind=halves"),
    ],
)
async def test_an_invalid_zone_or_link_target_is_rejected(
    name: str, on: str, given: dict[str, str], words: str
) -> None:
    with pytest.raises(ConfigError, match=words):
        await inject(await zoned(), name, on, **given)

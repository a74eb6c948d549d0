"""Which addresses a partition cuts in a pod."""

from __future__ import annotations

import random
from typing import Any

from outlast._internal.drill.faults.network.link_fault import around
from outlast._internal.drill.faults.network.net_partition import Hosts, partition
from outlast._internal.lab.net.base import CUT, Packets, Rule
from outlast._internal.places.kubernetes.cut_peers import DCS, PodPeers
from outlast._internal.places.kubernetes.pod import Pod


def pod(name: str, address: str, role: str) -> Pod:
    return Pod.of({"metadata": {"name": name, "labels": {"role": role}}, "status": {"podIP": address}})


def service(name: str, address: str, **selector: str) -> dict[str, Any]:
    spec = {"clusterIP": address, "selector": selector, "ports": [{"port": 6432, "targetPort": 5432}]}
    return {"metadata": {"name": name}, "spec": spec}


PODS = {
    "a": pod("a", "10.1.0.1", "primary"),
    "b": pod("b", "10.1.0.2", "replica"),
    "c": pod("c", "10.1.0.3", "replica"),
}
PEERS = PodPeers(
    dict.fromkeys(PODS, 5432),
    [("10.96.0.1", 443), ("192.168.0.1", 6443)],
    [
        service("rw", "10.96.0.7", role="primary"),
        service("headless", "None", role="primary"),
        service("shop", "10.96.0.8", role="web"),
    ],
)
API = {("10.96.0.1", (443,)), ("192.168.0.1", (6443,))}


def kind(name: str) -> list[Rule]:
    return partition(Hosts(tuple(PODS), (DCS,), (), ()), ("b",), name, "none", random.Random(0))


def cut(
    rules: list[Rule], pods: dict[str, Pod] = PODS, *, usual_ports: bool = True
) -> tuple[set[object], set[object]]:
    """Return the far ends of what b may not send, and of what it may not receive."""
    links = [link.rule for link in PEERS.links(rules, "b", pods, usual_ports=usual_ports)]
    return (
        {(rule.destinations[0], rule.ports) for rule in links if rule.sources == ("10.1.0.2",)},
        {(rule.sources[0], rule.ports) for rule in links if rule.destinations == ("10.1.0.2",)},
    )


def test_an_isolated_standby_loses_its_peers_their_service_and_only_the_ports_of_the_api_server() -> None:
    ends = {("10.1.0.1", ()), ("10.1.0.3", ()), ("10.96.0.7", (6432,)), *API}
    assert cut(kind("isolate")) == (ends, ends)
    assert cut(kind("one-way-out")) == (ends, set())


def test_the_narrow_kinds_leave_the_rest_open() -> None:
    assert cut(kind("dcs-only")) == (API, API)
    ends = {("10.1.0.1", (5432,)), ("10.1.0.3", (5432,)), ("10.96.0.7", (6432,))}
    assert cut(kind("replication-only")) == (ends, ends)


def test_a_peer_without_an_address_is_left_out() -> None:
    sent, _received = cut(kind("replication-only"), PODS | {"c": pod("c", "", "replica")})
    assert sent == {("10.1.0.1", (5432,)), ("10.96.0.7", (6432,))}


def test_a_black_hole_keeps_to_the_stated_peers_and_ports() -> None:
    rules = around(("b",), ("c", DCS), "out", CUT, (8008,), Packets.DATA)
    assert cut(rules, usual_ports=False) == ({("10.1.0.3", (8008,))}, set())

"""What an attached cluster's file alone says about a drill."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.base.config.loader import stored_drill
from outlast._internal.places.attached.refusals import RefusalKind, drill_refusal
from outlast._internal.places.attached.spec import AttachedSpec

NODES = ("db1", "db2", "db3")
HOSTS = [
    {"name": "db1", "units": {"patroni": "patroni", "etcd": "etcd"}},
    {"name": "db2", "units": {"patroni": "patroni", "etcd": "etcd"}},
    {"name": "db3", "units": {"patroni": "patroni"}},
    {"name": "dcs1", "units": {"etcd": "etcd"}},
    {
        "name": "lb1",
        "units": {"haproxy": "haproxy", "keepalived": "keepalived"},
        "virtual_addresses": ["192.0.2.10"],
        "shared": {"haproxy": "it also routes to billing"},
    },
]


def cluster(**keys: Any) -> AttachedSpec:
    nodes = [{"name": name, "host": name, "api": f"http://{name}:8008"} for name in NODES]
    usual = {"name": "staging", "manager": "patroni", "nodes": nodes, "hosts": HOSTS}
    return AttachedSpec(**usual | {"allow": ["load", "faults=all"]} | keys)


def step(fault: str, on: str, at: float = 1, heal: object = 5, **params: object) -> dict[str, Any]:
    return {"at": at, "fault": fault, "on": on, "heal": heal, "params": params}


def refusal_of(attached: AttachedSpec, *steps: dict[str, Any], **keys: Any) -> RefusalKind | None:
    document = {"name": "d", "workload": {"append": {}}, "timeline": list(steps), "duration": 60, **keys}
    refusal = drill_refusal(attached, stored_drill(document, "d"))
    return refusal and refusal.kind


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ([step("host_power_off", "primary")], None),
        ([step("process_kill", "entry-host", process="keepalived")], None),
        ([step("process_kill", "entry-host", process="haproxy")], RefusalKind.SHARED),
        ([step("host_shutdown", "lb1")], RefusalKind.SHARED),
        ([step("net_partition", "entry-host")], RefusalKind.SHARED),
        ([step("service_stop", "db3", process="etcd")], RefusalKind.NOT_OFFERED),
        ([step("dcs_kill", "dcs-majority")], RefusalKind.NOT_OFFERED),
        ([step("host_power_off", "primary", heal="never")], RefusalKind.NOT_OFFERED),
        ([step("net_partition", "primary", clients="cut")], RefusalKind.NOT_OFFERED),
        ([step("host_power_off", "db1"), step("host_power_off", "db3", 2)], RefusalKind.LIMITS),
        ([step("host_power_off", "db1"), step("host_power_off", "db3", 7)], None),
        ([step("host_power_off", "dcs1"), step("host_power_off", "primary", 2)], RefusalKind.LIMITS),
        ([step("host_power_off", "dcs1"), step("process_kill", "primary", 2)], None),
    ],
)
def test_each_drill_is_refused_for_its_own_reason(
    steps: list[dict[str, Any]], expected: RefusalKind | None
) -> None:
    assert refusal_of(cluster(), *steps) is expected


def test_only_naming_a_shared_host_allows_its_faults() -> None:
    reboot = step("host_shutdown", "lb1")
    assert refusal_of(cluster(allow=["load", "faults=all", "shared=lb1"]), reboot) is None
    assert refusal_of(cluster(allow=["load", "shared=lb1"]), reboot) is RefusalKind.PERMISSION


def test_no_limit_allows_taking_the_quorum_of_the_dcs() -> None:
    both = step("process_kill", "db1,db2", process="etcd")
    assert refusal_of(cluster(limits={"nodes": 3}), both) is RefusalKind.LIMITS


def test_sequential_faults_are_never_active_together() -> None:
    reboots = [step("host_shutdown", name, at, 10) for at, name in enumerate(NODES, 1)]
    assert refusal_of(cluster(), *reboots, sequential=True) is None


def test_every_host_is_a_member_of_the_cluster() -> None:
    spec = cluster().cluster()
    assert [member.name for member in spec.dcs] == ["db1", "db2", "dcs1"]
    assert [member.name for member in spec.members()] == [*NODES, "dcs1", "lb1"]

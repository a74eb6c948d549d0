"""The host checks on an attached cluster: which machines they judge, and which errors refuse a failover."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.base.errors import HostError
from outlast._internal.deployment.facts.checks import problems_of
from outlast._internal.deployment.facts.model import (
    ClusterFacts,
    ConnectionFact,
    DisabledRoute,
    LoginFact,
    ObservedHost,
    PermissionFact,
    ProcessFact,
    QuorumFact,
    UnitFact,
    WatchdogFact,
)
from outlast._internal.deployment.facts.services import LiveHost
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.places.attached import host_facts
from outlast._internal.places.attached.failover_obstacles import obstacles
from outlast._internal.places.attached.faults import guard
from outlast._internal.places.attached.host_facts import NodeHosts, observe_nodes
from outlast._internal.places.attached.spec import AttachedNode
from outlast._internal.places.attached.watchdog_resets import reset_warnings
from outlast._internal.systems.patroni.attachment import PatroniAttachment


def host(name: str, programs: Sequence[str] = ("postgres", "patroni"), **facts: Any) -> ObservedHost:
    facts.setdefault("units", [UnitFact(one, one, "running", is_enabled=True) for one in programs])
    return ObservedHost(name, processes=[ProcessFact(one, "postgres", one) for one in programs], **facts)


def cannot_run(program: str, setting: str) -> list[PermissionFact]:
    return [PermissionFact(program, "postgres", "run", "/opt/script", setting, "its mode is 700")]


@pytest.mark.parametrize(
    ("broken", "loses_host", "ruled_out"),
    [
        (host("b", permissions=cannot_run("patroni", "pre_promote")), False, "b"),
        (host("a", permissions=cannot_run("patroni", "pre_promote")), False, ""),
        (host("b", permissions=cannot_run("postgres", "archive_command")), False, ""),
        (host("b", permissions=cannot_run("postgres", "restore_command")), False, "b"),
        (
            host("b", watchdog=WatchdogFact("required", "/dev/watchdog", False, "it does not exist")),
            False,
            "b",
        ),
        (host("b", ["postgres"], units=[UnitFact("patroni", "patroni", "stopped", True)]), False, "b"),
        (host("b", connections=[ConnectionFact("c", 5432, "postgres", "timed out")]), False, "c"),
        (host("b", logins=[LoginFact("c", "replication", "replicator", "no entry")]), False, "c"),
        (host("a", disabled_routes=[DisabledRoute("haproxy", "primary/c", "MAINT")]), False, "c"),
        (host("c", unlike_pooler_users=["app"]), False, "c"),
        (host("a", quorum=QuorumFact(3, 2)), True, "bc"),
        (host("a", quorum=QuorumFact(3, 2)), False, ""),
        (host("b", quorum=QuorumFact(3, 2)), True, ""),
    ],
)
def test_an_error_rules_out_the_standbys_that_it_affects(
    broken: ObservedHost, loses_host: bool, ruled_out: str
) -> None:
    hosts = {name: host(name) for name in "abc"} | {broken.name: broken}
    found = NodeHosts(hosts, problems_of(list(hosts.values())))
    assert any(problem.is_error for problem in found.problems)
    standbys = [AttachedNode(name=name, host=name) for name in "bc"]
    assert [one.name for one in standbys if obstacles(found, "a", one, loses_host=loses_host)] == list(
        ruled_out
    )


class ScriptedMachines:
    """Each machine runs another cluster's server and Patroni, which started before the node's own."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.access = {name: MachineAccess((name,)) for name in "abc"}
        self.networks = {name: name for name in "abc"}
        self.pids = {"systemd": [1], "patroni of /own": [21]}
        self.surveyed: list[str] = []
        self.observed: list[LiveHost] = []
        monkeypatch.setattr(host_facts, "survey", self._survey)
        monkeypatch.setattr(host_facts, "observe", self._observe)

    async def facts(self, node: str) -> Mock:
        if node not in self.networks:
            raise HostError(f"{node}: PostgreSQL is not running on the machine")
        return Mock(network=self.networks[node], data_directory="/own")

    async def agent(self, _node: str) -> Mock:
        return Mock(ask=AsyncMock(side_effect=lambda _op, which: [(pid, "S", 0) for pid in self.pids[which]]))

    async def _survey(self, access: MachineAccess) -> LiveHost:
        self.surveyed.append(access.via[0])
        facts = host("localhost", ["postgres", "patroni"] * 2)
        services: Any = [
            Mock(fact=fact, pid=pid, directory="/own" if pid >= 20 else "/other")
            for fact, pid in zip(facts.processes, (10, 11, 20, 21), strict=True)
        ]
        return LiveHost(access, facts, "", is_root=True, services=services)

    async def _observe(self, hosts: Sequence[LiveHost]) -> ClusterFacts:
        self.observed = list(hosts)
        return ClusterFacts(observed_at="", hosts=[one.facts for one in hosts])


@pytest.fixture
def machines(monkeypatch: pytest.MonkeyPatch) -> Any:
    return ScriptedMachines(monkeypatch)


async def test_another_cluster_on_the_machine_is_ignored(machines: Any) -> None:
    found = await observe_nodes(machines, ["a", "b"], node_count=3)
    assert (list(found.hosts), found.problems, found.unchecked) == (["a", "b"], [], {})
    assert machines.surveyed == ["a", "b"]
    assert [service.pid for service in machines.observed[0].services] == [20, 21]


async def test_a_manager_of_uncertain_ownership_is_not_judged(machines: Any) -> None:
    machines.pids["patroni of /own"] = []
    found = await observe_nodes(machines, ["a"], node_count=1)
    assert not found.hosts and "may belong to another cluster" in found.unchecked["a"]


@pytest.mark.parametrize(
    ("networks", "systemd", "checked", "reason"),
    [
        ({"a": "one", "b": "one", "c": "two"}, [1], "c", "several nodes share"),
        ({"b": "one", "c": "two"}, [1], "bc", "not running on the machine"),
        ({"a": "one", "b": "two", "c": "three"}, [900], "", "does not run systemd"),
    ],
)
async def test_an_unsuitable_machine_is_not_checked(
    machines: Any, networks: dict[str, str], systemd: list[int], checked: str, reason: str
) -> None:
    machines.networks, machines.pids["systemd"] = networks, systemd
    found = await observe_nodes(machines, ["a", "b", "c"], node_count=3)
    assert machines.surveyed == list(found.hosts) == list(checked)
    assert reason in found.unchecked["a"] and not found.problems


@pytest.mark.parametrize(
    ("fault", "breaks", "on", "observes"),
    [
        ("process_kill", True, "primary", True),
        ("process_kill", True, "minority", True),
        ("process_kill", True, "one-standby", False),
        ("backend_terminate", False, "primary", False),
        ("switchover", False, "primary", True),
    ],
)
async def test_hosts_are_observed_before_the_workload_only_if_a_step_may_need_a_failover(
    monkeypatch: pytest.MonkeyPatch, fault: str, breaks: bool, on: str, observes: bool
) -> None:
    monkeypatch.setattr(guard, "observe_once", observe_once := AsyncMock())
    guarded = AsyncMock(_breaks=breaks, unavailable_reason=Mock(return_value=None))
    guarded.name = fault
    await guard.GuardedFault.set_up(guarded, Mock(), on, {})
    assert observe_once.await_count == observes


ARMED = WatchdogFact("automatic", "/dev/watchdog", exists=True, is_armed=True)


@pytest.mark.parametrize(
    ("watchdog", "fault", "process", "target", "expected"),
    [
        (ARMED, "process_kill", "manager", "a", "/dev/watchdog will reset"),
        (ARMED, "process_pause", "patroni", "a", "/dev/watchdog will reset"),
        (ARMED, "host_frozen", "", "a", "/dev/watchdog will reset"),
        (ARMED, "process_pause", "postgres", "a", "/dev/watchdog may reset"),
        (ARMED, "process_kill", "postgres", "a", ""),
        (ARMED, "net_partition", "", "a", ""),
        (WatchdogFact("automatic", "/dev/watchdog", False, "it does not exist"), "host_frozen", "", "a", ""),
        (None, "host_power_off", "", "a", "a watchdog may reset"),
        (None, "host_power_off", "", "b", ""),
    ],
)
async def test_a_dry_run_warns_of_a_watchdog_reset(
    watchdog: WatchdogFact | None, fault: str, process: str, target: str, expected: str
) -> None:
    cluster = Mock(
        attached=Mock(attachment=PatroniAttachment(), hooks={}),
        node_hosts=NodeHosts({target: host(target, watchdog=watchdog)}),
        primary=AsyncMock(return_value="a"),
    )
    lines = await reset_warnings(cluster, fault, [target], {"process": process})
    assert [expected in line for line in lines] == ([True] if expected else [])

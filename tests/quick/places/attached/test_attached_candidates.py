"""Patroni's state decides which streaming standbys count as failover candidates."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.deployment.facts.model import ObservedHost
from outlast._internal.deployment.facts.problem import FactProblem
from outlast._internal.lab.interfaces.http import Answer
from outlast._internal.places.attached import candidates
from outlast._internal.places.attached.candidates import FailoverCandidates, NoCandidateError, find_candidates
from outlast._internal.places.attached.failover_checks import examine_failover
from outlast._internal.places.attached.faults.guard import GuardedFault
from outlast._internal.places.attached.host_facts import NodeHosts
from outlast._internal.places.attached.spec import AttachedNode
from outlast._internal.systems.patroni.attachment import PatroniManager

NODES = [AttachedNode(name=name, host=name, api=f"http://{name}") for name in "abc"]
VIEW = Mock(primary="a", paused=False, nodes=[SimpleNamespace(name=name, healthy=True) for name in "abc"])
ASYNC = {"b": "replica", "c": "replica"}
SYNC = ASYNC | {"c": "sync_standby"}


class ScriptedPatroni(PatroniManager):
    """Lists each set of roles in turn and repeats the last. Without any, it does not answer."""

    def __init__(self, mode: object, *roles: dict[str, str]) -> None:
        super().__init__({node.name: node.api for node in NODES})
        self.mode, self.roles = mode, list(roles)
        self.statuses: dict[str, dict[str, object] | None] = {}

    async def _get(self, name: str, path: str, timeout_s: float = 0) -> Answer:
        if not self.roles:
            raise ConnectionRefusedError("refused")
        if path == "/config":
            return Answer(200, {"synchronous_mode": self.mode, "loop_wait": 10 * (len(self.roles) - 1)})
        if path == "/patroni":
            if (status := self.statuses.get(name, {})) is None:
                raise ConnectionRefusedError("refused")
            return Answer(200, {"role": "replica", "patroni": {"name": f"member-{name}"}} | status)
        roles = self.roles.pop(0) if self.roles[1:] else self.roles[0]
        return Answer(200, {"members": [{"name": one, "role": role} for one, role in roles.items()]})


@pytest.fixture(autouse=True)
def _every_standby_replays(monkeypatch: pytest.MonkeyPatch) -> None:
    async def replays(_cluster: object, _primary: str, name: str, found: FailoverCandidates) -> None:
        found.proven.append(name)

    monkeypatch.setattr(candidates, "_test", replays)


def cluster_of(mode: object, *roles: dict[str, str]) -> Any:
    return Mock(
        witnesses=[ScriptedPatroni(mode, *roles)],
        attached=Mock(nodes=NODES, manager="patroni"),
        machines=Mock(broken=[]),
        node_hosts=None,
        view=AsyncMock(return_value=VIEW),
    )


@pytest.mark.parametrize(
    ("mode", "roles", "proven", "failed"),
    [
        (False, [ASYNC], "bc", ""),
        (True, [ASYNC], "", ""),
        (True, [SYNC], "c", ""),
        (True, [ASYNC, SYNC], "c", ""),
        ("quorum", [ASYNC | {"b": "quorum_standby"}], "b", ""),
        (False, [{"b": "replica"}], "b", "c"),
        (False, [{"b": "replica", "member-c": "replica"}], "bc", ""),
    ],
)
async def test_only_what_patroni_would_promote_is_a_candidate(
    mode: object, roles: list[dict[str, str]], proven: str, failed: str
) -> None:
    found = await find_candidates(cluster_of(mode, *roles), VIEW)
    assert (found.proven, list(found.failed)) == (list(proven), list(failed))


@pytest.mark.parametrize(
    ("status", "proven"),
    [
        ({"watchdog_failed": True, "patroni": {"name": "b"}}, "c"),
        ({"watchdog_failed": True, "patroni": {"version": "3.0.2"}}, "c"),
        ({"watchdog_failed": True, "patroni": {"name": "a"}}, "bc"),  # a proxy led to another member
        ({"watchdog_failed": True, "patroni": {"version": "3.0.2"}, "role": "master"}, "bc"),
        (None, "bc"),
    ],
)
async def test_a_standby_that_reports_a_failed_watchdog_is_not_a_candidate(
    status: dict[str, object] | None, proven: str
) -> None:
    cluster = cluster_of(False, ASYNC)
    cluster.witnesses[0].statuses["b"] = status
    found = await find_candidates(cluster, VIEW)
    assert found.proven == list(proven)
    assert ("Patroni on b reports watchdog_failed" in found.refusal("b")) == ("b" not in proven)


async def test_a_refusal_names_the_errors_of_both_the_api_and_the_host() -> None:
    cluster = cluster_of(True, SYNC)
    cluster.witnesses[0].statuses["c"] = {"watchdog_failed": True, "patroni": {"name": "c"}}
    cluster.node_hosts = NodeHosts(
        {"c": ObservedHost("c")}, [FactProblem("disk-full", "c", {"megabytes": 3})]
    )
    refusal = (await find_candidates(cluster, VIEW)).refusal()
    assert "reports watchdog_failed" in refusal and "only 3 MB" in refusal


async def test_patroni_3_takes_quorum_for_off() -> None:
    cluster = cluster_of("quorum", ASYNC)
    cluster.witnesses[0].statuses["a"] = {"patroni": {"version": "3.0.2"}}
    assert (await find_candidates(cluster, VIEW)).proven == ["b", "c"]


@pytest.mark.parametrize(
    ("roles", "status", "expected"),
    [
        (SYNC, {}, []),
        (SYNC, {"watchdog_failed": True, "patroni": {"name": "b"}}, [("watchdog-failed", "bad")]),
        (SYNC, None, [("promotion", "note")]),
        (ASYNC, {}, [("no-sync-standby", "bad")]),
        (ASYNC | {"not-attached": "sync_standby"}, {}, []),
    ],
)
async def test_doctor_reports_what_the_api_shows(
    roles: dict[str, str], status: dict[str, object] | None, expected: list[tuple[str, str]]
) -> None:
    cluster = cluster_of(True, roles | {"a": "leader"})
    cluster.witnesses[0].statuses["b"] = status
    assert [(one.check, one.state) for one in await examine_failover(cluster, NodeHosts())] == expected


async def test_only_our_own_fault_excuses_a_silent_manager() -> None:
    cluster = cluster_of(False)
    assert "cannot reach Patroni" in (await find_candidates(cluster, VIEW)).refusal()
    cluster.machines.broken.append("a")
    assert (await find_candidates(cluster, VIEW)).refusal() == ""


@pytest.mark.parametrize(
    ("paused", "roles", "reason"), [(True, SYNC, "paused"), (False, ASYNC, "not a synchronous")]
)
async def test_without_failover_only_a_standby_may_be_broken(
    paused: bool, roles: dict[str, str], reason: str
) -> None:
    guard = Mock(_cluster=cluster_of(True, roles), _breaks=True)
    view = Mock(primary="a", paused=paused, nodes=VIEW.nodes)
    await GuardedFault._require_candidate(guard, Mock(targets=("c",)), view)
    with pytest.raises(NoCandidateError, match=reason):
        await GuardedFault._require_candidate(guard, Mock(targets=("a",)), view)

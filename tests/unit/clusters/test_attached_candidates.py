"""Patroni's state decides which streaming standbys count as failover candidates."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from outlast.plugins.attached import _candidates
from outlast.plugins.attached._candidates import FailoverCandidates, NoCandidateError, find_candidates
from outlast.plugins.attached.faults.guard import GuardedFault
from outlast.plugins.attached.spec import AttachedNode
from outlast.plugins.patroni.attachment import PatroniManager
from outlast.systems.http import Answer

NODES = [AttachedNode(name=name, host=name, api=f"http://{name}") for name in "abc"]
VIEW = Mock(primary="a", paused=False, nodes=[SimpleNamespace(name=name, healthy=True) for name in "abc"])
ASYNC = {"b": "replica", "c": "replica"}
SYNC = ASYNC | {"c": "sync_standby"}


class ScriptedPatroni(PatroniManager):
    """Lists each set of roles in turn and repeats the last. Without any, it does not answer."""

    def __init__(self, mode: object, *roles: dict[str, str]) -> None:
        super().__init__({node.name: node.api for node in NODES})
        self.mode, self.roles = mode, list(roles)

    async def _get(self, name: str, path: str, timeout_s: float = 0) -> Answer:
        if not self.roles:
            raise ConnectionRefusedError("refused")
        if path == "/config":
            return Answer(200, {"synchronous_mode": self.mode, "loop_wait": 10 * (len(self.roles) - 1)})
        if path == "/patroni":
            return Answer(200, {"role": "replica", "patroni": {"name": f"member-{name}"}})
        roles = self.roles.pop(0) if self.roles[1:] else self.roles[0]
        return Answer(200, {"members": [{"name": one, "role": role} for one, role in roles.items()]})


@pytest.fixture(autouse=True)
def _every_standby_replays(monkeypatch: pytest.MonkeyPatch) -> None:
    async def replays(_cluster: object, _primary: str, name: str, found: FailoverCandidates) -> None:
        found.proven.append(name)

    monkeypatch.setattr(_candidates, "_test", replays)


def cluster_of(mode: object, *roles: dict[str, str]) -> Any:
    return Mock(
        witnesses=[ScriptedPatroni(mode, *roles)], attached=Mock(nodes=NODES), machines=Mock(broken=[])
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

"""The wait for a failover logs in only when that can tell something new."""

from __future__ import annotations

import pytest

from outlast._internal.base.clock import deadline_ns
from outlast._internal.drill.run import failover_wait
from outlast._internal.drill.run.failover_wait import new_primary
from outlast._internal.results.history.history import NodeObservation


class Servers:
    """Node b takes over at the tenth sample."""

    def __init__(self) -> None:
        self.samples = self.logins = 0

    def latest(self) -> list[NodeObservation]:
        self.samples += 1
        return [NodeObservation(0, "b", "node", "primary" if self.samples >= 10 else "standby", 1, 0)]

    async def primary(self) -> str | None:
        self.logins += 1
        return "b" if self.samples >= 10 else None


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover_wait, "POLL_S", 0)


async def test_the_cluster_is_asked_at_first_and_then_once_another_primary_is_observed() -> None:
    servers = Servers()
    assert await new_primary(servers, ["a"], deadline_ns(60), servers.latest) == "b"
    assert servers.logins == 2


async def test_a_primary_that_the_observer_misses_is_still_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover_wait, "ASK_EVERY_S", 0)
    servers = Servers()

    def blind() -> list[NodeObservation]:
        servers.latest()
        return [NodeObservation(0, "a", "node", "primary", 1, 0)]

    assert await new_primary(servers, ["a"], deadline_ns(60), blind) == "b"


async def test_a_target_that_is_still_the_primary_is_no_failover() -> None:
    servers = Servers()
    assert await new_primary(servers, ["b"], deadline_ns(0.05), servers.latest) is None

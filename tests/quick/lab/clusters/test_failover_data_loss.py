"""The data that a failover would lose, and why, computed from samples of servers."""

from __future__ import annotations

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from outlast._internal.postgres.servers import foreign_cluster
from outlast._internal.postgres.servers.failover_cost import failovers
from outlast._internal.postgres.servers.foreign_cluster import describe
from outlast._internal.postgres.servers.inspection import SeenSlot, SeenStandby, Survey
from outlast._internal.postgres.servers.remote_probe import ProbedServer
from outlast._internal.postgres.servers.views import ServerView

MIB = 1024**2


def standby(name: str, behind: int = 0, sync: str = "async", lag_s: float | None = None) -> SeenStandby:
    return SeenStandby(
        name,
        "10.0.0.2",
        "streaming",
        sync,
        100 * MIB,
        100 * MIB - behind,
        100 * MIB - behind,
        None,
        lag_s,
        None,
        None,
    )


def primary(*standbys: SeenStandby, own: tuple[str, ...] = (), **settings: str) -> Survey:
    known = {"synchronous_commit": "on", "synchronous_standby_names": "", "fsync": "on", **settings}
    return Survey(
        ServerView(False, 1, 100 * MIB), "18.4", "7", 100 * MIB, None, False, True, None, None, None,
        standbys, (), known, own,
    )  # fmt: skip


def follower(**changes: object) -> Survey:
    view = ServerView(True, 1, 99 * MIB)
    found = replace(primary(), view=view, upstream=("10.0.0.1", 5432), calls_itself="b")
    return replace(found, **changes)  # type: ignore[arg-type]


def loss_of(found: Survey) -> tuple[bool, str]:
    loss = failovers([found], None)[0]
    return loss.acked_safe, loss.why


def test_asynchronous_standbys_are_ranked_by_the_data_that_they_would_lose() -> None:
    found = failovers([primary(standby("far", MIB, lag_s=2.0), standby("near", 1024))], 2048.0)
    assert [(one.to, one.bytes, one.seconds, one.acked_safe) for one in found] == [
        ("near", 1024, 0.5, False),
        ("far", MIB, 2.0, False),
    ]
    assert "replication is asynchronous" in found[0].why


def test_a_failover_to_a_synchronous_standby_is_safe() -> None:
    safe, why = loss_of(primary(standby("a", 10, "sync"), synchronous_standby_names="a"))
    assert safe
    assert "has every acknowledged commit" in why


@pytest.mark.parametrize(
    ("found", "words"),
    [
        (
            primary(standby("a", 0, "sync"), synchronous_standby_names="a", synchronous_commit="local"),
            "local",
        ),
        (primary(standby("a", 0, "potential"), synchronous_standby_names="b,a"), "potential"),
        (
            primary(
                standby("a", 0, "quorum"), standby("b", 0, "quorum"), synchronous_standby_names="ANY 1 (a, b)"
            ),
            "this one may be behind",
        ),
        (
            primary(
                standby("a", 0, "sync"),
                synchronous_standby_names="a",
                own=("app in db: synchronous_commit=off",),
            ),
            "app in db",
        ),
        (primary(replace(standby("a"), state="catchup")), "catchup"),
    ],
)
def test_an_unsafe_failover_gives_its_reason(found: Survey, words: str) -> None:
    safe, why = loss_of(found)
    assert not safe
    assert words in why


def test_a_failover_is_safe_if_the_quorum_needs_every_standby() -> None:
    both = (standby("a", 0, "quorum"), standby("b", 0, "quorum"))
    assert loss_of(primary(*both, synchronous_standby_names="ANY 2 (a, b)"))[0]


def test_the_worst_lag_among_the_samples_counts() -> None:
    looks = [primary(standby("a", 0)), primary(standby("a", 4096)), primary(standby("a", 16))]
    assert failovers(looks, None)[0].bytes == 4096


def test_no_standby_no_primary_and_two_primaries_are_reported() -> None:
    alone = describe(("a:1",), [ProbedServer("a", 1, primary())], None)
    assert (alone.ready, alone.failover.to) == (True, None)
    assert "restore from backup" in alone.failover.why
    headless = describe(("b:1",), [ProbedServer("b", 1, follower())], None)
    assert (headless.ready, headless.primary) == (False, None)
    assert "replicate from 10.0.0.1:5432" in headless.missing
    split = describe(("a:1", "c:1"), [ProbedServer("a", 1, primary()), ProbedServer("c", 1, primary())], None)
    assert not split.ready
    assert "several servers accept writes" in split.missing
    other = replace(follower(), system_id="8")
    strangers = describe(("a:1", "b:1"), [ProbedServer("a", 1, primary()), ProbedServer("b", 1, other)], None)
    assert any("different clusters" in remark for remark in strangers.remarks)


def test_a_standby_that_does_not_answer_is_shown_as_its_primary_sees_it() -> None:
    found = describe(
        ("a:1", "b:1"),
        [ProbedServer("a", 1, primary(standby("b", MIB))), ProbedServer("b", 1, None, "refused")],
        None,
    )
    assert {node.name: (node.state, node.healthy) for node in found.nodes} == {
        "a:1": ("running", True),
        "b:1": ("unreachable", False),
        "b": ("streaming", True),
    }
    assert not found.ready


@pytest.mark.parametrize(
    ("found", "words"),
    [
        (primary(fsync="off"), "fsync = off"),
        (primary(data_checksums="off", wal_log_hints="off"), "pg_rewind"),
        (primary(synchronous_standby_names="gone"), "writes are blocked"),
        (primary(standby("a", 0, "sync"), synchronous_standby_names="a"), "no spare standby"),
        (
            replace(primary(), slots=(SeenSlot("s", "physical", True, 0, "lost"),)),
            "slot s has wal_status lost",
        ),
        (replace(primary(), slots=(SeenSlot("s", "physical", False, 2 * 1024**3, "extended"),)), "2,048 MiB"),
        (replace(primary(), sees_all=False), "pg_monitor"),
    ],
)
def test_risky_settings_get_a_remark(found: Survey, words: str) -> None:
    assert any(words in remark for remark in describe(("a:1",), [ProbedServer("a", 1, found)], None).remarks)


def test_a_disconnected_standby_is_not_taken_for_another_at_its_address() -> None:
    surveys = primary(standby("c")), follower(upstream=None), follower(calls_itself="c")
    found = describe((), [ProbedServer("10.0.0.2", port, one) for port, one in enumerate(surveys, 1)], None)
    assert [(one.name, one.state) for one in found.nodes[1:]] == [("b", "not streaming"), ("c", "streaming")]


def test_a_receiver_without_a_sender_is_not_healthy() -> None:
    found = describe((), [ProbedServer("a", 1, primary()), ProbedServer("b", 1, follower())], None)
    assert found.missing == "b is not confirmed by the primary"


async def test_the_second_sample_is_of_the_primary_on_the_newest_timeline(monkeypatch) -> None:
    promoted = replace(primary(), view=ServerView(False, 2, 99 * MIB))
    seen = [ProbedServer("old", 1, primary()), ProbedServer("new", 1, promoted)]
    hosts = [{"host": "old", "port": "1"}, {"host": "new", "port": "1"}]
    monkeypatch.setattr(foreign_cluster, "ask", ask := AsyncMock())
    monkeypatch.setattr(foreign_cluster, "RATE_LOOK_S", 0)
    await foreign_cluster._later(seen, hosts)
    ask.assert_awaited_once_with(hosts[1])

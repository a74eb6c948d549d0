"""Patroni's configuration follows the spec, and values that it would silently change are refused."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from patroni.dcs import Member

from outlast._internal.base.config import ClusterSpec
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.servers.views import ServerView, StandbyView
from outlast._internal.systems.patroni import exporter, settings
from outlast._internal.systems.patroni.servers import PatroniProbeResult, PatroniServers
from outlast._internal.systems.patroni.system import SYSTEM
from outlast._internal.systems.patroni.watchdog import read_orders
from outlast._internal.testing.fake_host import FakeHost

WORDS = Credentials(dict.fromkeys(("postgres", "replicator", "patroni", "appuser"), "word"), Path("pgpass"))


def member(spec: ClusterSpec) -> settings.Document:
    node = spec.nodes[0]
    host = FakeHost(Path("/lab/hosts/pg-node-1"), node.name, node.address)
    return settings.member_document(spec, node, PostgresInstall("18.4", Path("/bin"), "wheel"), WORDS, host)


@pytest.mark.parametrize(
    ("sync", "mode", "strict"),
    [("off", False, False), ("on", True, False), ("strict", True, True), ("quorum", "quorum", False)],
)
def test_sync_modes_map_to_patronis_settings(sync: str, mode: object, strict: bool) -> None:
    document = settings.dynamic_document(ClusterSpec(sync=sync), settings.BRING_UP_TIMING)
    assert (document["synchronous_mode"], document["synchronous_mode_strict"]) == (mode, strict)


def test_the_predicted_outage_follows_the_effective_timeouts() -> None:
    assert settings.outage_model(ClusterSpec()).outage_s == 45
    assert settings.outage_model(ClusterSpec(profile="fast")).outage_s == 26
    assert settings.outage_model(ClusterSpec(patroni={"ttl": 40})).outage_s == 55


@pytest.mark.parametrize(
    "own", [{"ttl": 5}, {"loop_wait": 0}, {"retry_timeout": 2}, {"loop_wait": 20}, {"ttl": "x"}]
)
def test_timing_that_patroni_would_silently_adjust_is_refused(own: dict[str, object]) -> None:
    assert settings.illegal_timing(ClusterSpec(patroni=own))
    assert not settings.illegal_timing(ClusterSpec())


@pytest.mark.parametrize(
    ("own", "words"),
    [
        ({"maximum_lag_on_failover": "x"}, "patroni.maximum_lag_on_failover didn't pass validation"),
        ({"postgresql": {"use_pg_rewind": "nope"}}, "patroni.postgresql.use_pg_rewind is not a boolean"),
        ({"watchdog": {"mode": "sometimes"}}, "patroni.watchdog.mode"),
        ({"log": {"level": "LOUD"}}, "patroni.log.level"),
    ],
)
def test_what_patroni_s_own_validator_refuses_is_refused(own: dict[str, object], words: str) -> None:
    assert words in settings.refused_settings(ClusterSpec(patroni=own))


def test_settings_that_patronis_validator_accepts_are_accepted() -> None:
    for own in (
        {},
        {"maximum_lag_on_failover": 0, "postgresql": {"use_pg_rewind": True}, "log": {"level": "DEBUG"}},
    ):
        assert settings.refused_settings(ClusterSpec(patroni=own)) == ""


def test_the_refusal_says_what_patroni_would_run_with() -> None:
    said = settings.illegal_timing(ClusterSpec(patroni={"ttl": 30, "loop_wait": 10, "retry_timeout": 12}))
    assert "got ttl 30, loop_wait 10, retry_timeout 12" in said
    assert "it would use ttl 30, loop_wait 6, retry_timeout 12" in said


def test_user_settings_go_to_the_dynamic_or_the_local_configuration() -> None:
    spec = ClusterSpec(patroni={"failsafe_mode": True, "log": {"level": "DEBUG"}})
    assert settings.dynamic_document(spec, settings.BRING_UP_TIMING)["failsafe_mode"] is True
    assert member(spec)["log"] == {"level": "DEBUG"}
    assert "failsafe_mode" not in member(spec)


def test_a_watchdog_is_required_once_it_is_on() -> None:
    assert member(ClusterSpec())["watchdog"] == {"mode": "off"}
    guarded = member(ClusterSpec(watchdog=True))["watchdog"]
    assert isinstance(guarded, dict)
    assert (guarded["mode"], guarded["driver"]) == ("required", "testing")


def test_a_priority_sets_both_the_failover_and_the_sync_priority() -> None:
    spec = ClusterSpec(
        nodes=[{"name": "a", "role": "primary", "priority": 80}, {"name": "b", "role": "standby"}]
    )
    assert member(spec)["tags"] == {"failover_priority": 80, "sync_priority": 80}
    never = ClusterSpec(
        nodes=[{"name": "a", "role": "standby", "priority": 0}, {"name": "b", "role": "primary"}]
    )
    assert member(never)["tags"] == {"failover_priority": 0, "sync_priority": 1}


@pytest.mark.parametrize(
    ("tags", "may"),
    [({}, True), ({"nofailover": True}, False), ({"failover_priority": 0}, False), ({"failover_priority": 5}, True),
     ({"failover_priority": 0, "nofailover": False}, True)],
)  # fmt: skip
def test_a_priority_of_0_forbids_a_promotion_unless_it_is_allowed_outright(
    tags: dict[str, object], may: bool
) -> None:
    assert settings.may_lead(tags) is may


@pytest.mark.parametrize(
    "nofailover", [{}, {"nofailover": None}, {"nofailover": False}, {"nofailover": "false"}]
)
async def test_the_exporter_and_the_lab_read_a_priority_as_patroni_does(monkeypatch, nofailover) -> None:
    node = SimpleNamespace(name="db1", address="127.0.0.1")
    probe = exporter.PatroniProbe(SimpleNamespace(nodes=[node], dcs=(), scope="shop", sync="off"))
    monkeypatch.setattr(exporter.PatroniApi, "is_alive", AsyncMock(return_value=True))
    for priority in (-1, "-1", 0, "0", "01", 2, "high", None):
        tags = {"failover_priority": priority, **nofailover}
        record = json.dumps({"state": "running", "tags": tags})
        monkeypatch.setattr(exporter.etcd, "get_prefix", AsyncMock(return_value={"members/db1": record}))
        may_lead = not Member.from_node(1, "db1", None, record).nofailover
        assert await probe.sample() == {"db1": exporter.ManagerSample(True, "running", may_lead)}, tags
        assert settings.may_lead(tags) is may_lead, tags


def test_a_read_only_node_is_never_promoted_nor_waited_for() -> None:
    spec = ClusterSpec(nodes=[{"name": "a", "role": "read-only"}, {"name": "b", "role": "primary"}])
    node = spec.nodes[0]
    host = FakeHost(Path("/lab/hosts/a"), node.name, node.address)
    document = settings.member_document(
        spec, node, PostgresInstall("18.4", Path("/bin"), "wheel"), WORDS, host
    )
    assert document["tags"] == {"nofailover": True, "nosync": True}


def test_the_watchdog_parses_patronis_commands() -> None:
    assert read_orders(b"Ctimeout=15\n1", 60) == (True, 15)
    assert read_orders(b"1", 15) == (True, 15)
    assert read_orders(b"1V", 15) == (False, 15)
    assert read_orders(b"VCtimeout=9\n1", 15) == (True, 9)


def nodes(*tags: dict[str, object], **others: object) -> ClusterSpec:
    members = [{"name": f"n{number}", "tags": one} for number, one in enumerate(({}, *tags))]
    return ClusterSpec(nodes=members, **others)


@pytest.mark.parametrize(
    ("spec", "word"),
    [
        (nodes({"replicatefrom": "n7"}), "replicatefrom"),
        (nodes({"replicatefrom": "n1"}), "replicatefrom"),
        (nodes({"nofailover": "perhaps"}), "nofailover"),
        (nodes({"sync_priority": -1}), "sync_priority"),
        (nodes({"nostream": True}), "backup=on"),
        (nodes({"nosync": True}, {"nosync": True}, sync="on"), "nosync"),
    ],
)
def test_tags_that_cannot_be_followed_are_refused_before_there_is_a_lab(spec: ClusterSpec, word: str) -> None:
    assert word in settings.illegal_tags(spec)


@pytest.mark.parametrize(
    "spec",
    [
        nodes(
            {"noloadbalance": True, "clonefrom": True, "failover_priority": 2, "sync_priority": 1},
            {"replicatefrom": "n1", "nosync": True},
            sync="on",
        ),
        nodes({"nosync": True}, sync="off"),
        nodes({"nostream": True}, backup=True),
        nodes(sync="on"),
    ],
)
def test_tags_that_patroni_knows_are_accepted(spec: ClusterSpec) -> None:
    assert settings.illegal_tags(spec) == ""


def look(lsn: int, *standbys: StandbyView, primary: bool = False) -> PatroniProbeResult:
    return PatroniProbeResult(ServerView(not primary, 1, lsn), standbys, None)


def standby(name: str, sync: str = "async", behind: int = 0) -> StandbyView:
    return StandbyView(name, "streaming", sync, None, None, None, behind, True, "10.0.0.1")


def test_a_cascading_standby_is_reported_by_its_upstream() -> None:
    told = PatroniServers.told_of_standbys(
        {
            "a": look(100, standby("b", "sync", 10), primary=True),
            "b": look(90, standby("c", "sync", 5)),
            "c": look(70),
        },
        "a",
    )
    assert (told["b"].sync, told["b"].lag_bytes) == ("sync", 10)
    assert (told["c"].sync, told["c"].lag_bytes, told["c"].state) == ("async", 30, "streaming")


def test_a_parameter_in_the_nodes_own_files_that_postgresql_does_not_know_is_refused() -> None:
    spec = ClusterSpec(patroni={"postgresql": {"parameters": {"work_men": "7MB"}}})
    assert "work_men" in (SYSTEM.illegal(spec) or "")


@pytest.mark.parametrize("name", ["master_start_timeout", "master_stop_timeout"])
def test_the_former_name_of_a_timeout_reaches_the_dcs(name: str) -> None:
    spec = ClusterSpec(patroni={name: 0})
    assert settings.dynamic_document(spec, settings.BRING_UP_TIMING)[name] == 0
    assert not settings.refused_settings(spec)
    assert name in settings.refused_settings(ClusterSpec(patroni={name: "soon"}))


def test_a_cluster_that_would_start_paused_is_refused() -> None:
    assert "outlast pause" in settings.refused_settings(ClusterSpec(patroni={"pause": True}))
    assert not settings.refused_settings(ClusterSpec(patroni={"pause": False}))

"""The number of synchronous standbys and a strict quorum reach each manager, or are refused."""

from __future__ import annotations

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.patroni import settings as patroni
from outlast._internal.systems.pg_auto_failover import settings as pg_auto_failover
from outlast._internal.systems.streaming.promotion import synchronous_standby_names
from outlast._internal.translate.synchronous import StandbyNames, parse_standby_names


def test_patroni_gets_a_strict_quorum_of_two() -> None:
    spec = load_cluster("patroni", ["sync=quorum", "sync_strict=on", "sync_standbys=2"])
    document = patroni.dynamic_document(spec, patroni.timing(spec))
    assert document["synchronous_mode"] == "quorum"
    assert document["synchronous_mode_strict"] is True
    assert document["synchronous_node_count"] == 2


def test_patronis_own_key_must_not_contradict_the_number() -> None:
    spec = load_cluster("patroni", ["sync=on", "sync_standbys=2", "patroni.synchronous_node_count=3"])
    assert "conflicts with" in patroni.illegal_tags(spec)


def test_pg_auto_failover_needs_one_standby_more_than_it_waits_for() -> None:
    settings = ["sync=quorum", "sync_standbys=2", "ports={}", "ports_if_free=[]"]
    assert (
        pg_auto_failover.number_sync_standbys(load_cluster("pg_auto_failover", [*settings, "nodes=4"])) == 2
    )
    assert "requires 3 standbys" in pg_auto_failover.illegal(
        load_cluster("pg_auto_failover", [*settings, "nodes=3"])
    )


def test_only_sync_on_waits_for_fewer_standbys_when_fewer_are_left() -> None:
    assert synchronous_standby_names("on", ["a"], 2) == 'FIRST 1 ("a")'
    assert synchronous_standby_names("strict", ["a"], 2) == 'FIRST 2 ("a")'
    assert synchronous_standby_names("quorum", ["a", "b"], 2) == 'ANY 2 ("a", "b")'


@pytest.mark.parametrize(
    ("system", "settings", "message"),
    [
        ("patroni", ["sync=off", "sync_standbys=2"], "no effect with sync=off"),
        ("patroni", ["sync=on", "sync_strict=on"], "conflicts with sync=on"),
        ("streaming", ["sync=quorum", "sync_strict=off"], "always strict"),
        ("repmgr", ["sync=on", "nodes=2", "sync_standbys=2"], "cannot wait for 2 standbys"),
        ("raftlog", ["sync_standbys=2"], "does not support synchronous standbys"),
    ],
)
def test_what_a_manager_cannot_do_is_refused(system: str, settings: list[str], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        load_cluster(system, settings)


@pytest.mark.parametrize(
    ("text", "meaning"),
    [
        (" ", None),
        ("*", StandbyNames(False, 1, ("*",))),
        ('a, "b,""c"', StandbyNames(False, 1, ("a", 'b,"c'))),
        ("2(a,b,c)", StandbyNames(False, 2, ("a", "b", "c"))),
        ("First 2 (a, b)", StandbyNames(False, 2, ("a", "b"))),
        ("any 3 (*)", StandbyNames(True, 3, ("*",))),
    ],
)
def test_standby_names_are_parsed_as_postgresql_does(text: str, meaning: StandbyNames | None) -> None:
    assert parse_standby_names(text) == meaning


@pytest.mark.parametrize("text", ["ANY (a)", "0 (a)", "a b", "2 (a", "a,"])
def test_malformed_standby_names_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="standby"):
        parse_standby_names(text)

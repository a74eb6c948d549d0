"""The remedies for a finding are legal, change something, and start with the one that fits its cause."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pytest

from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.lab.clusters.spec_refusal import spec_refusal
from outlast._internal.lab.interfaces.assessment import ObservedSymptom
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.remedies import with_settings
from outlast._internal.results.history.assessment import FindingKind

LOST, TWO, SLOW = FindingKind.LOST_WRITES, FindingKind.TWO_WRITERS, FindingKind.SLOW_RECOVERY


def symptom(spec: ClusterSpec, failure: str, kind: FindingKind, **found: Any) -> ObservedSymptom:
    drills = {one.drill.name: one.drill for one in system(spec.system).failures(spec)}
    return ObservedSymptom(kind=kind, drill=drills[failure], **found)


def first(spec: ClusterSpec, failure: str, kind: FindingKind, **found: Any) -> Mapping[str, object]:
    return system(spec.system).remedies(spec, symptom(spec, failure, kind, **found))[0].settings


@pytest.mark.parametrize("preset", ["patroni", "pg_auto_failover", "repmgr", "pgpool", "streaming"])
def test_every_remedy_gives_another_legal_cluster_and_states_its_cost(preset: str) -> None:
    spec = load_cluster(preset, ["nodes=2", "sync=off", "ports={}"])
    found: dict[str, Any] = {"rto_s": 30, "two_writers_s": 5, "causes": ("lag-limit", "wal-removed")}
    remedies = [
        remedy
        for kind in FindingKind
        for failure in ("primary-partition", "network-blip")
        for remedy in system(preset).remedies(spec, symptom(spec, failure, kind, **found))
    ]

    assert remedies
    for remedy in remedies:
        changed = with_settings(spec, remedy.settings)
        assert changed != spec
        assert spec_refusal(changed) is None
        assert remedy.cost.endswith(".")


@pytest.mark.parametrize(
    ("cluster", "failure", "kind", "settings"),
    [
        (("patroni", "sync=off"), "primary-partition", LOST, {"sync": "on"}),
        (("patroni", "sync=off"), "manager-kill", TWO, {"watchdog": True}),
        (("patroni", "sync=quorum"), "quorum-orphan", LOST, {"watchdog": True}),
        (("patroni", "sync=on"), "primary-partition", LOST, {"sync": "strict"}),
        (("patroni", "sync=quorum"), "primary-partition", LOST, {"sync_strict": True}),
        (("patroni",), "dcs-down", FindingKind.NEEDLESS_FAILOVER, {"patroni.failsafe_mode": True}),
        (
            ("patroni", "sync=off", "patroni.synchronous_mode=false"),
            "primary-partition",
            LOST,
            {"sync": "on", "patroni.synchronous_mode": True},
        ),
        (
            ("patroni", "patroni.postgresql.parameters.synchronous_commit=local"),
            "primary-partition",
            LOST,
            {"patroni.postgresql.parameters.synchronous_commit": "on"},
        ),
        (
            ("patroni", "patroni.postgresql.use_pg_rewind=false"),
            "primary-partition",
            FindingKind.NO_REJOIN,
            {"patroni.postgresql.use_pg_rewind": True},
        ),
        (("pg_auto_failover", "sync=off"), "primary-partition", TWO, {"sync": "on"}),
        (("repmgr-witness",), "witness-sees-primary", TWO, {"repmgr.primary_visibility_consensus": True}),
        (("pgpool",), "balancer-loses-primary", LOST, {"pgpool.primary_lease": 5}),
    ],
)
def test_the_first_remedy_fits_the_finding(
    cluster: tuple[str, ...], failure: str, kind: FindingKind, settings: Mapping[str, object]
) -> None:
    assert first(load_cluster(cluster[0], cluster[1:]), failure, kind) == settings


def test_pg_auto_failover_gets_one_fix_for_a_lost_and_an_isolated_primary() -> None:
    spec = load_cluster("pg_auto_failover")
    fix = first(spec, "primary-partition", SLOW, rto_s=30, causes=("not-fenced-isolated",))

    assert fix == first(spec, "primary-power-off", SLOW, rto_s=30)
    assert fix["pg_auto_failover.monitor_keepalives"] == 1
    assert fix["pg_auto_failover.network_partition_timeout"] == 3
    assert fix["postgresql.parameters.wal_sender_timeout"] == "10s"


@pytest.mark.parametrize(
    ("preset", "rto_s"), [("patroni", 30), ("pg_auto_failover", 30), ("repmgr", 40), ("pgpool", 18)]
)
def test_the_first_timing_meets_the_rto_without_being_the_shortest(preset: str, rto_s: int) -> None:
    spec, knob = load_cluster(preset), system(preset).knob
    assert knob is not None
    changed = with_settings(spec, first(spec, "primary-power-off", SLOW, rto_s=rto_s))

    assert 0.75 * rto_s <= knob.model(changed).outage_s <= rto_s < knob.model(spec).outage_s


def test_an_rto_below_patronis_shortest_ttl_gets_advice_instead_of_a_remedy() -> None:
    spec = load_cluster("patroni")
    slow = symptom(spec, "primary-power-off", SLOW, rto_s=10)

    assert system("patroni").remedies(spec, slow) == ()
    assert "minimum ttl is 20 s" in system("patroni").advice(spec, slow)


def test_a_key_that_an_election_renewed_after_a_reset_needs_half_the_ttl() -> None:
    spec = load_cluster("patroni", ["watchdog=true"])
    settings = first(spec, "manager-hang", SLOW, rto_s=55, causes=("leader-key-renewed-after-reset",))

    assert settings["patroni.ttl"] == 24


def test_a_slow_proxy_is_changed_before_the_managers_timing() -> None:
    spec = load_cluster("patroni-3dcs", ["haproxy.shutdown_sessions=off"])
    settings = first(spec, "primary-power-off", SLOW, rto_s=30, causes=("proxy-kept-sessions",))

    assert settings == {"haproxy.shutdown_sessions": True}


def test_a_lease_is_not_offered_beside_the_users_own_failover_command() -> None:
    spec = load_cluster("pgpool", ["sync=strict", "pgpool.failover_command=promote-only"])
    two = symptom(spec, "balancer-loses-primary", TWO)

    assert system("pgpool").remedies(spec, two) == ()
    assert "failover_command" in system("pgpool").advice(spec, two)


def test_patronis_quorum_commit_is_never_offered_and_is_kept_only_with_a_warning() -> None:
    patroni, spec = system("patroni"), load_cluster("patroni", ["sync=on"])
    faster = patroni.remedies(spec, symptom(spec, "standby-power-off", SLOW, rto_s=20))
    assert faster and not any("sync" in one.settings for one in faster)

    spec = load_cluster("patroni", ["sync=quorum"])
    safer = patroni.remedies(spec, symptom(spec, "primary-partition", LOST))
    assert [one.settings for one in safer if "can still lose" not in one.cost] == [{"sync": "on"}]


def test_keeping_wal_is_tried_before_erasing_a_data_directory() -> None:
    spec = load_cluster("patroni")
    settings = first(spec, "primary-partition", FindingKind.NO_REJOIN, causes=("rewind-failed",))

    assert settings == {"postgresql.parameters.wal_keep_size": "1GB"}


@pytest.mark.parametrize(
    "cause",
    ["rewind-failed", "", "timeline-forked", "rewind-login-rejected", "rewind-not-permitted", "wal-removed"],
)
def test_a_data_directory_is_erased_only_if_nothing_else_explains_a_failed_rewind(cause: str) -> None:
    spec = load_cluster("patroni")
    found = symptom(spec, "primary-partition", FindingKind.NO_REJOIN, causes=(cause,) if cause else ())
    remedies = system("patroni").remedies(spec, found)
    erasing = [remedy.erases_data for remedy in remedies if "remove_data_directory" in str(remedy.settings)]

    assert erasing == ([True] if cause == "rewind-failed" else [])


@pytest.mark.parametrize(
    ("preset", "bar"),
    [
        ("patroni", "nodes=[a, {name: b, tags: {nofailover: true}}]"),
        ("pg_auto_failover", "nodes=[a, {name: b, priority: 0}]"),
        ("repmgr", "repmgr.failover=manual"),
    ],
)
def test_a_bar_on_promotion_gets_advice_instead_of_a_remedy(preset: str, bar: str) -> None:
    spec = load_cluster(preset, [bar])
    found = symptom(spec, "primary-power-off", FindingKind.NO_FAILOVER)
    keys = [key for remedy in system(preset).remedies(spec, found) for key in remedy.settings]

    assert not [key for key in keys if key.startswith("nodes.") or key == "repmgr.failover"]
    assert "Unless that is intended" in system(preset).advice(spec, found)

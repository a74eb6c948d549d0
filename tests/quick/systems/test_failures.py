"""The failures that an assessment tries fit the user's cluster, whatever its manager, size and timeouts."""

from __future__ import annotations

from dataclasses import replace

import pytest

from outlast._internal.assess.experiment import experiment_of, under_remedy
from outlast._internal.base.config import ClusterSpec, load_cluster
from outlast._internal.base.config.loader import load_drill_to_run, preset_names
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.load import CLIENT_HOST
from outlast._internal.drill.run.prepare import plan_drill
from outlast._internal.drill.run.timeline_fit import check_timeline_fits
from outlast._internal.lab.clusters.capability_stub import unstarted
from outlast._internal.lab.interfaces.assessment import FailureMode, ObservedSymptom
from outlast._internal.lab.interfaces.programs import missing
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.assessment import FindingKind
from outlast._internal.systems.patroni.failures import replication_mode

MANAGERS = ("patroni", "pg_auto_failover", "repmgr", "pgpool", "streaming")
CLUSTERS = [
    *((preset,) for preset in preset_names() if load_cluster(preset).traits.has_servers),
    *(
        (manager, f"nodes={nodes}", f"sync={sync}", "ports={}")
        for manager in MANAGERS
        for nodes, sync in (("[solo]", "off"), ("[east, west]", "off"), (2, "on"), (5, "quorum"))
    ),
    ("patroni", "patroni.ttl=120", "sync=quorum"),
    ("patroni", "nodes=[a, {name: b, priority: 0}]"),
    (
        "patroni",
        "patroni={maximum_lag_on_failover: 0, postgresql: {use_slots: false}}",
        "postgresql.parameters={wal_keep_size: 0, max_standby_streaming_delay: -1, synchronous_commit: remote_apply}",
    ),
    ("repmgr", "repmgr.rejoin_delay=10"),
    ("pgpool", "pgpool.sr_check_period=1"),
]


def failures(preset: str, *settings: str) -> dict[str, FailureMode]:
    spec = load_cluster(preset, settings)
    return {failure.drill.name: failure for failure in system(spec.system).failures(spec)}


def untested(spec: ClusterSpec) -> str:
    return "; ".join(item.what for item in system(spec.system).untested_failures(spec))


@pytest.mark.parametrize("cluster", CLUSTERS, ids=" ".join)
def test_every_failure_can_run_on_its_cluster_without_changing_it(cluster: tuple[str, ...]) -> None:
    spec = load_cluster(cluster[0], cluster[1:])
    listed = system(spec.system).failures(spec)
    planned = unstarted(spec, CLIENT_HOST)

    assert "primary-power-off" in [failure.drill.name for failure in listed]
    assert len({failure.drill.name for failure in listed}) == len(listed)
    for failure in listed:
        plan_drill(failure.drill, spec)
        if failure.drill.route != "pgpool" or not missing("pgpool"):  # its hosts exist only with the program
            check_timeline_fits(failure.drill, planned, spec.primary().name)
        assert (failure.drill.cluster.preset, failure.drill.cluster.settings) == (None, {})


def test_systems_without_postgresql_have_no_failures() -> None:
    assert failures("etcd") == failures("raftlog") == {}


def test_the_failures_that_lose_writes_come_first_and_write_to_every_node() -> None:
    first = list(failures("patroni", "sync=off").values())[:2]

    assert [failure.drill.name for failure in first] == ["primary-partition", "manager-hang"]
    assert all(failure.drill.workload["append"].clients.pinned for failure in first)


@pytest.mark.parametrize("ttl", [20, 120])
def test_patroni_stays_away_until_its_key_has_expired(ttl: int) -> None:
    listed = failures("patroni", "profile=fast", "sync=quorum", f"patroni.ttl={ttl}")
    (kill,) = failures("patroni", "sync=off", "profile=fast", f"patroni.ttl={ttl}")[
        "manager-hang"
    ].drill.timeline
    orphaned, cut = listed["quorum-orphan"].drill.timeline

    assert isinstance(kill.heal, float)
    assert ttl + 5 < kill.heal < ttl + 15
    assert orphaned.at_s < cut.at_s < orphaned.at_s + ttl - 1


def test_a_weakness_is_tried_only_on_a_cluster_that_has_it() -> None:
    assert failures("patroni", "sync=quorum")["quorum-orphan"].origin == "weakness"
    assert "quorum-orphan" in failures("patroni", "patroni.synchronous_mode=quorum")
    assert "quorum-orphan" not in failures("patroni", "sync=quorum", "watchdog=on")
    assert "standby-cut-off" in failures("repmgr", "nodes=2")
    assert "standby-cut-off" not in failures("repmgr-witness")
    assert "quorum-stale-standby" in failures("patroni", "sync=quorum", "watchdog=on")
    assert "sync-standby-stalls" in failures("patroni")
    assert "candidate-behind" in failures("pg_auto_failover")
    assert "candidate-behind" not in failures("pg_auto_failover", "nodes.2.priority=90")
    assert {failure.origin for failure in failures("patroni", "sync=off").values()} == {"standard"}


def test_clients_take_the_route_that_the_cluster_has() -> None:
    assert {failure.drill.route for failure in failures("patroni-3dcs").values()} == {"haproxy"}
    assert {failure.drill.route for failure in failures("patroni").values()} == {None}


@pytest.mark.parametrize(
    ("cluster", "blocks"),
    [
        (("patroni", "nodes=2", "sync=strict"), True),
        (("patroni", "nodes=2", "sync=on"), False),
        (("patroni", "sync=strict", "sync_standbys=2"), False),
        (("repmgr", "nodes=2", "sync=on"), True),
        (("repmgr", "sync=on"), False),
    ],
)
def test_commits_that_block_by_design_are_explained(cluster: tuple[str, ...], blocks: bool) -> None:
    assert bool(failures(*cluster)["standby-power-off"].needs_manual_recovery) is blocks


def test_a_failure_that_cannot_run_is_listed_as_not_tested() -> None:
    assert "switchover" in untested(load_cluster("patroni", ["nodes=1", "sync=off"]))
    assert "switchover" not in untested(load_cluster("patroni"))
    assert "Pgpool-II fails" in untested(load_cluster("pgpool"))
    assert "Pgpool-II fails" not in untested(load_cluster("pgpool-watchdog"))


def test_a_primary_that_patroni_may_not_rewind_is_not_awaited_for_long() -> None:
    def wait_s(*settings: str) -> float:
        return failures("patroni", *settings)["primary-partition"].drill.recovery_s

    assert wait_s("patroni.postgresql.use_pg_rewind=false") < wait_s() / 2


def test_a_stored_drill_keeps_its_clients_without_timeouts(tmp_path):
    drill = failures("patroni-3dcs")["client-without-timeouts"].drill
    (file := tmp_path / "drill.yaml").write_text(written_drill(drill, load_cluster("patroni-3dcs")))
    assert load_drill_to_run(str(file)).workload["append"].timeouts["query"] is None


def test_faults_are_timed_only_by_a_loop_that_outlast_can_see():
    drill = failures("patroni")["primary-power-off"].drill
    assert drill.worst_timing and not failures("streaming")["primary-power-off"].drill.worst_timing
    with pytest.raises(ConfigError, match="worst_timing"):
        plan_drill(drill, load_cluster("streaming"))


def test_the_primary_moves_to_every_candidate_and_back():
    nodes = "nodes=[a, b, {name: c, tags: {nofailover: true}}, {name: d, tags: {nosync: true}}]"
    for sync, tour in (("off", "bda"), ("on", "ba")):
        drill = failures("patroni", nodes, f"sync={sync}")["switchover"].drill
        assert "".join(move.params["to"] for move in drill.timeline) == tour
        assert drill.sequential and drill.checks["leader_changes"] == len(tour)


@pytest.mark.parametrize(("rto_s", "limit_s"), [(None, 45), (30, 30), (120, 120), (3600, 180)])
def test_a_quick_repair_does_not_hide_that_commits_wait_for_it(rto_s, limit_s):
    settings = ["nodes=2", "sync=strict"]
    failure = failures("patroni", *settings)["standby-power-off"]
    drill = experiment_of(failure, load_cluster("patroni", settings), rto_s).drill
    assert drill.unaided and drill.checks["outage_s"] == limit_s


@pytest.mark.parametrize(("rto_s", "limit_s"), [(None, 105), (900, 900), (3600, 1200)])
def test_a_stalled_standby_is_held_for_the_rto_or_what_the_timeouts_allow(rto_s, limit_s):
    drill = experiment_of(failures("patroni")["sync-standby-stalls"], load_cluster("patroni"), rto_s).drill
    assert drill.unaided and drill.checks["outage_s"] == limit_s


def test_help_from_the_lab_is_declared():
    assert "patroni.service" in failures("patroni")["manager-kill"].assumes
    assert "operator" in failures("streaming")["primary-power-off"].assumes


@pytest.mark.parametrize(("rto_s", "limit_s"), [(30, 25), (43, 41), (45, 45)])
def test_an_unseen_loop_counts_against_an_rto_that_the_timeouts_do_not_guarantee(rto_s, limit_s):
    failure = replace(failures("patroni")["primary-power-off"], unseen_loop_s=5)
    assert experiment_of(failure, load_cluster("patroni"), rto_s).drill.checks["outage_s"] == limit_s
    assert failures("pgpool", "pgpool.health_check_period=9")["primary-power-off"].unseen_loop_s == 9


def offered(cluster, name, outage_s, rto_s, kind=FindingKind.SLOW_RECOVERY):
    spec = load_cluster(cluster[0], cluster[1:])
    symptom = ObservedSymptom(kind=kind, drill=failures(*cluster)[name].drill, outage_s=outage_s, rto_s=rto_s)
    return [dict(one.settings) for one in system(spec.system).remedies(spec, symptom)]


def test_shorter_timeouts_are_offered_only_for_an_outage_that_they_explain():
    assert "repmgr.reconnect_attempts" in offered(["repmgr"], "primary-power-off", 80, 20)[0]
    assert offered(["repmgr"], "switchover", 80, 20) == []
    fence = offered(["pg_auto_failover"], "primary-partition", 66, 30)[0]
    assert "pg_auto_failover.primary_demote_timeout" in fence  # the failover alone exceeds the RTO
    assert fence["postgresql.parameters.wal_sender_timeout"] == "10s"


def test_repmgrs_fence_is_not_offered_where_one_lost_standby_would_trigger_it():
    def fences(*settings):
        remedies = offered(["repmgr", *settings], "primary-partition", 1, 30, FindingKind.LOST_WRITES)
        return [remedy for remedy in remedies if "repmgr.child_nodes_disconnect_command" in remedy]

    assert fences() and not fences("nodes=2")


def test_a_first_remedy_covers_what_the_next_round_would_find():
    sender = {"postgresql.parameters.wal_sender_timeout": "15s"}
    assert offered(["patroni"], "sync-standby-stalls", 33, 30)[0] == sender
    for sync, name in (("off", "primary-partition"), ("quorum", "quorum-stale-standby")):
        assert offered(["patroni", f"sync={sync}"], name, 1, 30, FindingKind.LOST_WRITES)[0] == {
            "sync": "on",
            **sender,
        }
    slow_proxy = ["patroni-3dcs", "haproxy={inter: 3s, fastinter: 3s, downinter: 3s, rise: 2}"]
    assert {"patroni.ttl", "haproxy.inter"} <= offered(slow_proxy, "primary-power-off", 36, 30)[0].keys()


def test_a_standby_stays_away_until_repmgr_would_have_fenced_the_primary():
    fence = ("repmgr.child_nodes_disconnect_command=fence", "repmgr.child_nodes_disconnect_timeout=40")
    cluster = ("repmgr", "nodes=2", "sync=off", "ports={}", "postgresql.parameters.wal_sender_timeout=20s")
    assert failures(*cluster, *fence)["standby-power-off"].drill.timeline[0].heal > 20 + 40
    assert failures(*cluster)["standby-power-off"].drill.timeline[0].heal < 20


@pytest.mark.parametrize(("value", "is_strict"), [("'off'", False), ("'no'", False), ("1", True)])
def test_strict_mode_is_read_as_patroni_reads_it(value: str, is_strict: bool) -> None:
    spec = load_cluster("patroni", [f"patroni.synchronous_mode_strict={value}"])
    assert replication_mode(spec).is_strict is is_strict


@pytest.mark.parametrize("sync", ["off", "quorum"])
@pytest.mark.parametrize(("rto_s", "limit_s"), [(None, 86), (30, 30)])
def test_a_cut_link_is_retested_on_the_standby_that_a_fix_makes_synchronous(sync, rto_s, limit_s):
    before = load_cluster("patroni", ["profile=fast", f"sync={sync}"])
    after = load_cluster("patroni", ["profile=fast", "sync=on"])
    failure = failures("patroni", "profile=fast", f"sync={sync}")["standby-link-cut"]
    retest = under_remedy(experiment_of(failure, before, rto_s), after, rto_s)
    assert retest.drill.name == "standby-link-cut"
    assert [entry.on for entry in retest.drill.timeline] == ["sync-standby"]
    assert retest.outage_limit_s == limit_s

"""What the exporter derives from its samples: the primary, each standby's lag, and the failover candidates."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace
from pathlib import Path

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.monitoring.exporter.config import ExporterConfig, ExporterTarget
from outlast._internal.monitoring.exporter.main import note_alerts
from outlast._internal.monitoring.exporter.metrics import exposition
from outlast._internal.monitoring.exporter.probes import EXPORTER_PROBES
from outlast._internal.monitoring.exporter.sample import NodeSample, StandbySample
from outlast._internal.monitoring.exporter.state import LabSamples, ManagerSample, MemberSample, StoreSample
from outlast._internal.results.history.live import Live, LiveFault
from outlast._internal.systems.pg_auto_failover.exporter import STATE_CODES, manager_sample

S = 1_000_000_000
SAMPLE = NodeSample(False, 1, 1000, False, (), (), 3, 0, 0, 0, 10, 0, 0, 5, 0, 0, 0, 100)


def config(system: str = "patroni") -> ExporterConfig:
    nodes = tuple(
        ExporterTarget(name, f"10.0.0.{number}", 5432) for number, name in enumerate("abc", start=1)
    )
    return ExporterConfig(
        "lab",
        system,
        "lab",
        "10.0.0.9",
        9187,
        nodes,
        ("a", "b"),
        (),
        None,
        "",
        "",
        None,
        "appuser",
        "appdb",
        "u",
        "p",
        "on",
    )


def state(system: str = "patroni") -> LabSamples:
    """a is the primary, b and c follow it; b is a little behind."""
    made = LabSamples(config(system))
    put(made, "a", replace(SAMPLE, standbys=(StandbySample("b", "10.0.0.2", "streaming", "sync", 200),)))
    put(made, "b", replace(SAMPLE, in_recovery=True, lsn=800, is_streaming=True))
    put(made, "c", replace(SAMPLE, in_recovery=True, lsn=1000, is_streaming=True))
    made.follow(10 * S)
    return made


def put(made: LabSamples, node: str, sample: NodeSample | None) -> None:
    made.nodes[node].is_up = sample is not None
    if sample is not None:
        made.nodes[node].sample = sample


def test_lag_has_the_primarys_byte_count_and_the_age_of_the_missing_wal() -> None:
    made = state()
    put(
        made,
        "a",
        replace(SAMPLE, lsn=5000, standbys=(StandbySample("b", "10.0.0.2", "streaming", "sync", 4200),)),
    )
    made.follow(20 * S)
    lag = made.lag("b", 30 * S)
    assert lag is not None
    assert lag.bytes == 4200
    assert 18 < lag.seconds < 20, "since 10 s, when the primary was past what b has, less one round of looks"
    assert made.lag("a", 30 * S) is None


def test_lag_is_still_reported_without_a_primary() -> None:
    made = state()
    put(made, "a", None)
    made.follow(20 * S)
    assert made.writable is None
    lag = made.lag("b", 20 * S)
    assert lag is not None
    assert lag.bytes == 200


def test_the_lag_of_an_unreachable_standby_grows_as_the_primary_writes() -> None:
    made = state()
    put(made, "b", None)
    put(made, "a", replace(SAMPLE, lsn=100_000))
    made.follow(60 * S)
    lag = made.lag("b", 70 * S)
    assert lag is not None
    assert lag.bytes == 99_200


def test_wal_that_only_the_old_primary_wrote_is_not_lag_after_a_failover() -> None:
    made = state()
    put(made, "a", replace(SAMPLE, lsn=9000))
    made.follow(20 * S)
    put(made, "a", None)
    put(made, "b", replace(SAMPLE, timeline=2, lsn=2000))
    put(made, "c", replace(SAMPLE, in_recovery=True, timeline=2, lsn=2000))
    made.follow(40 * S)
    assert made.writable == "b"
    assert made.changes == 1
    lag = made.lag("c", 50 * S)
    assert lag is not None
    assert (lag.bytes, lag.seconds) == (0, 0.0)


def test_the_primary_with_the_newer_timeline_is_followed() -> None:
    made = state()
    put(made, "b", replace(SAMPLE, timeline=2, lsn=900))
    made.follow(11 * S)
    assert made.writable == "b"
    assert [one.target.name for one in made.writable_nodes()] == ["b", "a"]


def test_a_primary_that_is_not_writable_counts_for_split_brain_but_is_not_announced() -> None:
    made = state()
    put(made, "b", replace(SAMPLE, timeline=2))
    made.nodes["b"].write_obstacle = "read-only"
    made.follow(11 * S)
    assert set(exposition(made).decode().splitlines()) >= {
        'outlast_node_primary{node="b"} 1.0',
        'outlast_node_writable{node="b"} 0.0',
        'outlast_writable_node_info{node="a"} 1.0',
        "outlast_primary_changes_total 0.0",
    }


def test_no_outage_is_reported_before_the_first_samples() -> None:
    assert b"outlast_writable_nodes 0" not in exposition(LabSamples(config()))


def test_only_a_candidate_that_streams_and_that_the_manager_would_promote_is_ready() -> None:
    made = state()
    assert made.ready_for_failover() == ["b"], "c is no candidate"
    made.managers = {"b": ManagerSample(True, "running", can_promote=False)}
    assert made.ready_for_failover() == []
    made.managers = {"b": ManagerSample(False, "running", can_promote=True)}
    assert made.ready_for_failover() == []
    made.managers = {"b": ManagerSample(True, "running", can_promote=True)}
    assert made.ready_for_failover() == ["b"]
    put(made, "b", replace(SAMPLE, in_recovery=True, is_streaming=False))
    assert made.ready_for_failover() == []


def test_pg_auto_failover_states_are_exported_with_their_known_codes() -> None:
    wanted = {"draining": 0, "wait_standby": 1, "secondary": 2, "primary": 3, "single": 4}
    assert {name: STATE_CODES[name] for name in wanted} == wanted
    assert sorted(STATE_CODES.values()) == list(range(len(STATE_CODES)))
    assert manager_sample("what", 1, 50, 0.1).state_code == -1
    made = state("pg_auto_failover")
    made.managers = {"b": manager_sample("secondary", 1, 50, 0.1), "c": manager_sample("demoted", -1, 0, 60)}
    text = exposition(made).decode()
    assert 'pg_auto_failover_node_state_health_code{node="b",nodename="b"} 1.0' in text
    assert 'pg_auto_failover_node_state_health_code{node="c",nodename="c"} -1.0' in text
    assert 'pg_auto_failover_node_state_reported_state_code{node="b",nodename="b"} 2.0' in text


def test_the_writable_nodes_metrics_remain_without_a_writable_node() -> None:
    made = state()
    before = {
        line.split()[0] for line in exposition(made).decode().splitlines() if "outlast_writable_" in line
    }
    put(made, "a", None)
    made.follow(20 * S)
    text = exposition(made).decode()
    assert {line.split()[0] for line in text.splitlines() if "outlast_writable_" in line} == before
    assert "outlast_writable_up 0.0" in text
    assert "outlast_writable_nodes 0.0" in text
    assert 'pg_stat_replication_replay_lag_bytes{application_name="b",node="b"} 200.0' in text


def test_dcs_and_drill_metrics_are_exported() -> None:
    made = state()
    made.store = StoreSample({"e1": MemberSample(True, True, True, 7, 99), "e2": MemberSample(False)}, True)
    fault = LiveFault("process_kill", ("a",), 5.0, None, True)
    made.live = Live("run", "lab", "d", "patroni", "load", 2**62, ok=41, faults=(fault,))
    text = exposition(made).decode()
    assert "outlast_dcs_term 7.0" in text
    assert 'outlast_dcs_leader{member="e1"} 1.0' in text
    assert 'outlast_dcs_member_up{member="e2"} 0.0' in text
    assert 'outlast_drill_operations_total{outcome="ok"} 41.0' in text
    assert 'outlast_drill_fault_active{fault="process_kill",targets="a"} 1.0' in text


def test_an_invalid_alertmanager_message_is_rejected() -> None:
    for body in (b"", b"[]", b"{}", b'{"alerts": [1]}', b'{"alerts": [{"labels": 3, "status": 1}]}', b"\xff"):
        assert note_alerts(body, Path("/nonexistent")) == "400 Bad Request"


def test_the_exporter_imports_no_heavy_library() -> None:
    """The exporter runs for the cluster's lifetime, so libraries that only the CLI needs would waste memory."""
    exporter = "outlast._internal.monitoring.exporter"
    probes = "".join(f"{exporter}.probes.probes_of({system!r}); " for system in EXPORTER_PROBES)
    done = subprocess.run(
        [sys.executable, "-c", f"import {exporter}.main, sys; {probes}print(*sys.modules)"],
        capture_output=True,
        text=True,
        check=True,
        timeout=scaled(60),
    )
    heavy = {"numpy", "nanoarrow", "arro3", "pydantic", "click", "rich", "ruamel", "scipy", "patroni"}
    assert not heavy & {name.split(".")[0] for name in done.stdout.split()}


def test_the_counters_of_the_primary_do_not_jump_at_a_failover() -> None:
    made = state()
    put(made, "a", None)
    for inserted in (18_000, 18_020):
        put(made, "b", replace(SAMPLE, timeline=2, inserted=inserted))
        made.follow(20 * S)
    assert f"outlast_writable_inserts_total {SAMPLE.inserted + 20}.0" in exposition(made).decode()

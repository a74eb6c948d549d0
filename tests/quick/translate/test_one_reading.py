"""The model, the translation, the simulation and a drill's advice read the same values from the same files."""

import pytest
from sound_clusters import write_cluster
from tests.quick.translate.test_importers import Machine

from outlast._internal.drill.run.cause_rules import diagnostician_for
from outlast._internal.places.as_written.reading.effective import effective_spec
from outlast._internal.places.as_written.reading.reader import describe
from outlast._internal.places.as_written.reading.simulation import simulated_spec
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.results.checkers.causes.settings import remedy_text, settings_to_advise
from outlast._internal.results.history.cluster_logs import LOG_RULES
from outlast._internal.results.history.rule_settings import RULE_SETTINGS
from outlast._internal.results.history.store import RunDocument
from outlast._internal.systems.patroni.simulation import limits
from outlast._internal.translate.importing import import_files
from outlast.sdk import ClusterSpec, to_document

MODE = "synchronous_mode: true"
REWIND = "patroni.postgresql.use_pg_rewind"
LISTED = {MODE: "", 'fsync: "on"': "synchronous_standby_names: ANY 2 (db1, db2, db3)"}
DISABLED = (
    "listen old\n  disabled\n  option httpchk /primary\n  server db1 10.0.0.1:5432 check port 8008 rise 9\n"
)


def written(directory, kind, edits, pattern="*"):
    write_cluster(directory, kind)
    for old, new in edits.items():
        files = [file for file in directory.glob(pattern) if old in file.read_text()]
        assert files
        for file in files:
            file.write_text(file.read_text().replace(old, new))
    return ClusterSpec(**describe([str(directory)]))


def value_at(spec, key):
    value = {"sync": spec.sync, "watchdog": spec.watchdog} | to_document(spec)
    for part in key.split("."):
        value = value[part]
    return str(value)


@pytest.mark.parametrize(
    ("kind", "edits", "expected"),
    [
        (
            "patroni",
            {"rewind: true": 'rewind: "false"', "ttl: 30": "ttl: 1:00", "mode: required": "mode: automatic"},
            {REWIND: True, "patroni.ttl": 60, "watchdog": False, "sync": "strict"},
        ),
        (
            "patroni",
            LISTED | {"rewind: true": "rewind: no", "ttl: 30": "ttl: 050"},
            {REWIND: False, "patroni.ttl": 40, "sync": "quorum", "sync_standbys": 2},
        ),
        ("patroni", {"listen writes": DISABLED + "listen writes"}, {"haproxy.rise": 2}),
        (
            "repmgr",
            {"node_id": "reconnect_interval=7s\nRECONNECT_ATTEMPTS=2\nnode_id"},
            {"repmgr.reconnect_interval": 7, "repmgr.reconnect_attempts": 6},
        ),
        (
            "pgpool",
            {"period = 5": "period = 010\nHEALTH_CHECK_TIMEOUT = 3"},
            {"pgpool.health_check_period": 8, "pgpool.health_check_timeout": 20},
        ),
    ],
)
def test_every_reader_finds_the_programs_own_value(kind, edits, expected, tmp_path):
    spec = written(tmp_path, kind, edits)
    readings = [effective_spec(spec), import_files([str(tmp_path)], Machine()).spec, simulated_spec(spec)]
    assert {reading.sync for reading in readings} == {spec.sync}
    for key, value in expected.items():
        readers = readings[:2] if key.startswith("haproxy") else readings  # The simulation has no proxies.
        assert [value_at(reading, key) for reading in readers] == [str(value)] * len(readers), key


def test_the_simulation_keeps_listed_standbys_and_reports_its_approximations(tmp_path):
    simulated = simulated_spec(written(tmp_path, "patroni", LISTED, "db1.yml"))
    assert simulated.patroni["synchronous_mode"] is False
    assert simulated.postgresql.parameters["synchronous_standby_names"] == 'ANY 2 ("db1", "db2", "db3")'
    assert [warning.partition(":")[0] for warning in limits.warnings(simulated)] == ["haproxy", "etcd3"]


def advice_for(spec, node):
    notes = {LOG_RULES: facts_of(spec)["manager"], RULE_SETTINGS: facts_of(spec)["settings"]}
    run = diagnostician_for(
        RunDocument("d", spec.system, "", 1, "", "", cluster=to_document(spec), notes=notes)
    )
    return {
        rule.id: remedy_text(
            rule.remedy, settings_to_advise(rule.remedy, run.settings, node), is_complete=False
        )
        or ""
        for rule in run.rules
    }


def test_advice_uses_the_value_on_the_node_that_failed(tmp_path):
    spec = written(tmp_path, "patroni", {"  data_dir:": "  use_pg_rewind: false\n  data_dir:"}, "db2.yml")
    advised = {
        node: "use_pg_rewind" in advice_for(spec, node)["timeline-forked"] for node in ("db1", "db2", "")
    }
    assert advised == {"db1": False, "db2": True, "": True}


@pytest.mark.parametrize("kind", ["patroni", "repmgr", "pgpool"])
def test_advice_knows_every_setting_of_the_programs_that_run(kind, tmp_path):
    advice = advice_for(written(tmp_path, kind, {}), "db1")
    unread = {text.partition("could not read ")[2].partition(".")[0] for text in advice.values()}
    absent = {
        "pgbouncer",
        *({"haproxy"} if kind != "patroni" else ()),
        *({"pgpool-ii"} if kind != "pgpool" else ()),
    }
    assert unread - absent == {""}

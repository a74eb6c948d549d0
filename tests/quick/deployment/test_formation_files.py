"""Reading, reviewing and patching the files of a pg_auto_failover cluster."""

import json
import shutil
from pathlib import Path

import pytest
from formation_files import CONFIG, DATA, NODES, write_formation, write_generated_rules

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.pg_autoctl import read_autoctl_config, with_autoctl_option
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.pg_autoctl_values import MONITOR_DEFAULTS
from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.reading.reader import describe, read_stack
from outlast._internal.places.as_written.remedies.fixes import changes_of
from outlast._internal.review.files import review_files
from outlast.sdk import ClusterSpec

SETTINGS = "pg_autoctl-settings.json"


@pytest.fixture(autouse=True)
def _in_formation(tmp_path, monkeypatch):
    write_formation(tmp_path)
    monkeypatch.chdir(tmp_path)


def edit(file, old, new):
    Path(file).write_text(Path(file).read_text().replace(old, new))


@pytest.mark.parametrize("text", ["[ssl]", "[timeout]\n;a = 1\n", "[Timeout]\nA=1\na=2\n[timeout]\na=3\n"])
def test_an_edit_changes_the_line_that_pg_autoctl_reads(text):
    at = read_autoctl_config(Source("", with_autoctl_option(text, "timeout.a", 7)))["timeout.a"]
    assert (at.text, at.line) == ("7", 4 if text == "[ssl]" else 2)


def test_pg_autoctl_overrides_the_listen_address_of_postgresql():
    edit(f"db2/{DATA}/postgresql.conf", "max_slot", "listen_addresses = localhost\nmax_slot")
    assert "listen-address" not in {item.rule for item in review_files(["."])}


def test_a_unit_with_another_data_directory_is_named():
    edit("db2/etc/systemd/system/pgautofailover.service", DATA, "old")
    with pytest.raises(ConfigError, match=r"pgautofailover\.service: PGDATA is /old"):
        read_stack(["."])


def test_a_monitor_that_is_listed_first_is_not_the_primary():
    Path("hosts").write_text("".join(sorted(Path("hosts").read_text().splitlines(keepends=True))))
    assert [host.name for host in read_stack(["."]).hosts] == [*NODES, "mon"]


def test_a_slot_that_is_fixed_to_an_id_of_production_prevents_a_pass():
    Path(f"db2/{DATA}/postgresql.auto.conf").write_text("\nprimary_slot_name = 'pgautofailover_standby_7'\n")
    (decisive,) = [own for own in read_stack(["."]).differences if own.decisive]
    assert (decisive.file, decisive.line) == (f"db2/{DATA}/postgresql.auto.conf", 2)


@pytest.mark.parametrize(
    ("line", "differs"),
    [
        ("synchronous_standby_names = ''", True),
        ("", True),
        ("synchronous_standby_names = '*'", True),
        ("synchronous_standby_names = 'ANY 1 (a)'", True),
        ("synchronous_standby_names = 'ANY 2 (a, b)'", True),
        ("synchronous_standby_names = 'ANY 1 (b, a)'", False),
    ],
)
def test_a_primary_whose_standbys_differ_from_its_monitors_cannot_pass(line, differs):
    primary = [{"nodename": NODES["db2"], "value": "'ANY 1 (a, b)'"}]
    Path(SETTINGS).write_text(json.dumps(json.loads(Path(SETTINGS).read_text()) | {"primary": primary}))
    Path(f"db2/{DATA}/postgresql.auto.conf").write_text(line + "\n")
    errors = [item.rule for item in review_files(["."]) if item.severity == "error"]
    assert errors == ["standby-names-overridden"] * differs
    assert any(own.decisive for own in read_stack(["."]).differences) == differs


@pytest.mark.parametrize("rewound", [[], ["db2"]])
def test_a_fix_admits_the_first_node_wherever_its_file_is(rewound):
    write_generated_rules(Path())
    for host in rewound:
        shutil.copy(f"db1/{DATA}/pg_hba.conf", f"{host}/{DATA}")
    spec = ClusterSpec(**describe(["."]))

    (precaution,) = system(spec.system).fix_precautions(spec, review_files(["."]))

    changes = changes_of(spec, precaution.settings)
    assert [change.file for change in changes] == [f"{host}/{DATA}/pg_hba.conf" for host in ("db1", *rewound)]
    for change in changes:
        assert "+host replication,postgres pgautofailover_replicator 192.0.2.11/32 trust\n" in change.diff


def test_the_review_reports_a_monitor_without_health_checks():
    edit(f"mon/{DATA}/postgresql.auto.conf", "health_check_period = '1s'", "enable_health_checks = off")
    assert [item.rule for item in review_files(["."]) if item.severity == "error"] == ["no-candidate"]


def test_a_node_with_another_major_version_prevents_a_pass():
    for host, version in {"db1": 15, "db2": 14, "db3": 15, "mon": 13}.items():
        edit(f"{host}/{CONFIG}", "port =", f"pg_ctl = /usr/lib/postgresql/{version}/bin/pg_ctl\nport =")
    (decisive,) = [own for own in read_stack(["."]).differences if own.decisive]
    assert decisive.yours.startswith("db2 runs the programs of PostgreSQL 14")


@pytest.mark.parametrize(
    ("file", "old", "new", "reason"),
    [
        (
            f"mon/{DATA}/postgresql.auto.conf",
            "health_check_period = '1s'",
            "enable_health_checks = 0",
            "lost primary",
        ),
        (SETTINGS, '"1"', '"2"', "3 standbys in the quorum"),
        (f"db1/{CONFIG}", "@mon", "%@mon", "connection string"),
    ],
)
def test_a_value_that_pg_autoctl_cannot_use_is_refused(file, old, new, reason):
    edit(file, old, new)
    with pytest.raises(ConfigError, match=reason):
        read_stack(["."])


def test_a_backup_directory_that_holds_the_archive_is_an_error():
    command = "archive_command = 'cp %p /var/lib/postgresql/backup/node_1/wal/%f'"
    edit(f"db1/{DATA}/postgresql.conf", "max_slot", f"{command}\nmax_slot")
    found = [item for item in review_files(["."]) if item.rule == "backup-directory-in-use"]
    assert [(item.file, item.severity) for item in found] == [(f"db1/{CONFIG}", "error")]


def test_a_backup_directory_far_from_the_data_is_a_warning_and_prevents_a_pass():
    edit(f"db1/{CONFIG}", "/var/lib/postgresql/backup/node_1", "/mnt/backups")
    found = [item for item in review_files(["."]) if item.rule == "backup-directory-in-use"]
    assert [(item.file, item.severity) for item in found] == [(f"db1/{CONFIG}", "warning")]
    assert [own.file for own in read_stack(["."]).differences if own.decisive] == [f"db1/{CONFIG}"]


def test_the_only_standby_in_the_quorum_stays_away_until_the_monitor_lets_the_primary_commit_alone():
    settings = json.loads(Path(SETTINGS).read_text())
    settings["formation"][0]["value"] = "0"
    settings["nodes"][1]["value"] = "false"
    Path(SETTINGS).write_text(json.dumps(settings))
    spec = ClusterSpec(**describe(["."]))
    drills = {failure.drill.name: failure.drill for failure in system(spec.system).failures(spec)}

    shutdown, power_off = drills["standby-then-primary"].timeline

    assert shutdown.on == "db3"
    assert power_off.at_s - shutdown.at_s > MONITOR_DEFAULTS["node_considered_unhealthy_timeout"] / 1000


def test_a_working_directory_that_the_files_do_not_show_is_listed():
    edit("db2/etc/systemd/system/pgautofailover.service", "User =", "WorkingDirectory = /home/gone\nUser =")
    (listed,) = [own for own in read_stack(["."]).differences if "/home/gone" in own.yours]
    assert listed.file.startswith("db2/")


def test_loose_files_reach_their_own_hosts():
    Path("hosts").unlink()
    deployment = Deployment.of(read_stack(["."]))
    assert deployment.monitor.timeouts["health_check_period"] == 1000
    assert list(deployment.formation.listed_nodes) == list(NODES.values())
    assert [node.parameters.root.file for node in deployment.nodes] == [
        f"{host}/{DATA}/postgresql.conf" for host in NODES
    ]


def test_each_formation_is_a_cluster_with_the_shared_monitor():
    edit(f"db3/{CONFIG}", "default", "other")
    assert [host.name for host in find_clusters(["."]).chosen("other").read().hosts] == ["db3", "mon"]


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (lambda: shutil.rmtree("mon"), "no host runs this monitor"),
        (lambda: shutil.rmtree("db3"), "has the node node_3"),
        (lambda: edit(f"db2/{CONFIG}", "standalone", "worker"), "Citus"),
        (lambda: edit(f"db2/{CONFIG}", "= 20", "= 20s"), "must be an integer"),
        (lambda: edit(SETTINGS, "50", "500"), "from 0 to 100"),
    ],
)
def test_an_incomplete_or_invalid_formation_is_refused(spoil, reason):
    spoil()
    with pytest.raises(ConfigError, match=reason):
        read_stack(["."])


def test_the_review_reports_only_the_planted_mistakes():
    edit(f"mon/{DATA}/postgresql.conf", "20GB", "20GB\nfsync = off\nmax_wal_senders = 0")
    edit(f"mon/{DATA}/pg_hba.conf", "2.0/24", "2.12/31")
    edit(f"db3/{CONFIG}", "= 20", "= 60")
    edit(SETTINGS, "true", "false")
    assert {(item.rule, item.file) for item in review_files(["."])} == {
        ("fsync", f"mon/{DATA}/postgresql.conf"),
        ("hba-manager", f"mon/{DATA}/pg_hba.conf"),
        ("host-differs", f"db3/{CONFIG}"),
        ("asynchronous", SETTINGS),
    }


def test_a_fix_patches_the_deciding_files_but_no_generated_one_and_shows_no_password():
    fix = {
        "nodes.1.priority": 90,
        "pg_auto_failover.monitor_keepalives": 1,
        "pg_auto_failover.health_check_period": 500,
        "pg_auto_failover.network_partition_timeout": 5,
        "postgresql.parameters.wal_sender_timeout": "10s",
    }
    changes = changes_of(ClusterSpec(**describe(["."])), fix)
    assert "Canary" not in repr(changes)
    assert {change.file for change in changes} == {
        SETTINGS,
        f"mon/{DATA}/postgresql.auto.conf",
        *(f"{host}/{file}" for host in NODES for file in (CONFIG, f"{DATA}/postgresql.conf")),
    }

"""repmgr's effective settings, and advice that fits the cluster's topology."""

from pathlib import Path

import pytest
from sound_clusters import REPMGR, write_cluster

from outlast._internal.review.files import corrected_files, review_clusters, review_files

FENCE = "child_nodes_disconnect_command='/usr/local/bin/stop-postgres'"


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(cluster, *lines):
    write_cluster(Path(), cluster)
    for path in Path().glob("**/repmgr*.conf"):
        path.write_text(path.read_text() + "".join(f"{line}\n" for line in lines))


def add_witness():
    Path("repmgr3.conf").write_text(REPMGR.replace("db@", "witness").replace("@", "3"))


def items_of(rule):
    return [item for item in review_files(["."]) if item.rule == rule]


def test_an_optional_include_must_exist_too():
    write("repmgr pair", "include_if_exists 'local.conf'")
    assert {"treats a missing file as an error" in item.summary for item in items_of("syntax")} == {True}


def test_fencing_is_never_advised_for_two_nodes():
    write("repmgr pair")
    assert items_of("repmgr-no-fencing") == []
    Path("pgpool.conf").unlink()  # now there may be more nodes, or not
    assert items_of("repmgr-no-fencing") == []


def test_fencing_with_one_standby_must_count_the_witness():
    write("repmgr pair")
    add_witness()
    assert ["include_witness" in item.correction for item in items_of("repmgr-no-fencing")] == [True, True]


@pytest.mark.parametrize(
    ("has_witness", "line", "count"),
    [
        (False, "", 2),
        (True, "", 2),
        (True, "child_nodes_connected_include_witness=true", 0),
        (True, "child_nodes_connected_include_witness=true\nchild_nodes_disconnect_min_count=1", 2),
    ],
)
def test_a_fence_that_one_lost_standby_triggers_is_reported(has_witness, line, count):
    write("repmgr pair", FENCE, line)
    if has_witness:
        add_witness()
    assert len(items_of("repmgr-fences-healthy-primary")) == count


def test_a_witness_needs_a_promote_command_too():
    write("repmgr pair")
    add_witness()
    Path("repmgr3.conf").write_text(
        Path("repmgr3.conf").read_text().replace("promote_c", "service_promote_c")
    )
    assert [(item.file, item.severity) for item in items_of("repmgr-no-promote")] == [
        ("repmgr3.conf", "error")
    ]


@pytest.mark.parametrize(
    ("line", "count"), [("", 3), ("restore_command='cp /archive/%f %p'", 0), ("use_replication_slots=yes", 0)]
)
def test_an_archive_or_a_slot_keeps_wal(line, count):
    write("repmgr by host", line)
    assert len(items_of("repmgr-no-wal-kept")) == count


def test_a_key_in_the_wrong_case_is_misspelt():
    write("repmgr")
    sound = Path("repmgr2.conf").read_bytes()
    Path("repmgr2.conf").write_bytes(sound.replace(b"follow_command", b"FOLLOW_COMMAND"))
    assert corrected_files(["."]) == {"repmgr2.conf": sound}


@pytest.mark.parametrize(("line", "severity"), [("", "warning"), ("pg_bindir='/usr/pgsql-16/bin'", "error")])
def test_missing_quotes_are_an_error_only_with_repmgr_5(line, severity):
    write("repmgr", "log_file=/var/log/repmgr.log", line)
    assert {(item.line, item.severity) for item in items_of("syntax")} == {(8, severity)}


def test_a_priority_that_bars_every_node_is_an_error_that_is_left_to_the_user():
    write("repmgr", "priority=0")
    assert {item.severity for item in items_of("no-candidate")} == {"error"}
    assert corrected_files(["."]) == {}


def test_the_slowest_node_sets_the_downtime_limit():
    write("repmgr", "reconnect_attempts = '3'  # reconnect_interval=99")
    assert review_clusters(["."]).clusters[0].outage_limit_s == 6 + 3 * 12 + 5
    Path("repmgr3.conf").write_text(REPMGR.replace("@", "3"))
    assert review_clusters(["."]).clusters[0].outage_limit_s == 6 + 6 * 12 + 5


@pytest.mark.parametrize(
    ("old", "new", "rule", "line"),
    [
        ("automatic", "manual", "no-candidate", 4),
        ("follow_command", "folow_command", "misspelt-key", 6),
        ("id=3", "id=2", "duplicate-identity", 1),
    ],
)
def test_a_shared_rule_is_reported_on_its_line(old, new, rule, line):
    write("repmgr")
    for path in Path().glob("repmgr*.conf"):
        path.write_text(path.read_text().replace(old, new))
    assert {(item.line, item.severity) for item in items_of(rule)} == {(line, "error")}


def test_a_loose_postgresql_conf_without_the_library_is_reported():
    write("repmgr")
    Path("postgresql.conf").write_text("listen_addresses = '*'\nwal_level = replica\n")
    assert [(item.file, item.severity) for item in items_of("repmgr-library")] == [
        ("postgresql.conf", "warning")
    ]


@pytest.mark.parametrize(
    ("old", "new", "severities"),
    [
        ("node_id=2", "", ["error"]),
        ("node_name='db2'", "node_name=''", ["error"]),
        ("node_id=2\nnode_name='db2'", "", ["warning", "warning"]),
        ("node_id=2", "include 'node.conf'", []),
        ("node_id=2", "include_if_exists 'node.conf'", []),
        ("node_id=2", "include_dir 'conf.d'", []),
        ("node_id=2", "${IDENTITY}", []),
        ("node_id=2", "node_id=${ID}", []),
        ("node_id=2", "cluster=shop\nnode=2", []),
        ("node_id=2", "node_idd=2", []),
        ("node_name='db2'", "node_name='db2", []),
    ],
)
def test_a_key_is_missing_only_if_nothing_may_set_it(old, new, severities):
    write("repmgr")
    path = Path("repmgr2.conf")
    path.write_text(path.read_text().replace(old, new))
    assert [item.severity for item in items_of("repmgr-missing-key")] == severities


@pytest.mark.parametrize(
    ("options", "corrections"),
    [
        ("connection_timeout=2", ["Rename it to connect_timeout"]),
        ("connection_timeout=2 connect_timeout=2", ["Remove it, because connect_timeout is set already"]),
        ("connect_timeout=2 sslnegotiation=direct servicefile=a connect_timeout_ms=1 future=1", []),
    ],
)
def test_only_a_misspelt_keyword_of_conninfo_is_reported(options, corrections):
    write("repmgr")
    path = Path("repmgr2.conf")
    path.write_text(path.read_text().replace("connect_timeout=2", options))
    assert [item.correction.partition(".")[0] for item in items_of("repmgr-conninfo-keyword")] == corrections
    assert items_of("repmgr-connect-timeout") == []


def test_slots_that_cannot_exist_are_one_error_that_needs_a_restart():
    write("repmgr", "use_replication_slots=yes")
    path = Path("postgresql.conf")
    path.write_text(f"{path.read_text()}max_replication_slots = 0\n")
    [item] = items_of("repmgr-no-slots")
    assert item.severity == "error"
    assert item.correction.endswith("to 10. Then restart PostgreSQL, standbys first.")
    assert items_of("few-slots") == []

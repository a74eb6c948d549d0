"""A finding is an error if the files prove it, and its advice fits the cluster."""

import io
from pathlib import Path

import pytest
from rich.console import Console
from sound_clusters import write_cluster

from outlast._internal.results.history.review import FileReviews, ReviewItem
from outlast._internal.results.report.review import print_review
from outlast._internal.review.files import corrected_files, review_files

MANUAL = ("**/repmgr*.conf", "failover=automatic", "failover=manual")
POOLER = "db2/etc/pgbouncer/pgbouncer.ini"
OWN_NODE = "* = host=127.0.0.1 port=5432"
OTHER_NODE = "* = host=192.0.2.11 port=5432"
RESTAPI = 'restapi: {listen: "10.0.0.3:8008", connect_address: "10.0.0.3:8008"}'
ETCD_YAML = """\
name: e@
data-dir: /var/lib/etcd
listen-client-urls: http://10.0.0.@:2379
initial-cluster: e1=http://10.0.0.1:2380,e2=http://10.0.0.2:2380,e3=http://10.0.0.3:2380
"""


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def change(files, old, new):
    """Replace a text in some files. Without ``old``, append to them or create one."""
    for path in list(Path().glob(files)) or [Path(files)]:
        path.parent.mkdir(parents=True, exist_ok=True)
        text = path.read_text() if path.exists() else ""
        assert old in text
        path.write_text(text.replace(old, new) if old else f"{text}{new}\n")


def review(cluster, *changes):
    write_cluster(Path(), cluster)
    for files, old, new in changes:
        change(files, old, new)
    return review_files(["."])


def severities(items, rule):
    return {item.severity for item in items if item.rule == rule}


def corrections(items, rule):
    return " ".join(item.correction for item in items if item.rule == rule)


@pytest.mark.parametrize(("command", "expected"), [("/etc/failover.sh %H", set()), ("true", {"error"})])
def test_manual_failover_is_right_if_pgpool_promotes(command, expected):
    items = review("repmgr pair", MANUAL, ("pgpool.conf", "", f"failover_command = '{command}'"))
    assert severities(items, "no-candidate") == expected
    assert corrected_files(["."]) == {}


@pytest.mark.parametrize(
    ("file", "text", "expected"),
    [
        ("db1/etc/keepalived/up.sh", "#!/bin/sh\nrepmgr standby promote", set()),
        ("db1/etc/keepalived/up.sh", "#!/bin/sh\n# no standby promote here\nlogger up", {"error"}),
        ("db1/etc/keepalived/other.sh", "#!/bin/sh", {"warning"}),
    ],
)
def test_manual_failover_is_right_if_keepalived_promotes(file, text, expected):
    instance = "vrrp_instance a {\n  notify_master /etc/keepalived/up.sh\n}"
    items = review(
        "repmgr by host",
        MANUAL,
        ("db1/etc/keepalived/keepalived.conf", "", instance),
        ("db1/etc/systemd/system-preset/50-stack.preset", "", "enable keepalived.service"),
        (file, "", text),
    )
    assert severities(items, "no-candidate") == expected


def test_manual_failover_beside_an_unknown_manager_is_a_warning():
    items = review("repmgr by host", MANUAL, ("db1/etc/corosync/corosync.conf", "", "totem {\n}"))
    assert severities(items, "no-candidate") == {"warning"}


def test_advice_fits_postgresql_9():
    items = review(
        "repmgr",
        ("repmgr*.conf", "", "pg_bindir='/usr/pgsql-9.3/bin'"),
        ("postgresql.conf", "replica", "minimal"),
    )
    assert severities(items, "no-hints") == set()
    assert "to hot_standby" in corrections(items, "wal-level")
    assert "to '*'" in corrections(items, "asynchronous")


def test_advice_fits_an_old_repmgr():
    versions = "\n".join(f"db{number} repmgrd: repmgrd 4.2" for number in "123")
    items = review("repmgr by host", ("versions.txt", "", versions))
    assert {"repmgr-no-consensus", "repmgr-no-fencing"}.isdisjoint(item.rule for item in items)


@pytest.mark.parametrize(
    ("old", "new", "advice"),
    [
        (
            RESTAPI,
            "restapi:\n  listen: 10.0.0.3:8008\n  username: api",
            "Move it to restapi.authentication.username.",
        ),
        ("  authentication:", "  authentication:\n    sslmode: require", "the section that it is meant for"),
        ("restapi: {", "restapi: {port: 8008, ", "Correct or remove it."),
        ("etcd3:", "etcd3:\n  token: abc", "Correct or remove it."),
        ("tags:\n  nofailover: false", "nofailover: true", "Move it to tags.nofailover."),
    ],
)
def test_a_misplaced_key_belongs_to_the_nearest_section(old, new, advice):
    items = review("patroni", ("db3.yml", old, new))
    assert advice in corrections(items, "patroni-misplaced-key") + corrections(items, "patroni-unknown-key")
    is_fixed = bool(corrected_files(["."], also=["patroni-misplaced-key"]))
    assert is_fixed == advice.startswith("Move it to")


@pytest.mark.parametrize(("line", "expected"), [("\tdata-dir:", "error"), ("data-dir: !path", "warning")])
def test_a_syntax_error_in_a_file_of_etcd_is_its_only_finding(line, expected):
    write_cluster(Path(), "patroni")
    for number in "123":
        Path(f"etcd{number}.env").unlink()
        Path(f"etcd{number}.yml").write_text(ETCD_YAML.replace("@", number))
    change("etcd2.yml", "data-dir:", line)
    items = [item for item in review_files(["."]) if item.file.endswith("etcd2.yml")]
    assert [(item.rule, item.severity) for item in items] == [("syntax", expected)]


@pytest.mark.parametrize(
    ("cluster", "file"),
    [
        ("patroni", "db2.yml"),
        ("patroni", "etcd2.env"),
        ("repmgr", "repmgr2.conf"),
        ("repmgr", "postgresql.conf"),
        ("repmgr", "pg_hba.conf"),
        ("pgpool", "pgpool.conf"),
        ("by host", POOLER),
        ("by host", "db2/etc/keepalived/keepalived.conf"),
        ("by host", "db2/etc/systemd/system/patroni.service"),
    ],
)
def test_a_merge_conflict_is_the_only_finding_in_its_file(cluster, file):
    items = review(cluster, (file, "", "<<<<<<< HEAD\n=======\n>>>>>>> topic"))
    assert [item.rule for item in items if item.file.endswith(file)] == ["conflict-marker"]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("[pgbouncer]", "[pgbouncer", [("syntax", "error")]),
        ("[pgbouncer]", "[pgbouncer]\n$MORE_SETTINGS", [("syntax", "warning")]),
        ("[pgbouncer]", "[pgbouncer]\nquery_timeout = 30s", [("pgbouncer-value", "error")]),
        ("[pgbouncer]", "[pgbouncer]\nquery_timeout = $TIMEOUT", []),
        ("port=5432", "port=5432 pool_mode=sessions", [("pgbouncer-value", "error")]),
        ("192.0.2.12", "192.0.2.11", [("pgbouncer-listen", "error")]),
        (OWN_NODE, f"{OWN_NODE}\nshop_ro = host=192.0.2.11", []),
        (OWN_NODE, f"{OWN_NODE}\nproducts = host=192.0.2.11", [("pgbouncer-fixed-host", "warning")]),
        (OWN_NODE, f"{OWN_NODE}\nother = host=127.0.0.1 port=5433", [("pgbouncer-port", "warning")]),
    ],
)
def test_a_mistake_of_pgbouncer_is_an_error_only_if_it_is_proven(old, new, expected):
    items = review("by host", (POOLER, old, new))
    items = [item for item in items if item.rule != "host-differs"]
    assert [(item.rule, item.severity) for item in items if item.file.endswith(POOLER)] == expected


@pytest.mark.parametrize(
    ("old", "new", "rule", "rollout"),
    [
        ("192.0.2.12", "127.0.0.1", "pgbouncer-listen", "restart of PgBouncer"),
        ("port=5432", "port=5433", "pgbouncer-port", "reload PgBouncer"),
        (OWN_NODE, OTHER_NODE, "pgbouncer-fixed-host", "reload PgBouncer"),
    ],
)
def test_a_pgbouncer_that_haproxy_bypasses_gets_only_a_warning(old, new, rule, rollout):
    items = review("by host", (POOLER, old, new), ("*/etc/haproxy/haproxy.cfg", ":6432", ":5432"))
    assert severities(items, rule) == {"warning"}
    assert rollout in corrections(items, rule)


@pytest.mark.parametrize("script", ["role-change.sh", "missing.sh"])
def test_a_callback_that_is_missing_or_reloads_pgbouncer_may_rewrite_a_fixed_host(script):
    items = review(
        "by host", (POOLER, OWN_NODE, OTHER_NODE), ("*/etc/patroni/patroni.yml", "role-change.sh", script)
    )
    assert severities(items, "pgbouncer-fixed-host") == {"warning"}


@pytest.mark.parametrize(("size", "expected"), [("4096MB", set()), ("4095MB", {"patroni-seeds-differ"})])
def test_equal_values_do_not_differ(size, expected):
    items = review(
        "patroni",
        ("db*.yml", 'fsync: "on"', "shared_buffers: 4GB"),
        ("db*.yml", "scope: shop", "scope: shop\nnamespace: /service/"),
        ("db3.yml", "4GB", size),
        ("db3.yml", "/service/", "service"),
        ("db3.yml", "10.0.0.0/24", "10.0.0.0 255.255.255.0"),
    )
    assert {item.rule for item in items if "differ" in item.rule} == expected


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        ("xxx.xxx.xxx.xxx/24", "warning"),
        ("10.0.x.x/16", "warning"),
        ("STANDBY_IP/32", "warning"),
        ("10.0.0.256/32", "error"),
        ("db1/32", "error"),
    ],
)
def test_a_sample_of_pg_hba_gets_only_a_warning(address, expected):
    items = review("repmgr", ("pg_hba.conf", "", f"host all all {address} md5"))
    assert severities(items, "hba-syntax") == {expected}


@pytest.mark.parametrize(("rewinds", "severity"), [("true", "error"), ("false", "warning")])
def test_full_page_writes_off_is_an_error_only_with_pg_rewind(rewinds, severity):
    setting = ("db*.yml", 'fsync: "on"', 'full_page_writes: "off"')
    items = review("patroni", setting, ("db*.yml", "use_pg_rewind: true", f"use_pg_rewind: {rewinds}"))
    assert severities(items, "full-page-writes") == {severity}


def test_a_backend_at_the_local_socket_may_be_meant():
    items = review("pgpool", ("pgpool.conf", "", "backend_port3 = 5433"))
    assert severities(items, "pgpool-backend-without-host") == {"warning"}


@pytest.mark.parametrize(("priority", "expected"), [(0, set()), (50, {"warning"})])
def test_a_delay_is_reported_only_on_a_node_that_can_be_promoted(priority, expected):
    delay = ("db3/**/postgresql.conf", "", "recovery_min_apply_delay = 4h")
    items = review("repmgr by host", delay, ("db3/etc/repmgr.conf", "", f"priority={priority}"))
    assert severities(items, "delayed-standby") == expected


@pytest.mark.parametrize(("name", "expected"), [("witness", set()), ("db3", {"warning"})])
def test_a_witness_may_differ_from_the_nodes(name, expected):
    level = ("db3/**/postgresql.conf", "wal_level = replica", "wal_level = logical")
    items = review("repmgr by host", level, ("db3/etc/repmgr.conf", "'db3'", f"'{name}'"))
    assert severities(items, "host-differs") == expected


def test_limits_are_compared_among_files_that_are_on_no_host():
    write_cluster(Path(), "pgpool")
    Path("postgresql.conf").unlink()
    change("pgpool.conf", "10.0.0.", "db-$SITE-")
    for name, limit in (("primary", 300), ("standby", 100)):
        change(f"{name}/postgresql.conf", "", f"listen_addresses = '*'\nmax_connections = {limit}")
    summaries = [item.summary for item in review_files(["."]) if item.rule == "standby-limit"]
    assert summaries == [
        "max_connections is lower on standby/postgresql.conf than on primary/postgresql.conf"
    ]


def severities_of(rule):
    return {item.severity for item in review_files(["."]) if item.rule == rule}


def test_a_value_that_an_include_may_override_is_not_an_error_on_no_host():
    Path("postgresql.conf").write_text("wal_level = replica\nfsync = off\ninclude_dir 'conf.d'\n")
    assert severities_of("fsync") == {"warning"}


def test_a_parameter_of_an_old_release_is_not_renamed():
    Path("postgresql.conf").write_text("wal_level = hot_standby\nunix_socket_directory = '/tmp'\n")
    assert (severities_of("unknown-parameter"), corrected_files(["."])) == ({"warning"}, {})


def test_an_unclosed_quote_is_an_error_for_every_repmgr(tmp_path):
    write_cluster(tmp_path, "repmgr")
    change("repmgr2.conf", "connect_timeout=2'", "connect_timeout=2")
    assert severities_of("syntax") == {"error"}


def test_a_conflict_marker_is_an_error_in_a_copy_that_no_host_has(tmp_path):
    write_cluster(tmp_path, "pgpool")
    text = Path("pgpool.conf").read_text()
    Path("pgpool.conf").unlink()
    for number in "123":
        change(f"pool{number}/pgpool.conf", "", text)
    change("pool2/pgpool.conf", "", "<<<<<<< HEAD\nport = 9999\n=======\nport = 9998\n>>>>>>> topic\n")
    assert severities_of("conflict-marker") == {"error"}


@pytest.mark.parametrize(
    ("bound", "expected"), [("127.0.0.1", {"error"}), ("192.0.2.13", {"error"}), ("*", set())]
)
def test_a_proxy_must_bind_its_port_on_the_virtual_address(bound, expected):
    proxy = "db3/etc/haproxy/haproxy.cfg"
    items = review(
        "by host",
        ("*/etc/haproxy/haproxy.cfg", "192.0.2.100:5000", "*:5000"),
        (proxy, "*:5000", f"{bound}:5000"),
    )
    assert severities(items, "haproxy-missing-port") == expected
    for item in items:
        if item.rule == "haproxy-missing-port":
            assert f"bind {bound}:5000" in Path(proxy).read_text().splitlines()[item.line - 1]
            assert b"bind *:5000" in corrected_files(["."])[item.file]


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (
            "sed -i s/11/12/ /etc/pgbouncer/pgbouncer.ini",
            "is db1, unless /etc/patroni/role-change.sh rewrites it",
        ),
        ("# see pgbouncer.ini", "is always db1"),
    ],
)
def test_a_fixed_host_names_the_script_that_edits_its_file(command, expected):
    items = review("by host", (POOLER, OWN_NODE, OTHER_NODE), ("*/etc/patroni/role-change.sh", "", command))
    (item,) = (item for item in items if item.rule == "pgbouncer-fixed-host")
    assert item.summary.endswith(expected)


def test_a_trade_off_is_printed_with_its_place():
    item = ReviewItem(
        file="db2/postgresql.conf",
        line=1,
        severity="warning",
        summary="It is asynchronous",
        rule="asynchronous",
        is_trade_off=True,
    )
    console = Console(file=io.StringIO(), width=120)
    print_review(console, FileReviews(clusters=(), items=(item,)))
    assert "db2/postgresql.conf:1: It is asynchronous. [asynchronous]" in console.file.getvalue()

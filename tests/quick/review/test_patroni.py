"""The review and the lab take from Patroni's files what Patroni takes from them."""

import random
import re
from copy import deepcopy
from functools import reduce
from pathlib import Path

import pytest
import yaml
from sound_clusters import PATRONI, SECRET, write_cluster

from outlast._internal.deployment.formats.units import Unit
from outlast._internal.deployment.hosts import HostFile, Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import HostService
from outlast._internal.places.as_written.reading.reader import describe
from outlast._internal.review.catalog import all_checks
from outlast._internal.review.engine import item_of
from outlast._internal.review.files import corrected_files, review_files
from outlast._internal.systems.patroni.rules.keys import sections
from outlast._internal.systems.patroni.umask import kept_umask

with kept_umask():
    from patroni.validator import schema

FSYNC, TTL = 'fsync: "on"', "ttl: 30"
BOOTSTRAP = r"bootstrap:\n( .*\n)+"


def write(directory, *changes, cluster="patroni"):
    write_cluster(directory, cluster)
    for files, pattern, new in changes:
        for path in directory.glob(files):
            text, count = re.subn(pattern, new, path.read_text())
            assert count, f"{path} lacks {pattern}"
            path.write_text(text)
    return [str(directory)]


def found(paths, rule):
    return [
        (Path(item.file).name, item.line, item.severity) for item in review_files(paths) if item.rule == rule
    ]


def errors(paths):
    return [item for item in review_files(paths) if item.severity == "error"]


@pytest.mark.parametrize(
    ("change", "rule", "line"),
    [
        (("db*", "use_pg", "  use_pg"), "patroni-misplaced-key", 15),
        (("db*", "watchdog:\n", "  watchdog:\n  "), "patroni-misplaced-key", 28),
        (("db*", TTL, "ttl: 1min"), "patroni-timing-unit", 8),
        (("db3*", "listen: 10.0.0.3", "listen: 10.0.0.2"), "listen-address", 17),
        (("db3*", "false", "'No'"), "patroni-quoted-tag", 31),
        (("db[23]*", "nofailover: false", "nosync: true"), "no-candidate", 31),
    ],
)
def test_an_error_is_named_on_its_line_and_corrected(tmp_path, change, rule, line):
    paths = write(tmp_path, change)
    items = errors(paths)
    assert (rule, line) in [(item.rule, item.line) for item in items]
    assert SECRET not in repr(items)
    for file, content in corrected_files(paths).items():
        Path(file).write_bytes(content)
    assert errors(paths) == []


@pytest.mark.parametrize("tag", ['nofailover: "true"', "failover_priority: 0"])
def test_a_bar_on_every_standby_is_named_on_its_line_but_left_to_the_user(tmp_path, tag):
    paths = write(tmp_path, ("db[23]*", "nofailover: false", tag))
    assert {(item.rule, item.line) for item in errors(paths)} == {("no-candidate", 31)}
    assert corrected_files(paths) == {}


@pytest.mark.parametrize(
    ("change", "rule", "line"),
    [
        (("db*", "  data_dir", "  use_slots: false\n  data_dir"), "patroni-misplaced-key", 19),
        (("db*", FSYNC, "wal_keep_size: 1gb"), "patroni-refused-parameter", 14),
        (
            ("db*", '8008"}', '8008", allowlist: [10.0.0.1], allowlist_include_members: true}'),
            "patroni-allowlist",
            3,
        ),
        (("db3*", TTL, "pause: true"), "patroni-paused", 8),
        (("db3*", TTL, "standby_cluster: {host: far}"), "patroni-standby-cluster", 8),
        (("db[12]*", r"\Z", "citus: {group: 0, database: shop}\n"), "patroni-scope", 1),
    ],
)
def test_what_need_not_break_the_cluster_is_a_warning(tmp_path, change, rule, line):
    items = review_files(write(tmp_path, change))
    assert (rule, line) in [(item.rule, item.line) for item in items]
    assert {item.severity for item in items} <= {"warning", "note"}


def test_a_tab_that_only_libyaml_accepts_is_a_syntax_error(tmp_path):
    assert found(write(tmp_path, ("db3*", TTL, "ttl:\t30")), "syntax") == [("db3.yml", 8, "error")]


def test_deep_nesting_does_not_hide_an_error(tmp_path):
    nesting = ("db1*", r"\Z", "extra: " + "[" * 32 + "]" * 32 + "\n")
    paths = write(tmp_path, ("db1*", TTL, "pause: true"), nesting)
    assert [(item.rule, Path(item.file).name) for item in errors(paths)] == [("patroni-paused", "db1.yml")]


def test_the_usual_trade_offs_come_last_and_have_a_cost(tmp_path):
    paths = write(tmp_path, ("db*", r".*(synchronous|failsafe|watchdog|required|rewind).*\n", ""))
    items = [item for item in review_files(paths) if item.rule.startswith("patroni")]
    trade_offs = [item for item in items if item.is_trade_off]
    assert {item.rule for item in trade_offs} == {
        "patroni-asynchronous",
        "patroni-no-failsafe",
        "patroni-watchdog",
    }
    assert items[-len(trade_offs) :] == trade_offs != items
    assert all(item.cost for item in trade_offs)


def test_a_node_that_may_be_another_clusters_is_never_joined_or_reinitialised(tmp_path):
    paths = write(tmp_path, ("db3*", "shop\nname: db3", "Shop\nname: db1"))
    assert corrected_files(paths) == {}
    assert not [item for item in review_files(paths) if "reinit" in item.correction]


def test_a_variable_of_a_host_overrides_its_file_and_is_reported_on_its_own_line(tmp_path):
    change = ("db3/**/patroni.service", "User=postgres\n", "User=postgres\nEnvironment=PATRONI_NAME=db2\n")
    paths = write(tmp_path, change, cluster="by host")
    assert found(paths, "duplicate-identity") == [("patroni.service", 3, "error")]


def test_a_loose_variable_makes_its_setting_unknown(tmp_path):
    paths = write(tmp_path, ("db3*", "name: db3", "name: db2"))
    (tmp_path / "start.sh").write_text("#!/bin/sh\nexport PATRONI_NAME=$(hostname)\n")
    assert errors(paths) == []


def test_a_node_that_cannot_create_the_cluster_does_not_decide_its_settings(tmp_path):
    paths = write(tmp_path, ("db1*", "nofailover: false", "nofailover: true"), ("db1*", TTL, "pause: true"))
    assert found(paths, "patroni-paused") == []


def lab_values(paths):
    cluster = describe(paths)
    return (
        [cluster[key] for key in ("sync", "version", "watchdog")],
        cluster["stack"]["outage_s"],
        cluster["stack"]["settings"],
    )


@pytest.mark.parametrize(
    ("change", "same"),
    [
        (("db*", TTL, "ttl: 10"), ("db*", TTL, "ttl: 20\n    loop_wait: 1\n    retry_timeout: 9")),
        (("db*", "required", "Required"), None),
        (("db1*", BOOTSTRAP, ""), None),
        (("db*", "  data_dir", "  use_slots: false\n  data_dir"), None),
        (("db*", "  data_dir", "  parameters: {wal_log_hints: off}\n  data_dir"), None),
        (("db*", "/srv/data", "/srv/data  # was /usr/lib/postgresql/13/bin"), None),
        (("db*", "/srv/data", "/var/lib/postgresql/13/main"), None),
    ],
)
def test_the_lab_takes_the_values_that_patroni_uses(tmp_path, change, same):
    expected = lab_values(write(tmp_path / "same", *filter(None, [same])))
    assert lab_values(write(tmp_path / "changed", change)) == expected


@pytest.mark.parametrize(
    "change", [("db1*", BOOTSTRAP, ""), ("db1*", "nofailover: false", "failover_priority: 0")]
)
def test_the_lab_starts_with_a_node_that_can_create_the_cluster(tmp_path, change):
    cluster = describe(write(tmp_path, change))
    assert [node["name"] for node in cluster["nodes"]] == ["db2", "db1", "db3"]
    assert "db2 creates the cluster" in str(cluster["differences"])


def test_a_timeout_with_a_unit_leaves_a_new_cluster_with_patronis_defaults(tmp_path):
    assert describe(write(tmp_path, ("db*", TTL, "ttl: 60s")))["sync"] == "off"


def test_every_key_in_patronis_schema_is_known():
    waiting, unknown = [("", schema.validator)], []
    for section, keys in waiting:
        for key, inner in keys.items():
            if isinstance(name := getattr(key, "name", key), str) and section in sections():
                unknown += [] if name in sections()[section] else [(section, name)]
                waiting += [(f"{section}.{name}".lstrip("."), inner)] if isinstance(inner, dict) else []
    assert len(waiting) > 10
    assert unknown == []


def test_a_value_of_the_wrong_type_never_breaks_a_rule():
    generator = random.Random(0)
    values = (
        None,
        True,
        -1,
        1.5,
        float("inf"),
        "",
        "x",
        "a:b",
        [],
        [None],
        [{"a": 1}],
        {},
        {"a": None},
        {1: 2},
    )
    names = [f"{section}.{key}".lstrip(".") for section, keys in sections().items() for key in sorted(keys)]
    names = [name for name in names if ".parameters." not in name]
    checks = [check for check in all_checks() if ".patroni." in check.find.__module__]
    for _ in range(40):
        services = []
        for number in "12":
            document = yaml.safe_load(PATRONI.replace("@", number))
            for name in sorted(generator.sample(names, 25), reverse=True):
                *path, key = name.split(".")
                section = reduce(lambda outer, inner: outer.setdefault(inner, {}), path, document)
                section[key] = deepcopy(generator.choice(values))
            file = HostFile(yaml.safe_dump(document, sort_keys=False).encode(), f"db{number}.yml")
            services.append(HostService(StackHost("", [], files={"/f": file}), Unit(""), "patroni", [], "/f"))
        deployment = Deployment(Stack("files"), services)
        items = [
            item_of(check.rule, problem, deployment) for check in checks for problem in check.find(deployment)
        ]
        assert len(deployment.patroni.configs) == 2
        assert SECRET not in repr(items)


@pytest.mark.parametrize(
    ("hosts", "user", "expected"),
    [
        (["10.0.0.1", "10.0.0.2"], "other", {"error"}),
        (["0.0.0.0"], "other", {"warning"}),
        (["0.0.0.0"], "replicator", set()),
        (["127.0.0.1"], "other", set()),  # initdb's own rules admit every user there
    ],
)
def test_the_rules_added_at_bootstrap_must_admit_the_replication_user(tmp_path, hosts, user, expected):
    for number, host in enumerate(hosts):
        node = {
            "scope": "orders",
            "name": f"db{number}",
            "restapi": {"listen": f"{host}:8008", "connect_address": f"{host}:8008"},
            "etcd3": {"hosts": "10.0.0.9:2379"},
            "bootstrap": {
                "dcs": {"ttl": 30},
                "pg_hba": ["host replication replicator 0.0.0.0/0 md5", "host all all 0.0.0.0/0 md5"],
            },
            "postgresql": {
                "listen": f"{host}:5432",
                "connect_address": f"{host}:5432",
                "data_dir": "/srv/data",
                "authentication": {"replication": {"username": user}},
            },
        }
        (tmp_path / f"db{number}.yml").write_text(yaml.safe_dump(node))
    assert {severity for _, _, severity in found([str(tmp_path)], "hba-replication")} == expected


@pytest.mark.parametrize(("directory", "count"), [("/usr/pgsql-16/bin/pg_ctl", 1), ("/opt/postgres", 0)])
def test_bin_dir_is_reported_only_if_it_names_a_program(tmp_path, directory, count):
    write_cluster(tmp_path, "patroni")
    path = tmp_path / "db3.yml"
    path.write_text(path.read_text().replace("/usr/lib/postgresql/16/bin", directory))
    assert [item.rule for item in review_files([str(tmp_path)])].count("patroni-bin-dir") == count


@pytest.mark.parametrize(
    ("mode", "strict", "sync", "is_reported"),
    [
        ("true", "false", "on", False),
        ("quorum", "true", "quorum", False),
        ("quorum", "false", "quorum", True),
    ],
)
def test_a_synchronous_node_count_of_zero_harms_only_quorum_commit(tmp_path, mode, strict, sync, is_reported):
    settings = f"synchronous_mode_strict: {strict}\n    synchronous_node_count: 0"
    paths = write(
        tmp_path,
        ("db*.yml", "synchronous_mode: true", f"synchronous_mode: {mode}"),
        ("db*.yml", "synchronous_mode_strict: true", settings),
    )
    assert describe(paths)["sync"] == sync
    assert bool(found(paths, "patroni-sync-count-zero")) is is_reported


def test_a_misplaced_namespace_is_not_moved_on_a_running_cluster(tmp_path):
    paths = write(tmp_path, ("db*", "  data_dir", "  namespace: /other/\n  data_dir"))
    (item, *_) = (item for item in review_files(paths) if item.rule == "patroni-misplaced-key")
    assert "before the cluster's first start" in item.correction
    assert all(b"\nnamespace:" not in content for content in corrected_files(paths).values())

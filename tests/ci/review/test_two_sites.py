"""The review compares a main site with its standby site, and changes to a standby site are never ignored."""

from pathlib import Path

import pytest
from sound_clusters import write_cluster
from two_sites import ADMISSION, MAIN, STANDBY, UPSTREAM, edit, write_sites

from outlast._internal.base.config import load_cluster
from outlast._internal.places.as_written.remedies.fixes import REVIEW_KEY, changes_of, fix_steps
from outlast._internal.places.as_written.rollout.plan import plan_rollout
from outlast._internal.review.files import corrected_files, review_clusters, review_files

SAME_NAMES = (STANDBY, "name: dr", "name: db")
NOT_ADMITTED = (MAIN, ADMISSION, "")
SLOT = (STANDBY, "port: 5432}", "port: 5432, primary_slot_name: Far-Site}")
PROXIES = "dr/dr?/etc/haproxy/haproxy.cfg"
PASSWORD = (STANDBY, "example-repl", "example-old")


def dynamic(files, line):
    return files, "    ttl: 30\n", f"    ttl: 30\n    {line}\n"


def upstream(host, port=5432):
    return STANDBY, f"{UPSTREAM}, port: 5432", f'host: "{host}", port: {port}'


def sites(top, *edits):
    write_sites(top)
    for change in edits:
        edit(top, *change)
    return [str(top)]


def findings(paths):
    items = (item for item in review_files(paths) if not item.is_trade_off)
    return {(item.rule, item.severity) for item in items if item.rule != "virtual-ip-not-announced"}


@pytest.mark.parametrize(
    "edits",
    [
        [],
        [(PROXIES, "GET /leader", "GET /primary")],
        [upstream("db-vip", 5000), NOT_ADMITTED],
        [upstream("db1,db2")],
        [SLOT, dynamic(MAIN, "slots: {far_site: {type: physical}}")],
        [SLOT, dynamic(MAIN, "slots: {far_site: }")],
        [(STANDBY, "      use_slots", "      parameters: {max_connections: 200}\n      use_slots")],
    ],
)
def test_a_sound_pair_has_no_finding(tmp_path, edits):
    assert findings(sites(tmp_path, *edits)) == set()


@pytest.mark.parametrize(
    ("edits", "rule", "severity"),
    [
        ([SAME_NAMES], "site-shared-name", "error"),
        ([(STANDBY, "name: dr", "name: DB")], "site-shared-name", "error"),
        ([SAME_NAMES, (MAIN, "    synchronous_mode: true\n", "")], "site-shared-name", "warning"),
        ([upstream("db1")], "site-fixed-upstream", "error"),
        ([upstream("db1,db2"), SLOT, dynamic(MAIN, "slots: {far_site: }")], "site-fixed-upstream", "error"),
        ([SLOT], "site-missing-slot", "error"),
        ([SLOT, dynamic(MAIN, "ignore_slots: [{name: far_site}]")], "site-missing-slot", "warning"),
        ([NOT_ADMITTED], "site-hba", "error"),
        ([NOT_ADMITTED, upstream("db-vip")], "site-hba", "error"),
        (
            [(MAIN, "      use_slots", "      parameters: {max_wal_senders: 20}\n      use_slots")],
            "site-lower-limit",
            "warning",
        ),
        ([(PROXIES, "GET /leader", "GET /standby-leader")], "haproxy-standby-leader", "warning"),
    ],
)
def test_a_mistake_is_reported_and_its_fix_removes_it(tmp_path, edits, rule, severity):
    paths = sites(tmp_path, *edits)
    assert findings(paths) == {(rule, severity)}
    for file, content in corrected_files(paths, also=[rule]).items():
        Path(file).write_bytes(content)
    assert findings(paths) == set()


def test_another_password_is_reported_without_its_value(tmp_path):
    paths = sites(tmp_path, PASSWORD)
    assert findings(paths) == {("site-password", "error")}
    assert "example-" not in repr(review_files(paths))


def test_unknown_values_give_no_finding(tmp_path):
    unknown_name = (STANDBY, "name: dr", "name: ${NAME}")
    unknown_slot = (STANDBY, "port: 5432}", 'port: 5432, primary_slot_name: "${SLOT}"}')
    paths = sites(tmp_path, unknown_name, unknown_slot, (STANDBY, "example-repl", '"${PASSWORD}"'))
    assert [rule for rule, _ in findings(paths) if rule.startswith("site-")] == []


@pytest.mark.parametrize("cluster", [None, "shop", "shop-dr"])
def test_the_review_of_either_site_covers_both(tmp_path, cluster):
    review = review_clusters(sites(tmp_path, SAME_NAMES, NOT_ADMITTED), cluster=cluster)
    assert {own.name: own.main_site for own in review.clusters} == {"shop": "", "shop-dr": "shop"}
    errors = {(item.rule, item.cluster) for item in review.items if item.severity == "error"}
    assert errors == {("site-shared-name", "shop-dr"), ("site-hba", "shop")}


def test_the_main_sites_tests_cannot_refute_a_finding_in_the_standby_site(tmp_path):
    paths = sites(tmp_path, (PROXIES, "GET /leader", "GET /replica"))
    items = [item for item in review_files(paths) if item.rule == "haproxy-endpoint"]
    assert {(item.settled_by, item.correction.split(".")[0]) for item in items} == {("", "Ask for /leader")}


def test_a_standby_site_alone_gets_only_a_note(tmp_path):
    sites(tmp_path)
    assert findings([str(tmp_path / "dr")]) == {("patroni-standby-cluster", "note")}


@pytest.mark.parametrize(("path", "expected"), [("/primary", set()), ("/leader", {"haproxy-two-clusters"})])
def test_a_proxy_for_both_sites_must_not_accept_the_standby_leader(tmp_path, path, expected):
    write_cluster(tmp_path, "two sites")
    servers = [f"  server s{site}{n} 10.{site}.0.{n}:5432 check port 8008\n" for site in "01" for n in "123"]
    (tmp_path / "haproxy.cfg").write_text(
        f"listen writes\n  mode tcp\n  bind :5000\n  option httpchk GET {path}\n{''.join(servers)}"
    )
    assert {rule for rule, severity in findings([str(tmp_path)]) if severity == "error"} == expected


@pytest.mark.parametrize("cluster", [None, "shop-dr"])
def test_a_change_in_a_standby_site_is_listed_and_not_rehearsed(tmp_path, cluster):
    old, new = sites(tmp_path / "old"), sites(tmp_path / "new", (STANDBY, "ttl: 30", "ttl: 40"))
    rollout = plan_rollout(old, new, cluster)
    assert [(change.new, change.hosts) for change in rollout.changes] == [("40", ("dr1", "dr2", "dr3"))]
    assert rollout.not_rehearsed
    assert rollout.steps == ()


def test_a_new_standby_site_is_listed_and_not_rehearsed(tmp_path):
    paths = sites(tmp_path)
    rollout = plan_rollout([str(tmp_path / "main")], paths)
    assert [change.setting for change in rollout.changes] == ["dr1", "dr2", "dr3"]
    assert rollout.not_rehearsed


def test_a_change_of_the_main_site_alone_has_steps(tmp_path):
    rollout = plan_rollout(sites(tmp_path / "old"), sites(tmp_path / "new", (MAIN, "ttl: 30", "ttl: 40")))
    assert rollout.steps
    assert not rollout.not_rehearsed


def test_a_change_that_locks_out_the_standby_site_is_an_obstacle(tmp_path):
    assert "site-hba" in plan_rollout(sites(tmp_path / "old"), sites(tmp_path / "new", NOT_ADMITTED)).obstacle


def test_a_fix_in_the_standby_site_has_a_patch_but_no_commands(tmp_path):
    [path] = sites(tmp_path, SAME_NAMES)
    spec, settings = load_cluster(path), {REVIEW_KEY: True}
    changes = changes_of(spec, settings)
    assert [Path(change.file).parents[2].name for change in changes if change.diff] == ["dr1", "dr2", "dr3"]
    assert "did not rehearse" in changes[0].steps[0]
    assert fix_steps(spec, settings) == ()

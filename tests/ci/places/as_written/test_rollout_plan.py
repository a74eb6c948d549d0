"""What ``--from`` plans from the files alone."""

import json
import shutil

import pytest
from changed_files import PATRONI, SERVERS, sound_cluster
from checkout import CHECKOUT

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.collect.passwords import Passwords
from outlast._internal.deployment.facts.model import FACTS_FILE
from outlast._internal.places.as_written.rollout.plan import plan_rollout
from outlast._internal.review.files import review_files

ALL = ("db1", "db2", "db3")
DCS_PARAMETERS = "      parameters:\n"
OWN_PARAMETERS = "\n  parameters:\n"
KEEPALIVED = "db?/**/keepalived.conf"


class Change:
    """Two copies of a cluster's files. An edit is a pattern of files, an old text or "" to append, and a new text."""

    def __init__(self, old):
        self.old = old
        self.new = shutil.copytree(old, old.with_name("new"))

    def edit(self, files, old, new, *, in_both=False):
        paths = [*self.new.glob(files), *(self.old.glob(files) if in_both else ())]
        assert paths
        for path in paths:
            text = path.read_text()
            assert old in text
            path.write_text(text.replace(old, new) if old else text + new)

    def add_to_both(self, name, text):
        for directory in (self.old, self.new):
            (directory / name).write_text(text)

    def plan(self, **options):
        return plan_rollout([str(self.old)], [str(self.new)], **options)


@pytest.fixture
def patroni(tmp_path):
    return Change(sound_cluster("patroni", tmp_path))


@pytest.fixture
def repmgr(tmp_path):
    return Change(sound_cluster("repmgr", tmp_path))


def needs(plan):
    return {change.setting or change.file: change.needs for change in plan.changes}


def rules(plan):
    return {item.rule: item.severity for item in plan.review}


def as_collected(directory, primary="db1"):
    """Make up the passwords as ``outlast collect`` does, and add the facts."""
    texts = {path: path.read_text() for path in directory.glob("db?/**/*") if path.is_file()}
    passwords = Passwords((str(path), text) for path, text in texts.items())
    for path, text in texts.items():
        path.write_text(passwords.replaced(str(path), text))
    facts = json.loads((CHECKOUT / "tests/support/facts-v1.json").read_text())
    for host in facts["hosts"]:
        host["server"]["is_standby"] = host["name"] != primary
    (directory / FACTS_FILE).write_text(json.dumps(facts))


@pytest.mark.parametrize("manager", ["patroni", "repmgr", "pgpool", "pg_auto_failover"])
def test_unchanged_files_have_no_changes_and_no_steps(tmp_path, manager):
    plan = Change(sound_cluster(manager, tmp_path)).plan()
    assert (plan.changes, plan.steps, plan.obstacle, plan.notes, plan.review) == ((), (), "", (), ())


@pytest.mark.parametrize("manager", ["repmgr", "pgpool", "pg_auto_failover"])
def test_a_lower_limit_needs_a_restart_and_its_states_are_not_reported(tmp_path, manager):
    change = Change(sound_cluster(manager, tmp_path))
    change.edit(SERVERS, "", "max_worker_processes = 20\n", in_both=True)
    change.edit(SERVERS, "max_worker_processes = 20\n", "max_worker_processes = 12\nwork_mem = '8MB'\n")
    plan = change.plan()
    assert needs(plan) == {"max_worker_processes": "restart", "work_mem": "reload"}
    assert (plan.changes[0].hosts, plan.changes[0].old, plan.changes[0].new) == (ALL, "20", "12")
    assert plan.steps and plan.way_back
    assert (plan.obstacle, plan.no_way_back, plan.review) == ("", "", ())


def test_the_review_of_a_half_lowered_limit_names_the_order_that_works(repmgr):
    repmgr.edit("db2/**/postgresql.conf", "", "max_connections = 50\n")
    item = next(item for item in review_files([str(repmgr.new)]) if item.rule == "standby-limit")
    assert "the primary first if the value falls" in item.correction


def test_each_of_patronis_settings_gets_its_own_need(patroni):
    patroni.edit(PATRONI, "ttl: 20", "ttl: 25")
    patroni.edit(PATRONI, DCS_PARAMETERS, f"{DCS_PARAMETERS}        max_connections: 200\n")
    patroni.edit(PATRONI, OWN_PARAMETERS, f"{OWN_PARAMETERS}    max_wal_senders: 20\n    work_mem: 8MB\n")
    patroni.edit(PATRONI, "encoding: UTF8", "encoding: LATIN1")
    plan = patroni.plan()
    assert needs(plan) == {
        "bootstrap.dcs.ttl": "dcs",
        "bootstrap.dcs.postgresql.parameters.max_connections": "dcs and restart",
        "bootstrap.initdb": "nothing",
        "postgresql.parameters.max_wal_senders": "nothing",
        "postgresql.parameters.work_mem": "reload",
    }
    assert "patronictl edit-config" in plan.changes[0].note
    assert plan.steps and not plan.review


def test_with_live_settings_only_their_change_is_applied(patroni):
    patroni.add_to_both("patroni-live.yml", "ttl: 30\nloop_wait: 5\nretry_timeout: 10\n")
    patroni.edit(PATRONI, "ttl: 20", "ttl: 25")
    patroni.edit("patroni-live.yml", "loop_wait: 5", "loop_wait: 4")
    plan = patroni.plan()
    assert needs(plan) == {"loop_wait": "dcs", "bootstrap.dcs.ttl": "nothing"}
    assert not any("ttl=" in step.command for step in plan.steps)


def test_a_dynamic_parameter_that_every_node_overrides_has_no_effect(patroni):
    patroni.edit(PATRONI, DCS_PARAMETERS, f"{DCS_PARAMETERS}        unix_socket_directories: /tmp\n")
    (change,) = patroni.plan().changes
    assert change.needs == "nothing" and "own files override it" in change.note


def test_etcds_initial_options_have_no_effect(patroni):
    patroni.edit("db?/etc/default/etcd", "=new", "=existing")
    patroni.edit("db?/etc/default/etcd", "RETENTION=1", "RETENTION=2")
    assert needs(patroni.plan()) == {
        "ETCD_INITIAL_CLUSTER_STATE": "nothing",
        "ETCD_AUTO_COMPACTION_RETENTION": "restart",
    }


def test_a_parameter_that_alter_system_overrides_has_no_effect(repmgr):
    for host in ALL:
        repmgr.add_to_both(f"{host}/etc/postgresql/15/main/postgresql.auto.conf", "work_mem = '1MB'\n")
    repmgr.edit(SERVERS, "", "work_mem = 8MB\n")
    (change,) = repmgr.plan().changes
    assert change.needs == "nothing" and "postgresql.auto.conf overrides it" in change.note


def test_comments_and_spacing_need_nothing(patroni):
    patroni.edit(PATRONI, "ttl: 20", "ttl:   20  # seconds")
    patroni.edit("db?/**/haproxy.cfg", "    mode tcp", "  # PostgreSQL\n  mode   tcp")
    patroni.edit("db1/**/role-change.sh", "", "# the end\n")
    plan = patroni.plan()
    assert [(change.setting, change.needs) for change in plan.changes] == [("", "nothing")] * 3
    assert not plan.steps and not plan.obstacle


def test_a_script_and_an_added_or_removed_file_are_one_entry_each(patroni):
    patroni.edit("db1/**/role-change.sh", "", "true\ntrue\n")
    (patroni.new / "db2/etc/sysctl.d/91-swap.conf").write_text("vm.swappiness = 1\nvm.dirty_ratio = 5\n")
    (patroni.new / "db3/etc/systemd/system/keepalived.service.d/restart.conf").unlink()
    entries = sorted((change.hosts, change.setting) for change in patroni.plan().changes)
    assert entries == [(("db1",), ""), (("db2",), ""), (("db3",), "")]


def test_a_proxys_setting_is_named_with_its_section(patroni):
    patroni.edit("db?/**/haproxy.cfg", "timeout client 30m", "timeout client 1h")
    (change,) = patroni.plan().changes
    assert (change.setting, change.old, change.new) == ("defaults: timeout", "client 30m", "client 1h")
    assert (change.program, change.needs) == ("haproxy", "reload")


def test_the_formations_settings_change_in_the_monitor(tmp_path):
    change = Change(sound_cluster("pg_auto_failover", tmp_path))
    change.edit("*.json", '"50"', '"60"')
    assert needs(change.plan()) == {"candidate priority": "dcs"}


def test_a_new_password_is_a_window_and_appears_nowhere(patroni):
    patroni.edit(PATRONI, "example-repl", "correct horse")
    plan = patroni.plan()
    (change,) = plan.changes
    assert change.needs == "by hand" and "SQL" in change.note
    assert rules(plan) == {"patroni-login": "note"} and not plan.obstacle
    assert "horse" not in repr(plan) and "example-repl" not in repr(plan)


def test_a_password_within_a_value_is_hidden(repmgr):
    repmgr.edit("db?/etc/repmgr.conf", "user=repmgr", "user=repmgr password=sesame", in_both=True)
    repmgr.edit("db?/etc/repmgr.conf", "connect_timeout=2", "connect_timeout=3")
    plan = repmgr.plan()
    assert all("connect_timeout=3" in change.new for change in plan.changes) and plan.changes
    assert "sesame" not in repr(plan)


def test_two_collections_differ_only_by_drift(patroni):
    for directory, primary in ((patroni.old, "db1"), (patroni.new, "db2")):
        for host in ALL:
            config = directory / host / "etc/postgresql/16/main"
            config.mkdir(parents=True)
            role = (
                "synchronous_standby_names = 'db3'"
                if host == primary
                else f"primary_conninfo = 'host={primary}'"
            )
            (config / "postgresql.conf").write_text(f"include 'postgresql.base.conf'\n{role}\n")
            (config / "postgresql.base.conf").write_text("work_mem = 4MB\n")
        as_collected(directory, primary)
    plan = patroni.plan()
    assert (plan.changes, plan.steps, plan.obstacle) == ((), (), "")
    assert "Passwords were not compared" in plan.notes[0]
    patroni.edit("db2/**/pgbouncer.ini", "", "max_client_conn = 500\n")
    (change,) = patroni.plan().changes
    assert (change.setting, change.hosts) == ("pgbouncer.max_client_conn", ("db2",))


def test_a_collected_standbys_upstream_is_no_change(repmgr):
    for directory, primary in ((repmgr.old, "db1"), (repmgr.new, "db2")):
        for host in ALL:
            upstream = "" if host == primary else f"primary_conninfo = 'host={primary}'\n"
            altered = directory / host / "etc/postgresql/15/main/postgresql.auto.conf"
            altered.write_text(f"work_mem = '4MB'\n{upstream}")
        as_collected(directory, primary)
    assert repmgr.plan().changes == ()
    repmgr.edit("db3/**/postgresql.auto.conf", "4MB", "8MB")
    assert needs(repmgr.plan()) == {"work_mem": "reload"}


@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        ((PATRONI, "etcd3:", "etcd:"), "moves Patroni's keys"),
        ((PATRONI, "scope: shop", "scope: store"), "moves Patroni's keys"),
        ((PATRONI, "\nname: db", "\nname: pg"), "member name pg1"),
        ((KEEPALIVED, "virtual_router_id 61", "virtual_router_id 62"), "keepalived-router"),
        ((PATRONI, OWN_PARAMETERS, f"{OWN_PARAMETERS}    fsync: 'off'\n"), "an error that the old ones lack"),
    ],
)
def test_a_change_that_breaks_the_cluster_gets_no_steps(patroni, edit, reason):
    patroni.edit(*edit)
    plan = patroni.plan()
    assert reason in plan.obstacle
    assert plan.changes and not plan.steps and not plan.way_back


def test_a_change_that_outlast_has_no_steps_for_is_not_called_unsafe(patroni):
    patroni.edit("db?/etc/default/etcd", "", "ETCD_WAL_DIR=/srv/etcd-wal\n")
    plan = patroni.plan()
    assert "etcd's wal-dir" in plan.not_rehearsed
    assert not plan.obstacle and not plan.steps


def test_a_new_key_splits_pgpools_watchdog(tmp_path):
    pgpool = Change(sound_cluster("pgpool", tmp_path))
    pgpool.edit("db?/**/pgpool.conf", "", "wd_authkey = 'example-key'\n")
    plan = pgpool.plan()
    assert "wd_authkey" in plan.obstacle and not plan.steps


def test_a_new_port_gets_no_steps(repmgr):
    repmgr.edit(SERVERS, "port = 5432", "port = 5433")
    assert "port 5433" in repmgr.plan().obstacle


def test_a_proxy_and_its_target_cannot_change_a_port_together(patroni):
    patroni.edit(PATRONI, ":8008", ":8009")
    patroni.edit("db?/**/haproxy.cfg", "port 8008", "port 8009")
    plan = patroni.plan()
    assert "haproxy-check-port" in plan.obstacle and rules(plan) == {"haproxy-check-port": "error"}


def test_a_rule_that_is_turned_off_is_no_obstacle(patroni):
    patroni.edit(KEEPALIVED, "virtual_router_id 61", "virtual_router_id 62")
    assert patroni.plan(ignore=["keepalived-router"]).steps
    patroni.edit(KEEPALIVED, "", "# outlast: ignore-file keepalived-router\n")
    assert patroni.plan().steps


def test_a_harmless_difference_between_hosts_is_a_warning(repmgr):
    repmgr.edit(SERVERS, "archive_mode = on", "archive_mode = off")
    plan = repmgr.plan()
    assert rules(plan) == {"archive-partial": "warning"} and plan.steps


def test_an_error_of_the_old_files_blocks_neither_way(repmgr):
    repmgr.edit(SERVERS, "", "fsync = off\nfull_page_writes = off\n", in_both=True)
    repmgr.edit(SERVERS, "fsync = off\n", "")
    plan = repmgr.plan()
    assert plan.steps and plan.way_back


@pytest.mark.parametrize(
    ("edit", "reason"),
    [
        ((PATRONI, "/16/", "/17/"), "outlast drill major-upgrade"),
        ((PATRONI, "/16/main", "/16/data"), "data directory"),
        (("hosts", "192.0.2.13", "192.0.2.14"), "address, here of db3"),
    ],
)
def test_some_changes_are_listed_but_not_rehearsed(patroni, edit, reason):
    patroni.edit(*edit)
    plan = patroni.plan()
    assert reason in plan.not_rehearsed
    assert plan.changes and not plan.steps


def test_an_added_or_removed_host_is_not_rehearsed(repmgr):
    shutil.rmtree(repmgr.new / "db3")
    assert "remove-node" in repmgr.plan().not_rehearsed
    assert "add-node" in plan_rollout([str(repmgr.new)], [str(repmgr.old)]).not_rehearsed


def test_another_manager_is_not_rehearsed(patroni, tmp_path):
    other = sound_cluster("repmgr", tmp_path / "other")
    assert "from patroni to repmgr" in plan_rollout([str(patroni.old)], [str(other)]).not_rehearsed


def test_loose_files_are_compared_on_the_hosts_that_they_describe(tmp_path):
    change = Change(shutil.copytree(CHECKOUT / "examples/patroni", tmp_path / "old"))
    change.edit("patroni.yml", "ttl: 20", "ttl: 40")
    plan = change.plan()
    assert needs(plan) == {"bootstrap.dcs.ttl": "dcs"} and plan.changes[0].hosts == ALL
    assert plan.steps


def test_files_of_another_cluster_or_layout_are_refused(patroni):
    with pytest.raises(ConfigError, match=r"--from.*cannot be compared"):
        plan_rollout([str(CHECKOUT / "examples/patroni")], [str(patroni.new)])
    patroni.edit("hosts", "192.0.2.", "198.51.100.")
    patroni.edit(PATRONI, "scope: shop", "scope: billing")
    with pytest.raises(ConfigError, match=r"--from.*another cluster"):
        patroni.plan()


def test_a_compose_project_is_refused():
    project = [str(CHECKOUT / "examples/imports/compose")]
    with pytest.raises(ConfigError, match=r"--from.*Compose"):
        plan_rollout(project, project)

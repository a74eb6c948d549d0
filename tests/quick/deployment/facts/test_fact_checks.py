"""The facts of a real, sound cluster give no problem, and each change to them gives the right one."""

import hashlib
import json
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest
from checkout import CHECKOUT
from program import outlast_in_process

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import described
from outlast._internal.deployment.facts.checks import problems_of
from outlast._internal.deployment.facts.model import load_facts
from outlast._internal.deployment.facts.pooler_users import is_stale
from outlast._internal.deployment.facts.server import ServerSession
from outlast._internal.deployment.remote import ask
from outlast._internal.deployment.services import running
from outlast._internal.lab.interfaces.assessment import Remedy
from outlast._internal.places.as_written.production.observed import with_watchdog_warning
from outlast._internal.places.as_written.reading.reader import read_stack, stack_of
from outlast._internal.places.as_written.remedies.fixes import changes_of
from outlast._internal.places.as_written.section import facts_of

SOUND = CHECKOUT / "tests/support/facts-v1.json"
"""Three hosts with a required watchdog and strict synchronous replication. db1 is the primary."""
EXAMPLE = CHECKOUT / "examples/patroni-keepalived"


def facts(*changes):
    """Return the sound document with some changes, each a path of keys followed by a value.

    In a list, a key selects the first entry that has it among its values.
    """
    document = json.loads(SOUND.read_text())
    for *path, key, value in changes:
        place = document["hosts"]
        for step in path:
            is_list = isinstance(place, list)
            place = next(one for one in place if step in one.values()) if is_list else place[step]
        place[key] = value
    return document


def stopped(host, program, state="stopped"):
    processes = next(one for one in facts()["hosts"] if one["name"] == host)["processes"]
    others = [one for one in processes if one["program"] != program]
    return [(host, "processes", others), (host, "units", program, "state", state)]


def found(*changes):
    problems = problems_of(load_facts(json.dumps(facts(*changes)), "facts.json").hosts)
    assert all(one.text(key) for one in problems for key in ("summary", "consequence", "correction"))
    return [f"{one.severity} {one.rule} {one.host}" for one in problems]


def role(value, name="app"):
    setting = {"role": name, "database": "", "name": "synchronous_commit", "value": value}
    return ("db1", "server", "role_settings", [setting])


def altered_names(value):
    return ("db2", "server", "altered_standby_names", value)


def standby_names(value):
    return ("db1", "server", "settings", "synchronous_standby_names", value)


def hba(host, source):
    return (
        host,
        "server",
        "hba",
        [{"databases": ["all"], "users": ["all"], "source": source, "rejects": False}],
    )


def refused(*purposes):
    login = {"host": "db1", "role": "replicator", "error": "no password supplied"}
    return ("db3", "logins", [login | {"purpose": purpose} for purpose in purposes])


def third_target(*last):
    rows = [("192.0.2.11", 6432, "L7OK"), ("192.0.2.12", 6432, "L7STS"), last]
    keys = ("backend", "address", "port", "check_status")
    return ("db2", "proxy_targets", [dict(zip(keys, ("primary", *row), strict=True)) for row in rows])


PROMOTES_DB2 = ("db1", "manager", "sync_members", ["db2"])
MEMBERS = ("db1", "manager", "members", ["db1", "db2", "db3"])
SYNCHRONOUS = ("db1", "manager", "is_synchronous", True)
ASYNCHRONOUS = ("db1", "server", "settings", "synchronous_standby_names", "")
FENCE = "/usr/local/bin/fence.sh"


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ([], []),
        (stopped("db2", "haproxy"), ["error service-stopped db2"]),
        (stopped("db2", "patroni", "failed"), ["error service-stopped db2"]),
        (
            [*stopped("db3", "patroni"), ("db3", "units", "patroni", "is_enabled", False)],
            ["error manager-absent db3"],
        ),
        ([("db3", "units", "etcd", "is_enabled", False)], ["warning service-not-enabled db3"]),
        ([("db2", "units", "repmgrd", "state", "stopped")], ["warning service-unused db2"]),
        ([("db2", "permissions", FENCE, "problem", "its mode is 700")], ["error cannot-run db2"]),
        ([("db2", "watchdog", "problem", "it does not exist")], ["error watchdog-unusable db2"]),
        ([("db2", "manager", "watchdog_failed", True)], ["error watchdog-failed db2"]),
        ([("db1", "watchdog", "is_armed", False)], ["error watchdog-not-armed db1"]),
        ([("db2", "units", "patroni", "hides_watchdog", "PrivateDevices")], ["error watchdog-hidden db2"]),
        ([("db2", "connections", 5432, "result", "timed out")], ["error port-blocked db2"]),
        ([("db2", "connections", 6432, "result", "refused")], ["error port-blocked db2"]),
        ([("db2", "connections", 7000, "result", "timed out")], []),
        ([("db3", "logins", "replication", "error", "no pg_hba.conf entry")], ["error login-refused db3"]),
        ([("db3", "logins", "rewind", "error", "no pg_hba.conf entry")], ["warning rewind-refused db3"]),
        ([refused("rebuild")], []),
        ([refused("rewind", "rebuild")], ["error rejoin-refused db3", "warning rewind-refused db3"]),
        ([("db3", "manager", "state", "secondary")], []),
        ([("db3", "manager", "state", "maintenance")], ["error standby-not-secondary db3"]),
        ([("db2", "processes", "patroni", "is_suspended", True)], ["error process-suspended db2"]),
        ([MEMBERS, ("db3", "member_name", "db3")], []),
        ([MEMBERS, ("db3", "member_name", "db4")], ["error not-a-member db3"]),
        ([MEMBERS, SYNCHRONOUS, altered_names("")], ["error standby-names-altered db2"]),
        ([MEMBERS, altered_names("gone")], ["error standby-names-altered db2"]),
        ([MEMBERS, altered_names("ANY 1 (db1, db3)")], []),
        ([("db2", "server", "rejected_lines", ["/etc/pg_hba.conf:4"])], ["error line-rejected db2"]),
        ([("db1", "quorum", "alarms", ["NOSPACE"])], ["error dcs-alarm db1"]),
        ([PROMOTES_DB2, standby_names('"db2"')], []),
        ([PROMOTES_DB2, standby_names("*")], ["error sync-names-differ db1"]),
        ([PROMOTES_DB2, standby_names("ANY 1 (db2, db3)")], ["error sync-names-differ db1"]),
        ([("db3", "missing_libraries", ["$libdir/postgis-3"])], ["error library-missing db3"]),
        ([(host, "missing_libraries", ["$libdir/dropped"]) for host in ("db1", "db2", "db3")], []),
        ([hba("db1", "127.0.0.1/32"), hba("db2", "10.0.0.0/8")], ["error clients-refused db2"]),
        ([hba("db1", "10.1.0.0/16"), hba("db2", "10.2.0.0/16")], ["warning hba-rule-missing db2"]),
        ([hba("db1", "10.1.0.0/16"), hba("db2", "::/0")], ["warning hba-rule-missing db2"]),
        ([hba("db1", "10.1.0.0/16"), hba("db2", "10.0.0.0/8")], []),
        ([hba("db1", "10.1.0.0/16"), hba("db2", "samenet")], []),
        ([hba("db1", "192.0.2.12/32"), hba("db2", "192.0.2.11/32")], []),
        ([third_target("192.0.2.13", 6432, "L7STS")], []),
        ([third_target("192.0.2.99", 6432, "L4TOUT")], ["error haproxy-misses-node db2"]),
        ([third_target("192.0.2.13", 6433, "L7STS")], ["error haproxy-misses-node db2"]),
        ([third_target("192.0.2.13", 6432, "L4CON")], ["error haproxy-misses-node db2"]),
        ([third_target("192.0.2.99", 6432, "L4TOUT"), ("db3", "manager", "barred_by", "its tag")], []),
        ([("db1", "quorum", "members", 4)], ["error dcs-members-down db1"]),
        ([("db1", "quorum", {"members": 5, "reachable": 4})], []),
        ([("db1", "manager", "is_paused", True)], ["error manager-paused db1"]),
        ([("db1", "manager", "lacks_sync_standby", True)], ["error no-sync-standby db1"]),
        ([("db2", "manager", "barred_by", "its tag")], []),
        (
            [(host, "manager", "barred_by", "its tag") for host in ("db2", "db3")],
            ["error standby-barred db2", "error standby-barred db3"],
        ),
        ([("db2", "server", "is_receiving", False)], ["error standby-not-streaming db2"]),
        ([("db2", "server", "is_replay_paused", True)], ["error replay-paused db2"]),
        ([("db2", "server", "free_bytes", 1 << 20)], ["error disk-full db2"]),
        ([("db2", "server", "pending_restart", ["wal_level"])], ["warning pending-restart db2"]),
        ([("db1", "server", "archiver", "is_failing", True)], ["error archiver-failing db1"]),
        ([("db2", "server", "archiver", "is_failing", True)], []),
        ([("db1", "server", "standbys", "db2", "flush_lag_bytes", 1 << 30)], []),
        (
            [("db1", "server", "standbys", host, "flush_lag_bytes", 1 << 30) for host in ("db2", "db3")],
            ["error standbys-too-far-behind db1"],
        ),
        ([("db3", "server", "settings", "fsync", "off")], ["error running-not-durable db3"]),
        (
            [("db3", "server", "settings", "full_page_writes", "off")],
            ["error rewind-needs-full-pages db3"],
        ),
        (
            [("db3", "server", "settings", "default_transaction_read_only", "on")],
            ["error read-only-by-default db3"],
        ),
        ([("db2", "pooler_commit_modes", {"shop": "off"})], ["error pooler-not-durable db2"]),
        (
            [
                ("db1", "manager", "is_synchronous", True),
                *(("db1", "server", "standbys", host, "sync_state", "async") for host in ("db2", "db3")),
            ],
            ["error sync-not-in-force db1"],
        ),
        ([("db1", "manager", "is_synchronous", True)], []),
        ([("db2", "faulted_instances", ["database"])], ["error keepalived-in-fault db2"]),
        ([("db2", "dead_backends", ["primary"])], ["error haproxy-backend-down db2"]),
        ([("db1", "unlogged_table", "shop.carts")], ["warning unlogged-table db1"]),
        ([role("off")], ["error role-not-durable db1"]),
        ([role("local", "")], ["error role-not-durable db1"]),
        ([role("local"), ASYNCHRONOUS], []),
        ([role("remote_apply")], []),
        ([("db2", "unlike_pooler_users", ["app"])], ["error pooler-users-differ db2"]),
        (
            [("db2", "disabled_routes", [{"program": "haproxy", "name": "primary/db3", "state": "MAINT"}])],
            ["error haproxy-route-disabled db2"],
        ),
        (
            [(host, "addresses", ["192.0.2.10/24"]) for host in ("db1", "db2", "db3")],
            ["error virtual-address-twice db2", "error virtual-address-twice db3"],
        ),
    ],
)
def test_a_fact_is_a_problem_only_if_it_matters(changes, expected):
    assert found(*changes) == expected


def test_a_repmgrd_that_runs_nowhere_is_an_error_where_postgresql_loads_repmgr():
    changes = [
        change
        for host in ("db1", "db2", "db3")
        for change in (
            *stopped(host, "patroni", "skipped"),
            (host, "manager", None),
            (host, "server", "settings", "shared_preload_libraries", "repmgr"),
        )
    ]
    assert found(*changes) == [f"error service-stopped db{number}" for number in (1, 2, 3)]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('{"version": 2}', "format version 2"),
        ('{"observed_at": "", "hosts": [{"name": 1}]}', "hosts.0.name"),
        ('{"observed_at": "', "Invalid JSON"),
    ],
)
def test_a_newer_or_damaged_file_is_refused(text, message):
    with pytest.raises(ConfigError, match=message):
        load_facts(text, "facts.json")


@pytest.fixture
def collected(tmp_path):
    def make(*changes):
        prod = shutil.copytree(EXAMPLE, tmp_path / "prod")
        (prod / "facts.json").write_text(json.dumps(facts(*changes)))
        return prod

    return make


def test_an_error_on_a_host_fails_the_review_and_keeps_a_drill_from_passing(collected):
    prod = collected(("db2", "connections", 5432, "result", "timed out"))
    review = outlast_in_process("assess", str(prod), "--review-only", "--json")
    (error,) = (one for one in review.json["review"] if one["severity"] == "error")
    assert (review.code, error["rule"]) == (1, "port-blocked") and error["summary"].startswith("db2 cannot")
    spec = load_cluster(prod)
    assert ["db2 cannot reach" in line for line in described(spec.differences)] == [True]
    assert facts_of(spec)["gap"] == ""  # so a failure in the lab still counts


def test_a_script_that_could_not_run_cannot_run_in_the_lab(collected):
    script = "/etc/patroni/role-change.sh"
    prod = collected(
        ("db2", "permissions", FENCE, "problem", "its mode is 700"),
        ("db2", "permissions", FENCE, "target", script),
    )
    assert [host.files[script].is_executable for host in read_stack([str(prod)]).hosts] == [True, False, True]


def test_a_required_watchdog_is_not_supplied_where_the_directory_says_which_hosts_have_one(tmp_path):
    prod = shutil.copytree(EXAMPLE, tmp_path / "prod")
    assert ["/dev/watchdog" in host.files for host in read_stack([str(prod)]).hosts] == [True] * 3
    (prod / "db1/dev").mkdir()
    (prod / "db1/dev/watchdog").touch()
    assert ["/dev/watchdog" in host.files for host in read_stack([str(prod)]).hosts] == [True, False, False]


def test_a_stopped_service_does_not_run_in_a_new_lab(collected):
    prod = collected()
    (prod / "db2/etc/outlast").mkdir()
    (prod / "db2/etc/outlast/stopped").write_text("haproxy\n")
    assert [one.host.name for one in running(read_stack([str(prod)]), "haproxy")] == ["db1", "db3"]


def test_the_workload_takes_the_role_that_weakens_its_commits(collected):
    prod = collected(role("off", "app"), ("db1", "server", "application_roles", ["reports", "app"]))
    assert load_cluster(prod).user == "app"


def test_each_unobserved_subject_is_named_once(collected):
    prod = collected(*((host, "unobserved", ["etcd's members"]) for host in ("db1", "db3")))
    assert facts_of(load_cluster(prod))["unobserved"] == "etcd's members (db1, db3)"


@pytest.mark.parametrize(("name", "text"), [("facts.json", '{"hosts": ['), ("versions.txt", "db1 patroni 3")])
def test_a_damaged_file_does_not_leave_a_clean_review(collected, name, text):
    prod = collected()
    (prod / name).write_text(text)
    review = outlast_in_process("assess", str(prod), "--review-only")
    assert review.code == 64 and name in review.err


def test_a_configuration_directory_is_read_as_patroni_merges_it(collected):
    prod = collected()
    for host in prod.glob("db?"):
        (host / "etc/patroni/conf.d").mkdir()
        (host / "etc/patroni/patroni.yml").rename(host / "etc/patroni/conf.d/10-node.yml")
        (host / "etc/patroni/conf.d/20-dcs.yml").write_text(
            "bootstrap: {dcs: {synchronous_mode: true, ttl: 5}}\n"
        )
        unit = host / "etc/systemd/system/patroni.service"
        unit.write_text(unit.read_text().replace("patroni.yml", "conf.d"))
    spec = load_cluster(prod)
    assert (spec.sync, facts_of(spec)["hosts"]["db1"]["config"]) == ("on", "/etc/patroni/conf.d")
    review = outlast_in_process("assess", str(prod), "--review-only", "--json").json["review"]
    assert "20-dcs.yml" in {Path(one["file"]).name for one in review if one["rule"] == "patroni-timing"}
    assert not [one for one in review if one["rule"] in ("patroni-missing-key", "no-manager")]


@pytest.mark.parametrize("line", ["db9 patroni: patroni 3.0.2", "db1 patroni: three"])
def test_a_version_of_patroni_that_the_lab_cannot_use_prevents_a_pass(collected, line):
    prod = collected()
    (prod / "versions.txt").write_text(f"{line}\n")
    (difference,) = described(load_cluster(prod).differences)
    assert "versions.txt:1" in difference and "correct or delete" in difference


def test_a_collected_host_whose_directory_is_gone_is_refused(tmp_path):
    prod = shutil.copytree(EXAMPLE, tmp_path / "prod")
    shutil.copy(SOUND, prod / "facts.json")
    shutil.rmtree(prod / "db3")
    done = outlast_in_process("assess", str(prod), "--review-only")
    assert done.code == 64 and "db3 was collected, but its directory is missing" in done.err


def test_an_etcd_member_that_joined_later_starts_with_the_others(tmp_path):
    prod = shutil.copytree(EXAMPLE, tmp_path / "prod")
    (file,) = (path for path in prod.glob("db3/etc/**/*etcd*") if path.is_file())
    file.write_text(file.read_text() + "ETCD_INITIAL_CLUSTER_STATE=existing\n")
    stack = read_stack([str(prod)])
    assert "existing" not in stack.hosts[2].text(f"/{file.relative_to(prod / 'db3')}")
    assert [entry.decisive for entry in stack.differences if "existing" in entry.yours] == [False]


def session(*, checks_password=True, can_log_in=True, is_expired=False):
    login = {"role": "app", "database": "shop", "source": "127.0.0.1"}
    rule = {"databases": ["all"], "users": ["all"], "source": "127.0.0.1/32", "rejects": False}
    return [
        ("db1", "server", "sessions", [login | {"can_log_in": can_log_in, "is_expired": is_expired}]),
        ("db1", "server", "hba", [rule | {"checks_password": checks_password}]),
    ]


def test_a_lapsed_login_is_an_error_only_where_it_would_be_refused():
    stale = ("db2", "stale_pooler_users", ["app", "retired"])
    assert found(*session(is_expired=True)) == ["error role-cannot-log-in db1"]
    assert found(*session(can_log_in=False, checks_password=False)) == ["error role-cannot-log-in db1"]
    assert found(*session(), stale) == ["error pooler-password-stale db2"]
    assert found(*session(is_expired=True, checks_password=False), stale) == []
    assert found(*session(), ("db2", "stale_pooler_users", ["retired"])) == []


def test_a_plain_password_is_compared_with_its_hashes():
    # The password and the keys of the example in RFC 7677.
    scram = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:x"
    md5 = "md5" + hashlib.md5(b"penciluser").hexdigest()
    assert [is_stale("user", "pencil", stored) for stored in (scram, md5)] == [False, False]
    assert [is_stale("user", "pen", stored) for stored in (scram, md5)] == [True, True]
    assert [is_stale("user", md5, stored) for stored in (scram, md5)] == [True, False]


def test_a_port_that_only_one_holder_of_the_virtual_address_blocks_is_a_warning():
    def attempts(source, **results):
        entries = [
            {"host": host, "port": 5000, "program": "haproxy", "result": results[host]} for host in results
        ]
        return source, "connections", entries

    shared = [(host, "virtual_addresses", ["192.0.2.10"]) for host in ("db1", "db2", "db3")]
    shared.append(attempts("db2"))
    uneven = found(*shared, attempts("db1", db2="timed out", db3="open"), attempts("db3", db2="timed out"))
    even = found(*shared, attempts("db1", db2="timed out", db3="timed out"), attempts("db3", db2="timed out"))
    assert set(uneven) - set(even) == {"warning entry-port-blocked db2"}


def test_a_fix_that_requires_a_watchdog_names_the_hosts_that_lack_one(collected):
    stack = stack_of(load_cluster(collected(("db2", "watchdog", "problem", "it does not exist"))))
    assert "watchdog on db2 yet" in with_watchdog_warning(Remedy({"watchdog": True}, "A reset."), stack).cost
    assert with_watchdog_warning(Remedy({"sync": "on"}, "A wait."), stack).cost == "A wait."


def test_the_steps_of_a_fix_begin_with_the_errors_on_the_hosts(collected):
    first, *_ = changes_of(load_cluster(collected(MEMBERS, altered_names("elsewhere"))), {"patroni.ttl": 45})
    assert "ALTER SYSTEM RESET synchronous_standby_names on db2" in first.steps[0]


@pytest.mark.parametrize(
    ("others", "unobserved"),
    [
        (["sound"], []),
        (["closed"], ["the database closed"]),
        (["sound"] * 29, ["PostgreSQL's databases beyond the first 30"]),
    ],
)
async def test_each_database_is_searched_for_libraries_or_listed_as_unobserved(
    monkeypatch, others, unobserved
):
    commands = {
        "postgres": f"echo '{json.dumps(['maps', 'search', *others])}'",
        "maps": """echo '["postgis"]'""",
        "search": """echo '["postgis", "vector"]'""",
        "sound": "true",
        "closed": "false",
    }
    monkeypatch.setattr(
        "outlast._internal.deployment.facts.server.psql", lambda _host, login: commands[login["dbname"]]
    )
    local_shell = SimpleNamespace(command=list)
    postgres = SimpleNamespace(ask=lambda _subject, script, arguments: ask(local_shell, script, arguments))
    host = SimpleNamespace(facts=SimpleNamespace(is_standby=True, unobserved=[]))
    session = ServerSession(host, postgres)
    session._logins = [{}]
    await session.observe_databases(None)
    assert host.facts.missing_libraries == ["postgis", "vector"]
    assert host.facts.unobserved == unobserved


@pytest.mark.parametrize(
    ("problem", "is_verified", "expected"),
    [
        ("it expired on Jan 1", True, "error verified-certificate-expired db1"),
        ("it expired on Jan 1", False, "warning cannot-certificate db1"),
        ("it expires on Jan 9", True, "warning cannot-certificate db1"),
    ],
)
def test_an_expired_certificate_is_an_error_if_any_host_verifies_certificates(problem, is_verified, expected):
    fact = {"program": "patroni", "user": "postgres", "use": "certificate", "target": "/etc/api.crt"}
    permissions = [fact | {"needed_by": "certfile", "problem": problem}]
    assert found(("db1", "permissions", permissions), ("db2", "verifies_certificates", is_verified)) == [
        expected
    ]

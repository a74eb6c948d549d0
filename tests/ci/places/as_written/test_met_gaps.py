"""A gap of the lab excuses a failure only in a run that met it, and a script's command is missing only if tried."""

import json
import shutil
from dataclasses import replace
from types import SimpleNamespace

import pytest
from lab_ssh import EXAMPLE
from many_entries import edit, spec_of
from tests.quick.places.as_written.test_startable import POOL, SERVERS

from outlast._internal.places.as_written.differences.gap_evidence import gaps_of, gaps_on, run_note
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.places.as_written.running.met_differences import MetDifferences
from outlast._internal.places.as_written.sandbox.script_calls import CALLS_MAX, _condense
from outlast._internal.places.as_written.sandbox.script_marks import SOURCES, MarkedScript
from outlast._internal.results.checkers.base import Cause, Finding, Verdict
from outlast._internal.results.checkers.lab_differences import unless_lacking
from outlast._internal.results.history.scripts import TracedCall, TracedStep

HOOK = "/etc/patroni/role-change.sh"
NO_FAILOVER = Finding("outage", Verdict.FAIL, "", cause=Cause(step="promotion"))
STUCK_AT_PROXY = Finding("outage", Verdict.FAIL, "", cause=Cause(program="haproxy"))
TWO_WRITERS = Finding("split_brain", Verdict.FAIL, "")
FAILURES = [NO_FAILOVER, STUCK_AT_PROXY, TWO_WRITERS]
CURL = TracedStep(2, "curl", 0, exit_code=6)


@pytest.fixture
def prod(tmp_path):
    return shutil.copytree(EXAMPLE, tmp_path / "prod")


def gaps(prod):
    stack = read_stack([str(prod)])
    return gaps_of(stack, {host.name: [HOOK] for host in stack.hosts})


def listed(prod):
    return {difference.yours for difference in read_stack([str(prod)]).differences if difference.decisive}


def call(*steps, exit_code=0, path=HOOK):
    return TracedCall("db1", path, (), 0, 0, exit_code, steps)


def verdict(gap, finding, calls=(), **logs):
    note = run_note([(gap.difference, gap.paths_met(calls, logs))])
    return unless_lacking(finding, {"sync": "on"}, json.loads(json.dumps(note))).verdict


@pytest.mark.parametrize(
    ("line", "is_listed"),
    [
        ("gone", False),
        ("gone 2>/dev/null || true", False),
        ("gone | cat", False),
        ("timeout 5 gone", False),
        ("sudo -u postgres gone", False),
        ("/opt/gone 2>/dev/null", False),
        ("gone 2>/dev/null | cat", True),
        ('x="$(gone 2>/dev/null)"', True),
        ("x=`gone 2>&1`", True),
        ("{\n gone | cat\n} 2>/tmp/log", True),
        ("f() { gone | cat; }\nf 2>/dev/null", True),
        ("exec 2>/tmp/log\ngone &", True),
        ("sudo gone | cat", True),
        ("/opt/gone | cat", True),
        ("python3 /opt/gone", True),
        ("exec /opt/gone", True),
        ("trap : DEBUG\ngone", True),
    ],
)
def test_a_missing_command_is_listed_in_advance_only_if_no_run_could_show_it(prod, line, is_listed):
    edit(prod, f"db?{HOOK}", "set -e", f"{line}\nset -e")
    assert {yours.removeprefix("/opt/") for yours in listed(prod)} == (
        {"gone is missing"} if is_listed else set()
    )


@pytest.mark.parametrize(
    "code",
    [
        """n="$(psql -c "select count(*) from t; select max(a) from t" 2>/dev/null | tr -d ' ')\"""",
        'n=`psql -c "select 1; vacuum (full) t"`',
        "psql <<-'END OF SQL'\n\tselect 1;\n\tcheckpoint;\n\tEND OF SQL",
        "n=$(psql <<SQL\nselect count(*);\nvacuum;\nSQL\n)",
        "psql -c \"select '#' # 1;\nvacuum\"",
        "sh -c 'psql <<SQL\nselect 1; vacuum;\nSQL'",
        "python3 -c 'import os; print(1)'",
        "psql -c \\\n  checkpoint",
    ],
)
def test_data_in_an_untraced_script_is_not_a_command(prod, code):
    edit(prod, f"db?{HOOK}", "set -e", f"trap : DEBUG\n{code}\ngone\nset -e")
    assert listed(prod) == {"gone is missing"}


@pytest.mark.parametrize(
    "hook", ['"psql -c \\"select 1; vacuum\\"; gone"', "'psql -c ''select 1; vacuum''; gone'"]
)
def test_sql_in_a_hook_is_not_a_command(prod, hook):
    edit(prod, "db?/**/patroni.yml", HOOK, hook)
    assert listed(prod) == {"gone is missing"}


def test_the_only_call_that_lacked_a_command_outlives_the_limit_on_calls():
    calls = [replace(call(exit_code=number), at_s=number - 99) for number in range(1, 30)]
    lacking = replace(call(TracedStep(3, "/opt/gone", 0, exit_code=127)), at_s=-100)
    assert _condense([lacking, *calls]) == [lacking, *calls[-CALLS_MAX:]]


def test_a_gap_in_a_script_is_met_only_if_the_script_ran(prod):
    edit(prod, f"db?{HOOK}", "set -e", "aws ec2 assign-private-ip-addresses\nset -e")
    gap, *_ = gaps(prod)
    assert verdict(gap, NO_FAILOVER, [call()]) == "unknown"
    assert verdict(gap, NO_FAILOVER, [call(path="/etc/other.sh")], patroni="aws") == "fail"


def test_a_missing_hook_is_met_only_if_a_log_names_it(prod):
    edit(prod, "db?/**/patroni.yml", "role-change.sh", "gone.sh")
    gap, *_ = gaps(prod)
    assert verdict(gap, NO_FAILOVER, patroni="Failed to execute ['/etc/patroni/gone.sh']") == "unknown"
    assert verdict(gap, NO_FAILOVER, patroni="no action") == "fail"


@pytest.mark.parametrize(
    ("trigger", "command", "excused"),
    [
        ("OnUnitActiveSec=5", "systemctl stop patroni", [TWO_WRITERS]),
        ("OnCalendar=*:0/1", "pg_ctl promote", [NO_FAILOVER]),
        ("OnCalendar=minutely", "systemctl restart haproxy", [STUCK_AT_PROXY]),
        ("OnCalendar=*-*-* 03:00:00", "systemctl stop patroni", []),
        ("OnUnitActiveSec=5", "touch /tmp/alive", []),
    ],
)
def test_a_timer_prevents_a_pass_but_excuses_only_what_its_commands_could_prevent(
    prod, trigger, command, excused
):
    (prod / "db1/etc/systemd/system/job.timer").write_text(f"[Timer]\n{trigger}\n")
    (prod / "db1/etc/systemd/system/job.service").write_text(f"[Service]\nExecStart={command}\n")
    (gap,) = gaps(prod)
    assert gap.difference.decisive
    assert [finding for finding in FAILURES if verdict(gap, finding) == "unknown"] == excused
    assert bool(gaps_on(read_stack([str(prod)]), "routing")) == (excused == [STUCK_AT_PROXY])


@pytest.mark.parametrize(("schedule", "paths"), [("* * * * *", ("fencing",)), ("0 3 * * *", ())])
def test_only_a_frequent_cron_job_lies_on_a_path(prod, schedule, paths):
    (prod / "db1/etc/cron.d").mkdir()
    (prod / "db1/etc/cron.d/fence").write_text(f"{schedule} root systemctl stop patroni\n")
    assert [gap.paths for gap in gaps(prod)] == [paths]


def test_an_absent_server_of_a_proxy_excuses_only_writes_that_are_stuck_at_a_proxy(prod):
    edit(prod, "db?/**/haproxy.cfg", "192.0.2.13", "192.0.2.43")
    gap, *_ = gaps(prod)
    assert [finding for finding in FAILURES if verdict(gap, finding) == "unknown"] == [STUCK_AT_PROXY]


@pytest.mark.parametrize(
    ("log", "excused"),
    [
        ("ERROR: Failed to get list of machines from http://192.0.2.4:2379", [NO_FAILOVER, TWO_WRITERS]),
        ("ERROR: Failed to get list of machines from http://192.0.2.41:2379", []),
        ("INFO: the members are 192.0.2.4 and 192.0.2.11", []),
    ],
)
def test_an_absent_host_of_a_manager_excuses_a_failure_only_if_the_manager_missed_it(prod, log, excused):
    edit(prod, "db?/**/patroni.yml", "restapi:", "consul:\n  url: http://192.0.2.4:2379\nrestapi:")
    gap, *_ = gaps(prod)
    assert [finding for finding in FAILURES if verdict(gap, finding, patroni=log) == "unknown"] == excused


@pytest.mark.parametrize(
    ("traced", "excused"),
    [(call(), []), (call(CURL), [STUCK_AT_PROXY, TWO_WRITERS]), (call(CURL, exit_code=6), FAILURES)],
)
def test_an_absent_host_of_a_script_excuses_a_failure_only_if_a_command_failed(prod, traced, excused):
    edit(prod, f"db?{HOOK}", "set -e", "curl https://chat.example.org/hook\nset -e")
    gap, *_ = gaps(prod)
    assert [finding for finding in FAILURES if verdict(gap, finding, [traced]) == "unknown"] == excused


@pytest.mark.parametrize(
    ("line", "callers", "missing", "excuses"),
    [
        ("/opt/gone.sh", ["db1", "db2"], ["/opt/gone.sh is missing"], True),
        ("/opt/gone.sh", ["db1"], ["/opt/gone.sh is missing"], False),
        ("sudo -u x gone", ["db1"], ["gone is missing"], True),
        ("wrapper", ["db1"], [], False),
    ],
)
def test_a_statement_that_exits_with_127_shows_the_missing_program(
    prod, tmp_path, line, callers, missing, excuses
):
    spec, hosts = spec_of(prod), {}
    for name in ("db1", "db2", "db3"):
        (folder := tmp_path / name).mkdir()
        script = MarkedScript(HOOK, f"#!/bin/sh\nwrapper() {{ :; }}\n{line if name in callers else 'true'}\n")
        (folder / SOURCES).write_text(json.dumps([script.to_document()]))
        hosts[name] = SimpleNamespace(folder=folder)
    cluster = SimpleNamespace(
        spec=spec,
        lab=SimpleNamespace(folder=tmp_path, hosts=hosts),
        log_files=lambda _host: {},
        path_on_this_machine=lambda host, path: tmp_path / host / path.relative_to("/"),
        script_calls=lambda *_: [call(TracedStep(3, line, 0, exit_code=127, error_output=("No such file",)))],
        script_secrets=list,
    )
    met = MetDifferences(cluster)
    assert [difference.yours for difference in met._missing_commands] == missing
    assert bool(met.gap()) == excuses


def test_a_netmask_and_a_broadcast_address_are_neither_hosts_nor_virtual_addresses(prod):
    edit(prod, f"db?{HOOK}", "set -e", "VIPBRD=198.51.100.255\nVIPNETMASK=255.255.0.0\nset -e")
    assert listed(prod) == set()
    edit(prod, f"db?{HOOK}", "VIPBRD=198.51.100.255", "VIP2=198.51.100.9")
    assert "db1 may take 198.51.100.9, which is outside its subnet" in listed(prod)


@pytest.mark.parametrize(
    ("line", "is_listed"),
    [
        ("mkdir -p /etc/patroni/tools", False),
        ("mkdir -p /etc/patroni/tools; ls /etc/patroni/tools", True),
        ("/etc/patroni/tools/a.sh", True),
    ],
)
def test_the_gap_of_a_script_counts_only_if_a_service_can_reach_the_script(prod, line, is_listed):
    (prod / "db1/etc/patroni/tools").mkdir(parents=True)
    (prod / "db1/etc/patroni/tools/a.sh").write_text("#!/bin/sh\ndocker ps\n")
    edit(prod, "db1/**/patroni.yml", "restapi:", "notes:\n  - an item\nrestapi:")
    edit(prod, f"db1{HOOK}", "set -e", f"{line}\nset -e")
    assert listed(prod) == ({"this line calls a cloud or container API"} if is_listed else set())


def test_the_setup_of_a_started_cluster_excuses_a_failure_only_if_a_program_missed_something(tmp_path):
    (tmp_path / "compose.yml").write_text(SERVERS)
    (tmp_path / "pgpool.conf").write_text(POOL)
    (gap,) = gaps(tmp_path)
    assert gap.difference.decisive
    assert verdict(gap, NO_FAILOVER, pgpool="ERROR: connection timed out") == "fail"
    assert verdict(gap, NO_FAILOVER, pgpool="Permission denied (publickey)") == "unknown"

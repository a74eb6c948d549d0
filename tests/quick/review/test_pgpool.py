"""Pgpool-II's effective settings, and what the review makes of them."""

import random
from pathlib import Path

import pytest
from sound_clusters import PGPOOL, WATCHDOG, write_cluster

from outlast._internal.deployment.commands import does_nothing
from outlast._internal.deployment.formats.units import Unit
from outlast._internal.deployment.hosts import HostFile, StackHost
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.services import HostService
from outlast._internal.review.files import review_files


def review(directory: Path, cluster: str, files: str, lines: str) -> set[tuple[str, str]]:
    write_cluster(directory, cluster)
    for path in directory.glob(files):
        path.write_text(f"{path.read_text()}{lines}\n")
    return {(item.rule, item.severity) for item in review_files([str(directory)])}


def test_the_failover_time_does_not_depend_on_units_order_or_comments():
    rng = random.Random(1)
    for _ in range(30):
        lines = [
            f"health_check_period = {rng.choice(['60', '60s', '1min', '60000ms'])}",
            "health_check_timeout  '5'  # health_check_timeout = 99",
            "health_check_max_retries1=2",
            "#health_check_retry_delay = 99",
            "backend_hostname0 = 'a'",
            "backend_hostname1 = 'b'",
        ]
        text = "\n".join(rng.sample(lines, len(lines)))
        host = StackHost("", [], files={"/pgpool.conf": HostFile(text.encode(), "pgpool.conf")})
        pgpool = PgpoolInstance.of(HostService(host, Unit(""), "pgpool", [], "/pgpool.conf"))
        assert [seconds for _, seconds in pgpool.delays()] == [60 + 3 * (5 + 1)]


@pytest.mark.parametrize(
    ("numbers", "expected"), [("", {"error"}), ("0", {"warning"}), ("012", set())], ids=["none", "one", "all"]
)
def test_each_server_can_have_its_own_health_check(tmp_path, numbers, expected):
    lines = ["health_check_period = 0", *(f"health_check_period{number} = 5" for number in numbers)]
    found = review(tmp_path, "pgpool", "pgpool.conf", "\n".join(lines))
    assert {severity for rule, severity in found if rule == "pgpool-no-health-check"} == expected


@pytest.mark.parametrize(
    ("command", "is_idle"),
    [
        ("/bin/true", True),
        ('echo "node %d is down; see the log" >> /tmp/log 2>&1', True),
        ("echo %H | /etc/promote", False),
        ("logger down && ssh %H promote", False),
        ('echo "$(/etc/promote)"', False),
        ("", False),
    ],
)
def test_a_command_that_only_logs_promotes_nothing(command, is_idle):
    assert does_nothing(command) is is_idle


@pytest.mark.parametrize(
    ("files", "lines"),
    [
        ("db1/pgpool.conf", "delegate_ip = ''\ndelegate_IP = '10.0.0.100'"),
        ("*/pgpool.conf", "hostname2 = ''\nwd_lost_node_removal_timeout = 60"),
        ("*/pgpool.conf", "\n".join(f"heartbeat_hostname{n} = 'spare{n};10.0.0.{n + 1}'" for n in range(3))),
    ],
)
def test_a_sound_watchdog_is_not_reported(tmp_path, files, lines):
    rules = {rule for rule, _ in review(tmp_path, "pgpool watchdog", files, lines)}
    assert rules.isdisjoint({"pgpool-differs", "pgpool-two-watchdogs", "pgpool-heartbeat", "misspelt-key"})


def test_two_members_with_one_id_are_an_error(tmp_path):
    write_cluster(tmp_path, "repmgr by host")
    for host, number in (("db1", 0), ("db2", 1), ("db3", 1)):
        directory = tmp_path / host / "etc/pgpool2"
        directory.mkdir()
        (directory / "pgpool.conf").write_text(PGPOOL + WATCHDOG)
        (directory / "pgpool_node_id").write_text(f"{number}\n")
    found = review(tmp_path, "repmgr by host", "*/**/*.preset", "enable pgpool2.service")
    assert ("duplicate-identity", "error") in found


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ("wd_lifecheck_method = 'hartbeat'", {"error"}),
        ("log_standby_delay = ''", {"error"}),
        ("port = 80\nport = 9999", {"error"}),
        ("backend_clustering_mode = raw\nhealth_check_period1 = 5sec", {"error"}),
        ("backend_clustering_mode = raw\nhealth_check_period = 5s", {"error"}),
        ("health_check_period1 = 5s", set()),
        ("backend_flag0 = 'allow_to_failover'", {"error"}),
        ("backend_flag0 = 'ALLOW_TO_FAILOVER|DISALLOW_TO_FAILOVER'", {"error"}),
        ("disable_load_balance_on_write = 'dml_adaptive_global'", {"warning"}),
        ("memqcache_method = 'redis'", {"warning"}),
        ("backend_flag0 = 'SOMETHING_NEW'", {"warning"}),
        ("backend_clustering_mode = raw\npcp_port = PCP_PORT", {"warning"}),
        ("port = '${PORT}'\nnewer_setting = -5\nlog_min_messages = DEBUG1\nchild_life_time = '5 min'", set()),
        ("child_life_time = 5 s", set()),
    ],
)
def test_only_a_value_that_is_certainly_refused_is_an_error(tmp_path, lines, expected):
    found = review(tmp_path, "pgpool", "pgpool.conf", lines)
    assert {severity for rule, severity in found if rule == "pgpool-invalid-value"} == expected


def test_a_file_for_a_release_that_ignores_units_gets_a_warning(tmp_path):
    (tmp_path / "pgpool.conf").write_text(
        "master_slave_mode = on\nbackend_hostname0 = 'a'\nbackend_port0 = 5432\nsr_check_period = 5sec\n"
    )
    found = review_files([str(tmp_path)])
    assert [item.severity for item in found if item.rule == "pgpool-invalid-value"] == ["warning"]


AURORA = """\
listen_addresses = '*'
sr_check_period = 0
health_check_period = 0
failover_on_backend_error = off
backend_hostname0 = 'writer.example.com'
backend_flag0 = 'ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER'
backend_hostname1 = 'reader.example.com'
backend_flag1 = 'DISALLOW_TO_FAILOVER'
"""


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (AURORA, set()),
        (AURORA.replace("ALWAYS_PRIMARY|", ""), {"warning"}),
        (f"{AURORA}failover_command = '/etc/notify.sh'\n", {"warning"}),
    ],
    ids=["as in the manual", "no endpoint for writes", "with a command"],
)
def test_a_service_that_moves_the_primarys_address_needs_no_failover_command(tmp_path, text, expected):
    (tmp_path / "pgpool.conf").write_text(text)
    found = review_files([str(tmp_path)])
    assert {item.severity for item in found if item.rule.startswith("pgpool-")} == expected


def test_an_unclosed_quote_is_not_taken_for_a_missing_setting(tmp_path):
    write_cluster(tmp_path, "pgpool")
    path = tmp_path / "pgpool.conf"
    path.write_text(path.read_text().replace("failover.sh'", "failover.sh %d"))
    items = [item for item in review_files([str(tmp_path)]) if item.rule in ("syntax", "pgpool-no-failover")]
    assert [(item.rule, item.severity, item.line) for item in items] == [("syntax", "error", 2)]


def test_a_repeated_backend_is_an_error_and_no_obstacle_to_placing(tmp_path):
    found = review(tmp_path, "pgpool", "pgpool.conf", "backend_hostname2 = '10.0.0.2'")
    assert ("pgpool-same-backend", "error") in found
    assert ("not-placed", "note") not in found


@pytest.mark.parametrize("port", ["5433", "${PORT}"])
def test_backends_on_one_host_may_have_different_ports(tmp_path, port):
    found = review(
        tmp_path, "pgpool", "pgpool.conf", f"backend_hostname2 = '10.0.0.2'\nbackend_port2 = {port}"
    )
    assert "pgpool-same-backend" not in dict(found)

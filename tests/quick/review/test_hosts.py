"""A host's files are compared with each other, and with their copies on the other hosts."""

import pytest
from sound_clusters import write_cluster

from outlast._internal.review.files import review_files

PATRONI, HAPROXY, POOLER = "patroni/patroni.yml", "haproxy/haproxy.cfg", "pgbouncer/pgbouncer.ini"
UNIT = "systemd/system/patroni.service"
SOCKETS = "unix_socket_directories: /var/run/postgresql"


def findings(directory, file, old, on_db2, on_others=None):
    """Return the rules that a change adds on db2."""
    write_cluster(directory, "by host")
    for path in directory.glob(f"*/etc/{file}"):
        text = path.read_text()
        assert old in text
        path.write_text(text.replace(old, on_db2 if "db2" in path.parts else on_others or old))
    items = [item for item in review_files([str(directory)]) if item.file == f"{directory}/db2/etc/{file}"]
    return [item.rule for item in items if item.severity != "note" and not item.is_trade_off]


@pytest.mark.parametrize(
    "change",
    [
        (PATRONI, "/16/main", "/16/other"),
        (PATRONI, SOCKETS, "work_mem: 8MB", "work_mem: 4MB"),
        (PATRONI, "host all all 127.0.0.1/32 scram-sha-256", "host all all 127.0.0.1/32 md5"),
        (HAPROXY, "server 30m", "server 40m"),
        ("keepalived/keepalived.conf", "interval 2", "interval 3"),
        (PATRONI, SOCKETS, f"{SOCKETS}\n    work_mem: 8MB"),
        (UNIT, "RestartSec=1", "RestartSec=2"),
        ("patroni/role-change.sh", "reload", "restart"),
        ("default/etcd", "/etcd/shop", "/etcd/other"),
    ],
)
def test_a_value_that_one_host_has_changed_is_reported(tmp_path, change):
    assert "host-differs" in findings(tmp_path, *change)


@pytest.mark.parametrize(
    "change",
    [
        (PATRONI, "use_slots: true", "use_slots:   yes  # as before"),
        (PATRONI, SOCKETS, "work_mem: 4096", "work_mem: '4MB'"),
        (PATRONI, "host all all 127.0.0.1/32", "host  all  all  127.0.0.1/32"),
        (HAPROXY, "server 30m", "server\t1800s # half an hour"),
        (POOLER, "host=127.0.0.1 port=5432", "port='5432'  host=127.0.0.1"),
        (POOLER, "pool_mode = ", "pool_mode="),
    ],
)
def test_another_spelling_of_a_value_is_not_a_difference(tmp_path, change):
    assert "host-differs" not in findings(tmp_path, *change)


def test_a_scram_secret_is_no_password_for_auth_user_even_if_all_hosts_have_it(tmp_path):
    write_cluster(tmp_path, "by host")
    for path in tmp_path.glob(f"*/etc/{POOLER}"):
        path.write_text(f"{path.read_text()}auth_user = finder\n")
        path.with_name("userlist.txt").write_text('"finder" "SCRAM-SHA-256$4096:c2FsdA==$YQ==:Yg=="\n')
    errors = [item.rule for item in review_files([str(tmp_path)]) if item.severity == "error"]
    assert errors == ["pgbouncer-auth-user"] * 3


def test_a_line_that_another_rule_reports_is_not_reported_again(tmp_path):
    assert findings(tmp_path, POOLER, "port=5432", "port=5433") == ["pgbouncer-port"]


def test_a_host_that_lacks_the_mistake_of_the_others_is_not_blamed(tmp_path):
    assert findings(tmp_path, POOLER, "port=5432", "port=5432", "port=5433") == []


@pytest.mark.parametrize(
    ("old", "new", "rules"),
    [
        ("RestartSec=1", "RestartSec=1 minute", ["unit-slow-restart"]),
        ("RestartSec=1", "RestartSec=500000us", []),
        ("RestartSec=1", "TimeoutStopSec=5\nTimeoutSec=60", []),
        ("RestartSec=1", "TimeoutSec=60\nTimeoutStopSec=5", ["unit-short-stop"]),
        ("RestartSec=1", "Restart=", ["unit-no-restart"]),
        ("[Service]", "[Unit]\nRequires=etcd.service\nRequires=a.target\n[Service]", ["unit-requires-store"]),
        ("User=postgres\nExecStart=", "ExecStart=/usr/bin/sudo -u postgres \\\n# a comment\n ", []),
    ],
)
def test_a_unit_is_read_as_systemd_reads_it(tmp_path, old, new, rules):
    assert findings(tmp_path, UNIT, old, new, new) == rules


def test_pgpools_virtual_address_must_suit_its_host(tmp_path):
    (tmp_path / "hosts").write_text("192.0.2.1 db1  # dev=ens3\n")
    files = {
        "systemd/system-preset/50-own.preset": "enable pgpool2.service\n",
        "pgpool2/pgpool.conf": "use_watchdog = on\ndelegate_IP = '192.0.2.1'\n"
        "if_up_cmd = '/usr/bin/sudo /sbin/ip addr add $_IP_$/24 dev eth0'\n",
    }
    for name, text in files.items():
        (tmp_path / "db1/etc" / name).parent.mkdir(parents=True)
        (tmp_path / "db1/etc" / name).write_text(text)
    found = {(item.rule, item.line) for item in review_files([str(tmp_path)])}
    assert {("virtual-address-taken", 2), ("other-interface", 3)} <= found

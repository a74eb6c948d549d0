"""A given file that only a real host's operating system obeys prevents a pass, unless its lines are harmless."""

import shutil

import pytest
from advised_clusters import write_cluster
from checkout import CHECKOUT

from outlast._internal.places.as_written.guest.processes import _switches_user
from outlast._internal.places.as_written.reading.reader import read_stack

HOOK = "etc/patroni/role-change.sh"
SSHD = "etc/ssh/sshd_config"
DROP_IN = "etc/systemd/system/patroni.service.d/own.conf"
PATRONI = "etc/patroni/patroni.yml"
FAMILIES = "RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK"
ROOT_ACCOUNT = "root:x:0:0::/root:/bin/bash\n"


@pytest.fixture
def doubts(tmp_path):
    """Return the decisive differences of the README's cluster after some lines are added to db1's files."""

    def read(additions, edits=()):
        root = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "prod")
        for path, text in additions.items():
            (file := root / "db1" / path).parent.mkdir(parents=True, exist_ok=True)
            with file.open("a") as opened:
                opened.write(f"{text}\n")
        for path, old, new in edits:
            file = root / "db1" / path
            assert old in file.read_text()
            file.write_text(file.read_text().replace(old, new))
        return [found.yours for found in read_stack([str(root)]).differences if found.decisive]

    return read


@pytest.mark.parametrize(
    ("path", "text", "doubt"),
    [
        (
            "etc/nftables.conf",
            "table inet f { chain i { type filter hook input priority 0; policy drop; } }",
            "firewall",
        ),
        ("etc/nftables.conf", "flush ruleset\n# drop nothing", ""),
        ("etc/iptables/rules.v4", "*filter\n:INPUT DROP [0:0]\nCOMMIT", "firewall"),
        ("etc/iptables/rules.v4", "*filter\n:INPUT ACCEPT [0:0]\n:FORWARD DROP [0:0]\nCOMMIT", ""),
        ("etc/firewalld/zones/public.xml", "<zone/>", "firewall"),
        (
            "etc/systemd/system.conf",
            "[Manager]\nDefaultTimeoutStartSec=5s",
            "may stop the cluster's services",
        ),
        ("etc/systemd/system.conf", "[Manager]\nDefaultLimitNOFILE=65536\n#DefaultRestartSec=1", ""),
        ("etc/apparmor.d/usr.sbin.haproxy", "/usr/sbin/haproxy {\n}", "may stop the cluster's services"),
        ("etc/fstab", "/dev/sdb /var/lib/postgresql ext4 noauto 0 2", "with noauto"),
        ("etc/fstab", "/dev/sdb /etc/patroni ext4 noexec 0 2", "with noexec"),
        (
            "etc/fstab",
            "/dev/sda / ext4 errors=remount-ro 0 1\n/dev/sdb /var/lib/postgresql xfs noexec 0 2",
            "",
        ),
        ("etc/fstab", "/dev/sdb /var/lib/postgresql xfs nobarrier 0 2", "with nobarrier"),
        ("etc/fstab", "/dev/sdc /srv/files ext4 defaults,noatim 0 2", "may not accept the option noatim"),
        ("etc/fstab", "/dev/sdc /srv/files ext4 nofail,noatim 0 2", ""),
        (
            "etc/fstab",
            "/dev/sdb /var/lib/postgresql xfs relatime,nofail,x-systemd.before=patroni.service",
            "",
        ),
        ("etc/fstab", "/dev/sdc /srv/files etx4 defaults 0 2", "whose type etx4 is unusual"),
        ("etc/fstab", "/dev/sdb /var/lib/postgresql xfs nofail,data=ordered 0 2", "xfs may not accept"),
        ("etc/fstab", "/dev/sda1 /boot/efi vfat umask=0077 0 1\n/swapfile none swap sw 0 0", ""),
        ("etc/fstab", "files:/share /srv/files nfs vers=4.2,hard 0 0\ntmpfs /tmp tmpfs size=1G 0 0", ""),
        (DROP_IN, f"[Service]\nProtectKernelTunables=yes\n{FAMILIES}", "ProtectKernelTunables"),
        ("etc/passwd", ROOT_ACCOUNT, "User=postgres, which /etc/passwd lacks"),
        (SSHD, "AllowUsers alice", ""),
        (DROP_IN, "[Service]\nRestart=always # at once", "this value of Restart"),
        (DROP_IN, "[Service]\nExecStop=./stop.sh", "this value of ExecStop"),
        (DROP_IN, "[Service]\nGroup=postgresql", "needs the group postgresql"),
        (DROP_IN, "[Service]\nReadWritePaths=/run/own", "a reboot empties /run"),
        ("etc/fstab", "/dev/sdb /var/lib/postgresql xfs nofail 0 2", "before /var/lib/postgresql is mounted"),
        (DROP_IN, "[Service]\nType=notify", "lacks python3-systemd"),
        (DROP_IN, "[Unit]\nRequires=syslog.target", "requires syslog.target"),
        (DROP_IN, "[Service]\nExecStartPre=/bin/mkdir -p /var/log/own", "runs mkdir as postgres"),
        (DROP_IN, "[Service]\nExecStartPre=/sbin/sysctl -w vm.swappiness=1", "runs sysctl as postgres"),
        (DROP_IN, "[Unit]\nRequires=network-online.target\n[Service]\nRestartSec=2s", ""),
    ],
)
def test_a_line_that_may_stop_a_service(doubts, path, text, doubt):
    found = doubts({path: text})
    assert any(doubt in yours for yours in found) if doubt else found == []


@pytest.mark.parametrize(
    ("command", "path", "text", "is_doubted"),
    [
        ("ssh root@db1 true", SSHD, "PermitRootLogin no", True),
        ("ssh root@db1 true", SSHD, "PermitRootLogin prohibit-password", False),
        ("ssh db1 true", SSHD, "PermitRootLogin no\nPasswordAuthentication no", False),
        ("ssh db1 true", SSHD, "AllowUsers alice", True),
        ("ssh db1 true", SSHD, "AllowGroups admins", True),
        ("ssh db1 true", SSHD, "ListenAddress 127.0.0.1", True),
        ("ssh db1 true", SSHD, "ListenAddress 0.0.0.0:2222", True),
        ("ssh db1 true", SSHD, "AddressFamily inet6", True),
        ("ssh db1 true", SSHD, "PasswordAuthentification no", True),
        ("ssh -l postgres db1 true", SSHD, "AllowUsers alice postgres", False),
        ("ssh db1 true", "etc/hosts.deny", "sshd: ALL", True),
        ("ssh db1 true", "etc/security/access.conf", "-:ALL EXCEPT root:ALL", True),
        ("ssh db1 true", "etc/systemd/logind.conf", "[Login]\nKillUserProcesses=yes", True),
        ("ssh db1 true", "etc/systemd/logind.conf", "[Login]\nRemoveIPC=no", False),
        ("ssh db1 true", "etc/security/limits.conf", "postgres soft nofile 65536", False),
        ("sudo true", "etc/security/limits.conf", "* hard nofile unlimited", True),
        ("sudo true", "etc/pam.d/sudo", "account required pam_time.so", True),
    ],
)
def test_a_line_that_may_stop_a_hooks_login(doubts, command, path, text, is_doubted):
    found = doubts({HOOK: command, path: text})
    assert {yours.partition(" may stop")[0] for yours in found} == ({f"/{path}"} if is_doubted else set())


@pytest.mark.parametrize(
    ("path", "text", "is_doubted"),
    [
        ("etc/systemd/system.conf", "RuntimeWatchdogSec=30", True),
        ("etc/systemd/system.conf", "RuntimeWatchdogSec=off", False),
        ("etc/modprobe.d/blacklist.conf", "blacklist softdog", True),
    ],
)
def test_a_line_that_may_take_the_watchdog(doubts, path, text, is_doubted):
    found = doubts({"dev/watchdog": "", path: text})
    assert found == [f"/{path} may stop Patroni from opening the watchdog"] * is_doubted


def test_a_hardened_unit_may_run_a_command_outside_its_sandbox(doubts):
    unit = f"[Service]\nExecStartPre=+/sbin/modprobe dummy\nProtectKernelTunables=yes\n{FAMILIES}"
    assert doubts({DROP_IN: unit}, [(HOOK, "sudo systemctl reload pgbouncer", "")]) == []


@pytest.mark.parametrize(
    ("additions", "is_doubted"),
    [
        ({}, True),
        ({"var/lib/postgresql/.bash_profile": "export PATH=/usr/lib/postgresql/16/bin:$PATH"}, True),
        ({DROP_IN: "[Service]\nEnvironment=PATH=/usr/lib/postgresql/16/bin:/usr/bin"}, False),
        ({DROP_IN: "[Service]\nEnvironment=PATRONI_POSTGRESQL_BIN_DIR=/usr/lib/postgresql/16/bin"}, False),
    ],
)
def test_patroni_must_find_postgresql_without_bin_dir(doubts, additions, is_doubted):
    found = doubts(additions, [(PATRONI, "  bin_dir: ", "  # bin_dir: ")])
    assert [yours.startswith("Patroni has no postgresql.bin_dir") for yours in found] == [True] * is_doubted


@pytest.mark.parametrize(("pages", "is_doubted"), [(None, True), (4096, True), (4300, False)])
def test_huge_pages_must_hold_more_than_the_buffers(doubts, pages, is_doubted):
    parameters = "  parameters:\n    huge_pages: 'on'\n    shared_buffers: 8GB\n  bin_dir: "
    reserved = {"etc/sysctl.conf": f"vm.nr_hugepages = {pages}"} if pages else {}
    found = doubts(reserved, [(PATRONI, "  bin_dir: ", parameters)])
    assert ["vm.nr_hugepages" in yours for yours in found] == [True] * is_doubted


@pytest.mark.parametrize(
    ("grant", "is_doubted"),
    [
        ("", True),
        ("ExecStartPre=+/bin/chown postgres /dev/watchdog", False),
        ("ExecStartPre=-+/bin/chown postgres:postgres /dev/watchdog", False),
        ("ExecStartPre=+/bin/sh -c 'chgrp postgres /dev/watchdog && chmod g+rw /dev/watchdog'", False),
        ("ExecStartPre=+/bin/chmod 666 /dev/watchdog", False),
        ("ExecStartPre=+/bin/chown root /dev/watchdog", True),
        ("ExecStartPre=+/bin/chown root:postgres /dev/watchdog", True),
        ("ExecStartPre=+/bin/chmod 660 /dev/watchdog", True),
        ("ExecStartPre=+/bin/chown postgres /dev/watchdog0", True),
    ],
)
def test_a_loaded_watchdog_must_be_given_to_patroni(doubts, grant, is_doubted):
    found = doubts({DROP_IN: f"[Service]\nExecStartPre=+/sbin/modprobe softdog\n{grant}"})
    assert (
        found == ["your files set up a watchdog, but none lets postgres write to /dev/watchdog"] * is_doubted
    )


@pytest.mark.parametrize(
    ("uid", "logind", "is_doubted"), [(1001, "", True), (1001, "RemoveIPC=no", False), (106, "", False)]
)
def test_a_logout_must_not_remove_the_servers_shared_memory(doubts, uid, logind, is_doubted):
    account = f"postgres:x:{uid}:{uid}::/var/lib/postgresql:/bin/bash"
    found = doubts({HOOK: "ssh db1 true", "etc/passwd": account, "etc/systemd/logind.conf": logind})
    assert ["removes its shared memory" in yours for yours in found] == [True] * is_doubted


def test_debian_creates_no_directory_for_pgbouncers_pid_file(doubts):
    edit = (
        "etc/pgbouncer/pgbouncer.ini",
        "[pgbouncer]\n",
        "[pgbouncer]\npidfile = /var/run/pgbouncer/own.pid\n",
    )
    assert doubts({}, [edit]) == ["a reboot empties /run, and nothing creates /var/run/pgbouncer again"]


@pytest.mark.parametrize(
    ("line", "options", "expected"), [("", [], False), ("user = pool", [], True), ("", ["-u", "pool"], True)]
)
def test_pgbouncer_stays_root_unless_it_is_given_a_user(tmp_path, line, options, expected):
    (file := tmp_path / "pgbouncer.ini").write_text(f"[pgbouncer]\nauth_user = pool\n{line}\n")
    assert _switches_user(["/usr/sbin/pgbouncer", *options, str(file)]) == expected


@pytest.mark.parametrize(
    ("name", "rule", "is_doubted"),
    [
        ("own.rules", 'KERNEL=="watchdog", OWNER="postgres", MODE="0600"', False),
        ("own.rules", 'KERNEL=="watchdog*", GROUP="postgres"', False),
        ("own.rules", 'KERNEL=="watchdog", MODE="0666"', False),
        ("own.rules", 'KERNEL="watchdog", OWNER="postgres"', True),
        ("own.rules", 'KERNEL=="watchdog", OWNER="root", MODE="0660"', True),
        ("own.rules", 'KERNEL=="watchdog", GROUP="watchdog", MODE="0660"', True),
        ("own.rules", 'SUBSYSTEM=="watchdog", KERNEL=="watchdog*", OWNER="postgres"', True),
        ("own.rules", 'ACTION=="change", KERNEL=="watchdog", OWNER="postgres"', True),
        (
            "own.rules",
            'SUBSYSTEM=="misc", KERNEL=="watchdog", RUN+="/bin/setfacl -m u:postgres:rw /dev/watchdog"',
            False,
        ),
        ("own.rules", 'KERNEL=="watchdog", OWNER="postgres"  # for Patroni', True),
        ("own.rules", 'KERNEL=="watchdog|watchdog0", RUN+="/bin/chown postgres /dev/%k"', False),
        ("own.conf", 'KERNEL=="watchdog", OWNER="postgres"', True),
    ],
)
def test_a_rule_for_udev_must_match_the_watchdog_and_admit_patroni(doubts, name, rule, is_doubted):
    assert bool(doubts({f"etc/udev/rules.d/{name}": rule})) == is_doubted


def test_a_rule_for_udev_may_admit_another_group_of_patronis_user(doubts):
    rule = {"etc/udev/rules.d/own.rules": 'KERNEL=="watchdog", GROUP="watchdog"'}
    assert doubts(rule | {DROP_IN: "[Service]\nSupplementaryGroups=watchdog"}) == []


@pytest.mark.parametrize("has_rules", [True, False])
def test_sudo_without_rules_is_listed_before_any_run(tmp_path, has_rules):
    left_out = shutil.ignore_patterns() if has_rules else shutil.ignore_patterns("sudoers.d")
    root = shutil.copytree(CHECKOUT / "examples/patroni-keepalived", tmp_path / "prod", ignore=left_out)
    hosts = [found.file for found in read_stack([str(root)]).differences if "call sudo" in found.yours]
    assert hosts == ([] if has_rules else ["db1", "db2", "db3"])


@pytest.mark.parametrize(
    ("lines", "lacking"),
    [
        ("WorkingDirectory=/opt/ha", "/opt/ha"),
        ("StandardOutput=append:/var/log/patroni/out.log", "/var/log/patroni"),
        ("ReadWritePaths=/var/lib/postgresql /srv/wal", "/srv/wal"),
        ("WorkingDirectory=-/opt/ha", ""),
        ("WorkingDirectory=/var/lib/patroni", ""),
        ("WorkingDirectory=/etc/patroni", ""),
        ("LogsDirectory=patroni\nReadWritePaths=/var/log/patroni", ""),
    ],
)
def test_a_service_needs_its_directories_to_start(doubts, lines, lacking):
    assert doubts({DROP_IN: f"[Service]\n{lines}"}) == ([f"your files lack {lacking}"] if lacking else [])


@pytest.mark.parametrize(
    ("line", "is_doubted"),
    [
        ("RequiresMountsFor=/var/lib/postgresql/15", False),
        ("After=var-lib-postgresql.mount", False),
        ("RequiresMountsFor=/srv", True),
        ("After=remote-fs.target", True),
    ],
)
def test_a_unit_must_wait_for_the_very_disk_that_has_nofail(doubts, line, is_doubted):
    found = doubts({"etc/fstab": "/dev/sdb /var/lib/postgresql xfs nofail 0 2", DROP_IN: f"[Unit]\n{line}"})
    assert found == ["a boot may start PostgreSQL before /var/lib/postgresql is mounted"] * is_doubted


def test_a_given_directory_lets_its_service_start(doubts):
    assert doubts({DROP_IN: "[Service]\nWorkingDirectory=/opt/ha", "opt/ha/.keep": ""}) == []


def test_a_script_that_no_boot_runs_gives_nobody_the_watchdog(doubts):
    files = {"etc/modules": "softdog", "root/setup.sh": "#!/bin/sh\nchown postgres /dev/watchdog"}
    assert "your files set up a watchdog, but none lets postgres write to /dev/watchdog" in doubts(files)


@pytest.mark.parametrize(
    ("additions", "is_doubted"),
    [
        ({DROP_IN: "[Service]\nRestart=no"}, True),
        ({DROP_IN: "[Unit]\nAfter=network.target"}, True),
        ({}, True),
        ({DROP_IN: "[Unit]\nWants=network-online.target\nAfter=network-online.target"}, False),
        ({DROP_IN: "[Service]\nRestartSec=5"}, False),
    ],
)
def test_a_service_that_binds_its_address_must_wait_for_the_network(doubts, additions, is_doubted):
    found = doubts(additions | {"etc/sysctl.d/99-own.conf": "net.ipv4.ip_nonlocal_bind = 0"})
    assert found == ["a boot may start patroni.service before the host has its address"] * is_doubted


@pytest.mark.parametrize(("address", "is_doubted"), [("192.0.2.11", True), ("*", False)])
def test_debians_own_unit_of_postgresql_does_not_wait_for_the_network(tmp_path, address, is_doubted):
    root = write_cluster(tmp_path / "prod", "repmgr", "three")
    server = root / "db1/etc/postgresql/15/main"
    (server / "start.conf").write_text("auto\n")
    with (server / "postgresql.conf").open("a") as settings:
        settings.write(f"listen_addresses = '{address}'\n")
    found = [own for own in read_stack([str(root)]).differences if "has its address" in own.yours]
    assert {(own.file, own.decisive) for own in found} == ({("db1", True)} if is_doubted else set())


POOLER = "etc/pgbouncer/pgbouncer.ini"
TMPFILES = "etc/tmpfiles.d/own.conf"


@pytest.mark.parametrize(
    ("additions", "setting", "doubt"),
    [
        ({}, "pidfile = /var/run/pgbouncer.pid", "creates /var/run/pgbouncer.pid as postgres"),
        ({}, "pidfile = /var/run/postgresql/pgbouncer.pid", ""),
        ({TMPFILES: "d /run/own 0755 root root -"}, "pidfile = /run/own/pid", "creates /run/own/pid"),
        ({TMPFILES: "d /run/own 0755 postgres postgres -"}, "pidfile = /run/own/pid", ""),
        ({TMPFILES: "d /run/own 0755 pool pool -"}, "pidfile = /run/own/pid", "creates /run/own/pid"),
        ({TMPFILES: "d /run/own 0775 pool postgres -"}, "pidfile = /run/own/pid", ""),
        ({}, "unix_socket_dir = /var/run", "creates files in /var/run as postgres"),
        ({}, "unix_socket_dir = /var/run/postgresql", ""),
        ({}, "listen_port = 443", "listens on port 443"),
        ({HOOK: "pkill -HUP haproxy"}, "", "signals haproxy as postgres"),
        ({HOOK: "sudo pkill -HUP haproxy\nkillall -0 haproxy"}, "", ""),
        (
            {DROP_IN: "[Service]\nLogsDirectory=own\nStandardOutput=append:/var/log/own/log"},
            "",
            "systemd opens",
        ),
    ],
)
def test_a_service_has_only_its_users_rights(doubts, additions, setting, doubt):
    found = doubts(additions, [(POOLER, "[pgbouncer]\n", f"[pgbouncer]\n{setting}\n")])
    assert any(doubt in yours for yours in found) if doubt else found == []

"""A restore counts only if its scheduler and its surroundings have forms that a lab runs faithfully."""

import shutil

import pytest
from benchmarks.detection import CORPUS
from many_entries import spec_of

from outlast._internal.places.as_written.production.backup_jobs import backup_jobs
from outlast._internal.places.as_written.production.proof_limits import setup_doubt, standby_doubt
from outlast._internal.places.as_written.reading.reader import stack_of

SERVICE, TIMER = "/etc/systemd/system/pg-base.service", "/etc/systemd/system/pg-base.timer"
SCRIPT, CRONTAB = "/opt/backup.sh", "/etc/cron.d/backup"
BACKUP = "pg_basebackup -D /srv/base/$(date +%F) >> /var/log/backup.log\n"
WITH_CRON = {CRONTAB: "0 2 * * * postgres sh /opt/backup.sh\n", SCRIPT: BACKUP}
WITH_TIMER = {
    SCRIPT: BACKUP,
    SERVICE: "[Service]\nType=oneshot\nUser=postgres\nExecStart=/bin/sh /opt/backup.sh\n",
    TIMER: "[Install]\nWantedBy=timers.target\n[Timer]\nOnCalendar=daily\n",
    "/etc/systemd/system-preset/60-base.preset": "enable pg-base.timer\n",
}
NFS = "nas:/wal /srv/wal-archive nfs4 {} 0 0"
ROTATION = "/var/log/back*.log {{\n  weekly\n  {}\n}}"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    return shutil.copytree(CORPUS / "clusters/patroni", tmp_path_factory.mktemp("limits") / "prod")


@pytest.fixture
def doubt(cluster, tmp_path):
    def with_lines(files, added):
        """Return the doubt about the cluster with `files`, once each host has the `added` lines too."""
        directory = shutil.copytree(cluster, tmp_path / "prod")
        for host in directory.glob("db?"):
            for path in {*files, *added}:
                file = host / path.lstrip("/")
                file.parent.mkdir(parents=True, exist_ok=True)
                lines = f"{added[path]}\n".replace("HOST", host.name) if path in added else ""
                file.write_text(files.get(path, "") + lines)
        stack = stack_of(spec_of(directory))
        jobs = backup_jobs(stack)
        assert jobs and not any(job.doubt for job in jobs)
        return setup_doubt(stack, jobs)

    return with_lines


def test_usual_units_raise_no_doubt(doubt):
    service = (
        "Group=postgres\nNice=10\nIOSchedulingClass=idle\nSyslogIdentifier=backup\nUMask=0077\nTimeoutStartSec=12h\n"
        "StandardOutput=append:/var/log/base.log\nProtectSystem=full\nNoNewPrivileges=yes\n[Unit]\nDescription=Backup\n"
        "After=network-online.target patroni.service postgresql.service\nWants=network-online.target pg-base.timer\n"
        "Requires=patroni.service\nOnFailure=mail@%n.service\nRequiresMountsFor=/srv/wal-archive"
    )
    timer = "Persistent=true\nRandomizedDelaySec=15min\n[Unit]\nRequires=pg-base.service"
    assert doubt(WITH_TIMER, {SERVICE: service, TIMER: timer}) == ""


@pytest.mark.parametrize(
    ("path", "lines"),
    [
        (SERVICE, "Group=dba"),
        (SERVICE, "StandardOutput=append:/var/log/missing/x"),
        (SERVICE, "TimeoutStartSec=10min"),
        (SERVICE, "MemoryMax=1G"),
        (SERVICE, "UMask=0777"),
        (SERVICE, "Nice=20"),
        (SERVICE, "RuntimeDirectory=postgresql"),
        (SERVICE, "Enviroment=A=b"),
        (SERVICE, "[Unit"),
        (SERVICE, "Requires=patroni.service"),
        (SERVICE, "[Unit]\nWants=postgresql.service"),
        (SERVICE, "[Unit]\nRequisite=backup.target"),
        (SERVICE, "[Unit]\nConditionACPower=false"),
        (SERVICE, "[Unit]\nRequiresMountsFor=/mnt/nas"),
        (TIMER, "OnCalendar=2020-01-01"),
        (TIMER, "[Unit]\nPartOf=patroni.service"),
    ],
)
def test_any_other_line_of_a_unit_is_named(doubt, path, lines):
    number = (WITH_TIMER[path] + lines).count("\n") + 1
    assert f"db1{path}:{number}" in doubt(WITH_TIMER, {path: lines})


@pytest.mark.parametrize("directory", ["service.d", "pg-.service.d"])
def test_a_drop_in_for_many_units_is_named(doubt, directory):
    path = f"/etc/systemd/system/{directory}/limit.conf"
    assert path in doubt(WITH_TIMER, {path: "[Service]\nLimitFSIZE=1M"})


def test_usual_surroundings_raise_no_doubt(doubt):
    added = {
        "/etc/fstab": "/dev/sda1 / ext4 defaults 0 1\n/dev/sdb /srv xfs noatime 0 2\n"
        + NFS.format("rw,hard,_netdev"),
        "/etc/logrotate.d/backup": ROTATION.format("create 0640 postgres adm"),
        "/etc/logrotate.d/other": "/var/log/other.log {\n  create 0600 root root\n}",
        "/etc/tmpfiles.d/base.conf": "d /srv/base 0750 postgres postgres -",
        "/etc/security/limits.d/pg.conf": "postgres soft nofile 65536\nwww-data hard fsize 1000",
        "/etc/cron.allow": "postgres",
        "/etc/rc.local": "cd ${0%/*}",
        "/etc/profile.d/pg.sh": "export BACKUPS=/srv/base",
        "/opt/restore.sh": "#!/bin/sh\ncp -a /srv/base/last /srv/restored",
        CRONTAB: "0 8 * * * postgres du -sh /srv/base | logger",
        SCRIPT: "[ \"$(psql -Atc 'SELECT pg_is_in_recovery();')\" = f ] || exit 0",
    }
    assert doubt(WITH_CRON, added) == ""


@pytest.mark.parametrize(
    ("path", "lines"),
    [
        ("/etc/fstab", NFS.format("ro")),
        ("/etc/fstab", NFS.format("noauto")),
        ("/etc/fstab", "nas:/HOST /srv/wal-archive nfs defaults 0 0"),
        ("/etc/fstab", "/dev/sdb /srv ext4 defaults 0 2"),
        ("/etc/fstab", "tmpfs /srv/base tmpfs defaults 0 0"),
        ("/etc/exports", "/srv/wal-archive *(ro)"),
        ("/etc/logrotate.d/backup", ROTATION.format("create 0640 root adm")),
        ("/etc/logrotate.d/backup", ROTATION.format("nocreate")),
        ("/etc/logrotate.d/wal", "/srv/wal-archive/* {\n  compress\n}"),
        ("/etc/tmpfiles.d/wal.conf", "d /srv/wal-archive 0750 postgres postgres 3d"),
        ("/etc/tmpfiles.d/wal.conf", "d /srv/base 0750 root root -"),
        ("/etc/rc.local", "rm -rf /srv/base/*"),
        ("/etc/cron.d/squeeze", "0 3 * * * postgres gzip -r /srv/wal-archive"),
        ("/etc/cron.deny", "postgres"),
        ("/etc/security/limits.conf", "* hard fsize 100000"),
        ("/etc/security/access.conf", "-:ALL EXCEPT root:ALL"),
        ("/etc/shadow", "postgres:!:19000:0:90:7:::"),
        ("/etc/pgbackrest.conf", "[global]\nrepo1-host-config=/etc/other.conf"),
    ],
)
def test_any_other_file_that_touches_the_backups_is_named(doubt, path, lines):
    assert f"db1{path}:" in doubt(WITH_CRON, {path: lines})


@pytest.mark.parametrize(
    "line", ["psql -Atc 'select backup_is_due()' | grep -q t || exit", "echo 'select due()' | psql -At"]
)
def test_a_query_may_have_another_result_in_production(doubt, line):
    assert "sends a query" in doubt(WITH_CRON, {SCRIPT: line})


def test_an_fstab_must_mount_the_shared_archive(doubt):
    added = {"/etc/fstab": "/dev/sda1 / ext4 defaults 0 1\nnas:/wal /srv/wal_archive nfs defaults 0 0"}
    assert "does not mount /srv/wal-archive" in doubt(WITH_CRON, added)


def test_a_service_that_the_lab_leaves_out_must_not_touch_the_backups(doubt):
    added = {
        "/etc/systemd/system/backup-tidy.service": "[Service]\nType=oneshot\nExecStart=/bin/rm -rf /srv/base",
        "/etc/systemd/system-preset/61-tidy.preset": "enable backup-tidy.service",
    }
    assert "backup-tidy.service may change /srv/base" in doubt(WITH_CRON, added)


def test_a_backup_that_only_a_standby_takes_proves_nothing(cluster):
    stack = stack_of(spec_of(cluster))
    assert "the standby db2" in standby_doubt(stack, "db2", "db1")
    assert standby_doubt(stack, "db1", "db1") == ""


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("timeout 60 tar czf /srv/base/all.tgz /srv/base/new", "runs under a timeout"),
        ("LIMIT=30m\ntimeout -k 5 $LIMIT pg_basebackup -D /srv/base/2", "runs under a timeout"),
        ("ulimit -f 100000", "uses ulimit"),
        ("pg_basebackup -X fetch -D /srv/base/2", "uses -X fetch"),
        ("export PGOPTIONS=-c\\ statement_timeout=5s", "uses statement_timeout"),
    ],
)
def test_a_limit_that_only_a_long_backup_meets_is_named(doubt, line, words):
    assert words in doubt(WITH_CRON, {SCRIPT: line})


def test_a_limit_that_no_backup_meets_raises_no_doubt(doubt):
    lines = "timeout 12h pg_basebackup -X stream -D /srv/base/2\ntimeout 5 pg_isready\nulimit -n 4096"
    assert doubt(WITH_CRON, {SCRIPT: lines}) == ""


@pytest.mark.parametrize(
    ("size", "is_doubted"), [("100", True), ("512MiB", True), ("1GB", False), ("4g", False)]
)
def test_a_queue_that_an_ordinary_burst_fills_is_named(doubt, size, is_doubted):
    added = {"/etc/pgbackrest/pgbackrest.conf": f"[global]\narchive-push-queue-max={size}"}
    assert ("lets pgBackRest drop WAL" in doubt(WITH_CRON, added)) is is_doubted


@pytest.mark.parametrize(("names", "is_doubted"), [("primary", True), ("'master|primary'", False)])
def test_a_job_must_know_both_of_patronis_names_for_the_primary(doubt, names, is_doubted):
    line = f"curl -s localhost:8008/patroni | jq .role | grep -qE {names} || echo 'not the master'"
    assert ("reads Patroni's role" in doubt(WITH_CRON, {SCRIPT: line})) is is_doubted


@pytest.mark.parametrize(("ids", "is_doubted"), [((113, 113, 113), False), ((113, 113, 114), True)])
def test_the_user_of_a_shared_archive_needs_one_id(cluster, tmp_path, ids, is_doubted):
    directory = shutil.copytree(cluster, tmp_path / "prod")
    for host, uid in zip(sorted(directory.glob("db?")), ids, strict=True):
        (host / "etc/passwd").write_text(f"postgres:x:{uid}:120::/var/lib/postgresql:/bin/bash\n")
    assert ("give postgres different UIDs" in setup_doubt(stack_of(spec_of(directory)), [])) is is_doubted


@pytest.mark.parametrize(("major", "is_doubted"), [(14, True), (16, False)])
def test_a_job_must_use_the_programs_of_its_server(doubt, major, is_doubted):
    line = f"/usr/lib/postgresql/{major}/bin/pg_basebackup -D /srv/base/2"
    assert ("the programs of PostgreSQL 14" in doubt(WITH_CRON, {SCRIPT: line})) is is_doubted


@pytest.mark.parametrize(("program", "is_doubted"), [("", True), ("/usr/lib/postgresql/16/bin/", False)])
def test_debians_wrapper_may_choose_the_programs_of_an_old_cluster(doubt, program, is_doubted):
    files = {
        **WITH_CRON,
        SCRIPT: program + BACKUP,
        "/etc/postgresql/13/main/postgresql.conf": "port = 5432\n",
    }
    assert ("the programs of PostgreSQL 13" in doubt(files, {})) is is_doubted


@pytest.mark.parametrize(
    ("name", "command", "is_decisive"),
    [("db1", "hostname", True), ("db1", "hostname -s", False), ("pg-a", "hostname -s", True)],
)
def test_another_name_of_a_host_is_decisive_if_a_script_reads_it(
    cluster, tmp_path, name, command, is_decisive
):
    files = shutil.copytree(cluster, tmp_path / "prod")
    (files / "db1/etc/hostname").write_text(f"{name}.example.com\n")
    (files / "db1/etc/patroni/role-change.sh").write_text(f'[ "$leader" = "$({command})" ]\n')
    (named,) = [own for own in spec_of(files).differences if ".example.com" in own.yours]
    assert named.decisive is is_decisive


@pytest.mark.parametrize(
    ("guard", "words"),
    [
        ("mountpoint -q /srv/wal-archive", ""),
        ("mountpoint -q /srv/wal-archive/base", "may be only in a lab"),
        ("grep -q /srv/wal-archive /proc/mounts", "reads the list of mounts"),
    ],
)
def test_a_job_may_test_only_for_a_mount_that_its_host_has(doubt, guard, words):
    files = {**WITH_CRON, SCRIPT: f"{guard} || exit 1\n{BACKUP}"}
    found = doubt(files, {"/etc/fstab": NFS.format("defaults")})
    assert words in found and bool(words) == bool(found)


@pytest.mark.parametrize(("rule", "is_doubted"), [("", True), ("host replication all ::1/128 trust", False)])
def test_a_job_that_connects_to_localhost_needs_a_rule_for_ipv6(tmp_path, rule, is_doubted):
    files = shutil.copytree(CORPUS / "clusters/repmgr", tmp_path / "prod")
    for host in files.glob("db?"):
        (host / "etc/cron.d").mkdir(exist_ok=True)
        (host / "etc/cron.d/base").write_text("@daily postgres pg_basebackup -h localhost -D /var/tmp/b\n")
        for hba in host.rglob("pg_hba.conf"):
            hba.write_text(f"{hba.read_text()}{rule}\n")
    stack = stack_of(spec_of(files))
    assert ("which is ::1" in setup_doubt(stack, backup_jobs(stack))) is is_doubted


@pytest.mark.parametrize(
    ("path", "mode", "remedy"),
    [
        ("etc/cron.d/base", 0o644, ""),
        ("etc/cron.d/base", 0o664, "chmod go-w"),
        ("var/lib/postgresql/.pgpass", 0o400, ""),
        ("var/lib/postgresql/.pgpass", 0o644, "chmod 600"),
        ("etc/backup/login", 0o640, "chmod 600"),
    ],
)
def test_a_mode_that_cron_or_libpq_would_refuse_leaves_the_restore_untested(
    cluster, tmp_path, path, mode, remedy
):
    files = shutil.copytree(cluster, tmp_path / "prod")
    texts = {
        "etc/cron.d/base": "@daily postgres PGPASSFILE=/etc/backup/login pg_basebackup -D /var/tmp/b\n",
        "etc/backup/login": "*:*:*:replicator:example-repl\n",
        "var/lib/postgresql/.pgpass": "*:*:*:replicator:example-repl\n",
    }
    for name, text in texts.items():
        file = files / "db1" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(mode if name == path else 0o600)
    stack = stack_of(spec_of(files))
    found = setup_doubt(stack, backup_jobs(stack))
    assert remedy in found and bool(remedy) == bool(found)

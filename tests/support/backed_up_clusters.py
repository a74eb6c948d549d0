"""Sound clusters of the managers other than Patroni, each with an archive and a job that takes backups."""

import shutil
from pathlib import Path

from changed_files import sound_cluster
from many_entries import edit

DATA = "/var/lib/postgresql/15/main"
SERVER_FILES = "db?/**/postgresql.conf"
_PGBACKREST = """\
[global]
repo1-path=/srv/wal-archive/pgbackrest
repo1-retention-full=2
start-fast=y
compress-type=lz4

[shop]
pg1-path={data}
"""
_BASE_BACKUP = """\
#!/bin/sh
set -e
pg_basebackup -w -h "$(hostname)" -U {user} -Ft -c fast -D "/srv/wal-archive/base-$(date +%F-%H%M%S)"
"""
_FIRST_STAGE = """\
#!/bin/sh
ssh "$2" "rm -rf $3 && pg_basebackup -w -d 'host=$7 user={user} application_name=$2' -D $3 -c fast -R"
"""
_REMOTE_START = '#!/bin/sh\nssh "$1" sudo systemctl start postgresql\n'
_TAKE_ADDRESS = """\
#!/bin/sh
VIP=192.0.2.100
sudo ip addr add $VIP/24 dev eth0
sudo arping -U -c 1 -I eth0 $VIP || true
"""
_RECOVERY = """
recovery_1st_stage_command = 'first_stage'
recovery_user = 'recovery'
recovery_password = 'example-recovery'
failover_command"""

_POOL = """\
backend_clustering_mode = 'streaming_replication'
listen_addresses = '*'
load_balance_mode = off
pid_file_name = '/run/postgresql/pgpool.pid'
logdir = '/var/log/postgresql'
enable_pool_hba = on
sr_check_user = 'repmgr'
sr_check_database = 'repmgr'
health_check_user = 'repmgr'
health_check_database = 'repmgr'
health_check_period = 2
health_check_timeout = 2
connect_timeout = 2000
"""
_WITNESS_BOOT = f"""\
#!/bin/bash
set -e
/usr/lib/postgresql/15/bin/initdb -N -D {DATA}
sudo systemctl start postgresql
psql -c 'CREATE USER repmgr SUPERUSER' -c 'CREATE DATABASE repmgr'
/usr/lib/postgresql/15/bin/repmgr -f /etc/repmgr.conf -h db1 witness register
"""


def put(files: Path, path: str, text: str) -> None:
    """Give every node a file."""
    for host in files.glob("db?"):
        (host / path).parent.mkdir(parents=True, exist_ok=True)
        (host / path).touch(0o755 if text.startswith("#!") else 0o644)
        (host / path).write_text(text)


def add_pgbackrest(files: Path, data: str = DATA) -> Path:
    archiving = "/usr/local/bin/archive-wal %p /srv/wal-archive/%f"
    edit(files, SERVER_FILES, archiving, "pgbackrest --stanza=shop archive-push %p")
    edit(files, SERVER_FILES, "cp /srv/wal-archive/%f %p", "pgbackrest --stanza=shop archive-get %f %p")
    for script in files.glob("db?/etc/first-boot.sh"):  # a standby asks the archive before it streams
        script.write_text(script.read_text().replace("standby register", "standby register --force"))
    put(files, "etc/pgbackrest.conf", _PGBACKREST.format(data=data))
    put(files, "etc/cron.d/backup", "0 1 * * 0 postgres pgbackrest --stanza=shop --type=full backup\n")
    return files


def add_base_backups(files: Path, user: str) -> Path:
    put(files, "usr/local/bin/back-up", _BASE_BACKUP.format(user=user))
    put(files, "etc/cron.d/backup", "0 1 * * * postgres /usr/local/bin/back-up\n")
    return files


def add_online_recovery(files: Path, user: str = "repl") -> Path:
    put(files, "etc/pgpool2/first_stage", _FIRST_STAGE.format(user=user))
    put(files, "etc/pgpool2/pgpool_remote_start", _REMOTE_START)
    with (files / "db1/etc/first-boot.sh").open("a") as first_boot:
        first_boot.write(f"install /etc/pgpool2/first_stage /etc/pgpool2/pgpool_remote_start {DATA}\n")
        first_boot.write("psql -c \"CREATE USER recovery SUPERUSER PASSWORD 'example-recovery'\"\n")
        first_boot.write("psql template1 -c 'CREATE EXTENSION pgpool_recovery'\n")
    edit(files, "db?/etc/pgpool2/pgpool.conf", "\nfailover_command", _RECOVERY)
    return files


def plain_streaming(parent: Path) -> Path:
    """Return three servers without a manager or a proxy, whose standbys have slots."""
    files = sound_cluster("pgpool", parent)
    for host in files.glob("db?"):
        shutil.rmtree(host / "etc/pgpool2")
        shutil.rmtree(host / "etc/systemd/system/pgpool2.service.d")
        (host / "var/lib/postgresql/.pcppass").unlink()
        with (host / "etc/postgresql/15/main/postgresql.conf").open("a") as settings:
            settings.write(f"primary_slot_name = '{host.name}'\nmax_slot_wal_keep_size = 20GB\n")
        if host.name != "db1":
            edit(files, f"{host.name}/etc/first-boot.sh", " -R ", f" -R -C -S {host.name} ")
    edit(files, "db?/etc/systemd/system-preset/50-stack.preset", "enable pgpool2.service\n", "")
    edit(files, "hosts", "192.0.2.100 db-vip\n", "")
    return files


def repmgr_with_address(parent: Path) -> Path:
    """Return repmgr's cluster, in which the script for a promotion moves a virtual address instead of PgBouncer."""
    files = sound_cluster("repmgr", parent)
    shutil.rmtree(files / "pool")
    edit(files, "hosts", "192.0.2.20 pool", "192.0.2.100 db-vip")
    put(files, "etc/repmgr/take-address.sh", _TAKE_ADDRESS)
    put(files, "etc/sudoers.d/address", "postgres ALL=(root) NOPASSWD: /usr/sbin/ip, /usr/bin/arping\n")
    put(files, "etc/repmgr/promote.sh", "#!/bin/sh\nexec repmgr -f /etc/repmgr.conf standby promote\n")
    edit(files, "db?/etc/repmgr.conf", "promote.sh'", "promote.sh && /etc/repmgr/take-address.sh'")
    with (files / "db1/etc/first-boot.sh").open("a") as first_boot:
        first_boot.write("/etc/repmgr/take-address.sh\n")
    return files


def repmgr_behind_pgpool(parent: Path) -> Path:
    """Return repmgr's cluster with a witness, and with a Pgpool-II that only finds the primary."""
    files = sound_cluster("repmgr", parent)
    pool = files / "pool/etc/pgpool2"
    shutil.rmtree(files / "pool")
    pool.mkdir(parents=True)
    backends = "".join(f"backend_hostname{n} = 'db{n + 1}'\nbackend_port{n} = 5432\n" for n in range(3))
    (pool / "pgpool.conf").write_text(_POOL + backends)
    presets = files / "pool/etc/systemd/system-preset"
    presets.mkdir(parents=True)
    (presets / "50-stack.preset").write_text("enable pgpool2.service\n")
    (pool / "pool_hba.conf").write_text("host all all 192.0.2.0/24 scram-sha-256\n")
    (pool / "pool_passwd").write_text("app:TEXTexample-app\n")
    put(files, "etc/repmgr/promote.sh", "#!/bin/sh\nexec repmgr -f /etc/repmgr.conf standby promote\n")
    _add_witness(files)
    return files


def _add_witness(files: Path) -> None:
    witness = shutil.copytree(files / "db3", files / "witness")
    edit(files, "hosts", "192.0.2.20", "192.0.2.14 witness\n192.0.2.20")
    edit(files, "witness/etc/repmgr.conf", "node_id=3", "node_id=4")
    edit(files, "witness/etc/repmgr.conf", "db3", "witness")
    (witness / "etc/first-boot.sh").write_text(_WITNESS_BOOT)
    settings = witness / "etc/postgresql/15/main/postgresql.conf"
    settings.write_text(settings.read_text().partition("synchronous_standby_names")[0])

"""The collecting scripts, run by a real shell in a read-only root that has no network."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.deployment.collect.host import CollectedHost
from outlast._internal.deployment.collect.output import collect_hosts
from outlast._internal.deployment.facts.model import ObservedHost
from outlast._internal.deployment.facts.services import LiveHost
from outlast._internal.deployment.formats.user_rights import USER_RIGHTS
from outlast._internal.deployment.stack.directory import read_directory
from outlast._internal.frontends.cli.tools import collect
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.places.as_written.differences.side_services import leave_out_side_services
from outlast._internal.places.as_written.production.backup_jobs import backup_jobs
from outlast._internal.places.as_written.production.job_accounts import stated_accounts
from outlast._internal.places.as_written.production.job_gates import gate_doubt
from outlast._internal.places.as_written.production.job_sudo import sudo_doubt
from outlast._internal.places.as_written.production.repository_values import file_remedy
from outlast._internal.review.files.observed import unobserved

pytestmark = pytest.mark.lab

ENTER = """set -e; PATH=/usr/local/bin:/usr/bin:/usr/sbin; hostname "${0##*/}"; mount --bind -o ro "$0" "$0"
for part in bin sbin lib lib64; do mount --rbind "/usr/$part" "$0/usr/$part"; done
mount -t tmpfs none "$0/usr/lib/systemd" || :; mount --bind /dev/null "$0/dev/null"
exec chroot "$0" "$@"
"""
SYSTEMCTL = """#!/bin/sh
case $2 in ha.service) set -- $1 {ha};; keepalived.service) set -- $1 enabled active;; *) exit 1;; esac
case $1 in is-enabled) echo $2;; is-active) echo $3;; esac
"""
USERS = "root:x:0:0::/root:/bin/sh\npostgres:x:5:5::/var/lib/postgresql:/bin/sh\n"
COPIED = {
    "etc/systemd/system/ha.service": "[Service]\nExecStart=/opt/venv/bin/patroni /srv/ha.yml\n",
    "etc/systemd/system/ha.service.d/a.conf": "[Service]\nEnvironmentFile=-/srv/variables\n",
    "srv/variables": "PEER=db2-sync\nENTRY=db-vip\n",
    "srv/ha.yml": "postgresql: {data_dir: /srv/data, password: top-secret, callbacks: {on_start: /opt/hook}}\n",
    "opt/hook": "#!/bin/sh\ncat /etc/shadow /srv/orders.csv /../../opt/next.sh\nlogin top-secret\n",
    "opt/next.sh": "echo next\n",
    "usr/local/lib/systemd/system/keepalived.service": "[Service]\nEnvironmentFile=-/etc/default/%p\n"
    "ExecStart=/usr/sbin/keepalived\n",
    "etc/default/keepalived": "DAEMON_ARGS=\n",
    "etc/keepalived/keepalived.conf": "virtual_ipaddress {\n 192.0.2.100/24\n}\ninclude /etc/keepalived/more/*\n"
    "notify /usr/libexec/keepalived/moved\n",
    "etc/keepalived/more/$(a) 'b.conf": "an odd name\n",
    "usr/libexec/keepalived/moved": "#!/bin/sh\n",
    "srv/data/pg_hba.conf": "local all all peer\n",
    "srv/data/postgresql.auto.conf": "synchronous_commit = off\n",
    "dev/watchdog": "",
}
OTHERS = {
    "etc/systemd/system/mail.service": "[Service]\nExecStart=/usr/bin/mail\n",
    "etc/default/payroll": "LICENCE=x\n",
    "etc/haproxy/haproxy.cfg": "global\n",
    "etc/keepalived/keepalived.conf.sample": "virtual_ipaddress {\n 198.51.100.7\n}\n",
    "etc/keepalived/more/identity": "x\n-----BEGIN EC PRIVATE KEY-----\n",
    "etc/shadow": "root:x\n",
    "etc/hosts": "192.0.2.100 db-vip\n198.51.100.2 db2-sync\n192.0.2.2 db2\n192.0.2.9 mail\n",
    "srv/orders.csv": "1,2\n",
    "srv/data/PG_VERSION": "16\n",
    "srv/data/postgresql.conf": "port = 5432\n",
    "srv/data/patroni.dynamic.json": '{"ttl": 45}',
    "opt/venv/bin/patroni": "#!/bin/sh\necho patroni 4.0.1\n",
    "usr/local/bin/systemctl": SYSTEMCTL.format(ha="enabled active"),
    "dev/null": "",
    **{f"usr/{part}/empty": "" for part in ("bin", "sbin", "lib", "lib64")},
}


def host(top: Path, number: int, process: str = "", name: str = "") -> MachineAccess:
    root = top / (name or f"db{number}")
    addresses = ("a inet 192.0.2.100/24", f"a inet 192.0.2.{number}/25", f"b inet 198.51.100.{number}/24")
    printed = {"ip": "\n".join(f"2: {one}" for one in addresses), "ps": process}
    programs = {f"usr/local/bin/{name}": f"#!/bin/sh\necho '{text}'\n" for name, text in printed.items()}
    for path, text in (COPIED | OTHERS | programs).items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).touch(0o755 if text.startswith("#!") else 0o644)
        (root / path).write_text(text)
    for part in ("bin", "lib", "lib64"):
        (root / part).symlink_to(f"usr/{part}")
    return MachineAccess(["unshare", "-rmun", "sh", "-c", ENTER, str(root)])


def write_files(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch(0o755 if text.startswith("#!") else 0o644)
        (root / name).write_text(text)


def further_files(copy: Path) -> dict[str, str]:
    """Return the files in a host's copy that not every host of these tests has, except the list of rights."""
    files = {str(path.relative_to(copy)): path.read_text() for path in copy.rglob("*") if path.is_file()}
    files.pop(USER_RIGHTS.lstrip("/"), None)
    return {name: text for name, text in files.items() if name not in COPIED and not name.endswith(".preset")}


async def test_only_the_configuration_is_copied_and_the_primary_comes_first(tmp_path: Path) -> None:
    out = tmp_path / "out"
    _, notes = await collect_hosts([host(tmp_path, 1), host(tmp_path, 2, "postgres: walwriter")], out)
    files = {
        str(one.relative_to(out / "db1")): one.read_text() for one in out.glob("db1/**/*") if one.is_file()
    }
    assert (
        files.pop("etc/systemd/system-preset/50-collected.preset")
        == "enable ha.service\nenable keepalived.service\n"
    )
    new = files["opt/hook"].split()[-1]
    assert new != "top-secret"
    assert files == {path: text.replace("top-secret", new) for path, text in COPIED.items()}
    assert (out / "hosts").read_text().splitlines()[1:] == [
        "192.0.2.2 db2  # dev=a prefix=25",
        "198.51.100.2 db2-sync  # dev=b prefix=24 host=db2",
        "192.0.2.1 db1  # dev=a prefix=25",
        "192.0.2.100 db-vip",
    ]
    assert (out / "patroni-live.yml").read_text() == "ttl: 45\n"
    assert "db1 patroni: patroni 4.0.1" in (out / "versions.txt").read_text()
    assert "db1: left out /etc/keepalived/more/identity: it holds a private key" in notes


async def test_directories_and_network_mounts_are_observed(tmp_path: Path) -> None:
    access = host(tmp_path, 1)
    (tmp_path / "db1/opt/hook").write_text("#!/bin/sh\ncp /srv/orders.csv /mnt/audit/at\n")
    (tmp_path / "db1/proc").mkdir()
    (tmp_path / "db1/proc/mounts").write_text(
        "/dev/sda / ext4 rw 0 0\nme:secret@nas:/wal /mnt/wal nfs4 rw 0 0\n"
    )
    await collect_hosts([access], tmp_path / "out")
    (observed,) = read_directory(str(tmp_path / "out")).observed.hosts
    assert (observed.directories["/srv"], observed.directories["/mnt/audit"]) == (True, False)
    assert observed.network_mounts == {"/mnt/wal": "nas:/wal"}


async def test_the_settings_of_enabled_upgrades_are_copied_without_a_proxy_password(tmp_path: Path) -> None:
    copied = {
        "etc/apt/apt.conf.d/20auto-upgrades": 'APT::Periodic::Unattended-Upgrade "1";\n',
        "etc/needrestart/conf.d/all.conf": "$nrconf{restart} = 'a';\n",
    }
    others = {
        "etc/apt/apt.conf.d/30proxy": 'APT::Periodic::Verbose "1";\nAcquire::http::Proxy "http://me:secret@proxy";\n',
        "usr/local/bin/unattended-upgrade": "#!/bin/sh\n",
        "usr/local/bin/systemctl": SYSTEMCTL.format(ha="enabled active").replace("*)", "*.timer) exit;; *)"),
    }
    access = host(tmp_path, 1)
    for name, text in (copied | others).items():
        path = tmp_path / "db1" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o755)
        path.write_text(text)
    await collect_hosts([access], tmp_path / "out")
    root = tmp_path / "out/db1"
    found = [*root.glob("etc/apt/*/*"), *root.glob("etc/needrestart/*/*")]
    assert {str(path.relative_to(root)): path.read_text() for path in found} == copied


async def test_a_crontab_keeps_only_its_backup_lines_and_their_variables(tmp_path: Path) -> None:
    lines = {
        "# payroll is Ann's": False,
        "MAILTO=ann@example.com": False,
        "PATH=/usr/bin:/bin": True,
        "TOOLS=/opt/tools": True,
        "STANZA=shop": True,
        "LEDGER=/opt/tools/payroll": False,
        "MORE=$TOOLS/more": False,
        "0 1 * * * $TOOLS/payroll $LEDGER": False,
        "0 2 * * * $TOOLS/nightly": True,
        "#0 3 * * * pg_basebackup -D /srv/old": False,
        "0 4 * * * pgbackrest info | grep backup": False,
        "0 5 * * * cd /opt/tools && sh weekly.sh": True,
        "0 6 * * * ~/monthly": True,
        "0 7 * * * tar c /srv/save/ledger": False,
        "0 8 * * * save": True,
        "0 9 * * * find /var/log/backup /srv/reports -mtime +1 -delete": False,
        "0 9 * * * find /srv/wal-archive -mtime +1 -delete": True,
        "PGHOST=reports": False,
    }
    copied = {
        "opt/tools/nightly": "#!/bin/sh\n. /opt/tools/settings\n/opt/tools/full\ntar c /etc/default/payroll\n",
        "opt/tools/settings": "KEEP=2\n",
        "opt/tools/full": "#!/bin/sh\nC=/srv/own.ini\npgbackrest --config=$C \\\n  --stanza=$STANZA backup\n",
        "opt/tools/weekly.sh": "pg_basebackup -D /srv/base\n",
        "usr/local/bin/save": "#!/bin/sh\npg_basebackup -D /srv/base\n",
        "srv/own.ini": "[global]\n",
        "var/lib/postgresql/monthly": "#!/bin/sh\nwal-g backup-push /srv/data\n",
        "etc/cron.daily/barman": "#!/bin/sh\nbarman -q backup all\n",
    }
    others = {
        "var/spool/cron/crontabs/postgres": "\n".join(lines) + "\n",
        "var/spool/cron/crontabs/ann": "0 1 * * * pg_basebackup -D /home/ann/copy\n",
        "opt/tools/payroll": "#!/bin/sh\necho run pg_basebackup first\n",
        "etc/crontab": "0 1 * * * root run-parts /etc/cron.daily\n",
        "etc/debian_version": "12\n",
        "etc/passwd": USERS,
    }
    access = host(tmp_path, 1)
    write_files(tmp_path / "db1", copied | others)
    (tmp_path / "db1/var/spool/cron/crontabs/postgres").chmod(0o600)
    await collect_hosts([access], tmp_path / "out")
    files = further_files(tmp_path / "out/db1")
    crontab = files.pop("var/spool/cron/crontabs/postgres")
    assert crontab.split("\n") == [line if is_kept else "" for line, is_kept in lines.items()]
    assert files == copied
    assert (tmp_path / "out/db1/opt/tools/nightly").stat().st_mode & 0o100


APT_JOB = ("etc/cron.daily/apt-compat", "usr/lib/apt/apt.systemd.daily")
CLEANUP = "find /var/backups -mtime +1 -delete\n"


def install_apts_job(root: Path, priority: str) -> None:
    """Copy APT's daily job from this machine, with what dpkg knows about it."""
    status = subprocess.check_output(["dpkg-query", "--status", "apt"], text=True)
    files = {name: Path("/", name).read_text() for name in (APT_JOB[0], "var/lib/dpkg/info/format")}
    files |= {
        f"var/lib/dpkg/info/{path.name}": path.read_text()
        for path in Path("/var/lib/dpkg/info").glob("apt.*")
    }
    files["var/lib/dpkg/status"] = re.sub(r"(?m)^Priority: .*", f"Priority: {priority}", status)
    write_files(root, files | {"etc/debian_version": "12\n", "etc/passwd": USERS})


@pytest.mark.parametrize(
    ("priority", "added", "is_copied"),
    [
        pytest.param("required", "", False, id="as-shipped"),
        pytest.param("required", CLEANUP, True, id="edited"),
        pytest.param("optional", "", True, id="not-of-the-base-system"),
    ],
)
async def test_apts_daily_job_is_no_cleanup_of_backups(tmp_path, priority, added, is_copied):
    access = host(tmp_path, 1)
    install_apts_job(tmp_path / "db1", priority)
    with (tmp_path / "db1" / APT_JOB[0]).open("a") as job:
        job.write(added)
    await collect_hosts([access], tmp_path / "out")
    assert sorted(further_files(tmp_path / "out/db1")) == (list(APT_JOB) if is_copied else [])


JOB = "0 1 * * * postgres pgbackrest backup\n"


@pytest.mark.parametrize(
    ("files", "mode", "doubt"),
    [
        ({"etc/cron.d/job": f"MAILTO=ann\n{JOB}# no newline"}, 0o644, ""),
        ({"etc/cron.d/job": JOB.strip()}, 0o644, "line 1 does not end with a newline"),
        ({"etc/cron.d/job": f"{JOB}0 2 * * * root true"}, 0o644, "line 2 does not end with a newline"),
        ({"etc/cron.d/job": f"MAILTO=\n{JOB}"}, 0o644, "line 1 assigns nothing"),
        ({"etc/cron.d/job": f"\ufeff# Backups\n{JOB}"}, 0o644, "line 1 starts with a byte order mark"),
        ({"etc/cron.d/job": f"{JOB}0 2 * * * ann true\n"}, 0o644, "does not know the user of line 2"),
        ({"etc/cron.d/job": JOB.replace(" backup", " \\\n backup")}, 0o644, "ends with a backslash"),
        ({"etc/cron.d/job": JOB}, 0o664, "someone other than root can write"),
        ({"etc/cron.d/job.cron": JOB}, 0o644, "a file with a dot"),
        ({"var/spool/cron/crontabs/postgres": "@daily pgbackrest backup\n"}, 0o644, "mode is not 0600"),
        ({"etc/cron.daily/job": "#!/bin/sh\npgbackrest backup\n"}, 0o644, "not executable"),
        (
            {
                "etc/cron.daily/job": "#!/bin/sh\npgbackrest backup\n",
                "etc/crontab": "@daily root run-parts /etc/cron.daily\nx\n",
            },
            0o755,
            "/etc/crontab runs /etc/cron.daily, and Debian's cron ignores the whole file",
        ),
        (
            {"opt/job.sh": "#!/bin/sh\npgbackrest backup\n", "etc/cron.d/job": "@daily root /opt/job.sh\n"},
            0o644,
            "/opt/job.sh is not executable",
        ),
        ({"etc/cron.d/job": f"{JOB.strip()} >>/var/log/job.log\n", "var/log/job.log": "done\n"}, 0o644, ""),
        (
            {
                "etc/cron.d/job": JOB,
                "usr/local/bin/systemctl": SYSTEMCTL.format(ha="enabled active").replace(
                    "*)", "cron*) echo inactive; exit;; *)"
                ),
            },
            0o644,
            "cron is not running on db1",
        ),
    ],
)
async def test_a_collected_job_keeps_the_reason_why_cron_ignores_it(
    tmp_path: Path, files: dict[str, str], mode: int, doubt: str
) -> None:
    access = host(tmp_path, 1)
    write_files(tmp_path / "db1", files | {"etc/debian_version": "12\n", "etc/passwd": USERS})
    (tmp_path / "db1" / next(iter(files))).chmod(mode)
    await collect_hosts([access], tmp_path / "out")
    (job,) = backup_jobs(read_directory(str(tmp_path / "out")))
    assert doubt in job.doubt and bool(job.doubt) == bool(doubt), job.doubt


@pytest.mark.parametrize(("mode", "access"), [(0o755, "READ_ONLY"), (0o777, "WRITABLE"), (0o700, "HIDDEN")])
async def test_a_collected_job_keeps_its_rights(tmp_path: Path, mode: int, access: str) -> None:
    reached = host(tmp_path, 1)
    job = "@daily postgres mkdir -p /srv/logs && pgbackrest backup\n"
    users = "root:x:0:0::/root:/bin/sh\npostgres:x:999:999::/var/lib/postgresql:/bin/sh\n"
    write_files(tmp_path / "db1", {"etc/cron.d/job": job, "srv/logs/old": "", "etc/passwd": users})
    (tmp_path / "db1/srv/logs").chmod(mode)
    await collect_hosts([reached], tmp_path / "out")
    (collected,) = read_directory(str(tmp_path / "out")).hosts
    assert f"postgres {access} /srv/logs" in collected.text(USER_RIGHTS).splitlines()


@pytest.mark.parametrize("job", ["keeper ", "root sudo -n -u keeper ", "root su - keeper -c "])
async def test_a_job_proves_nothing_without_the_rights_of_its_user(tmp_path: Path, job: str) -> None:
    hosts, out = [host(tmp_path, 1), host(tmp_path, 2)], tmp_path / "out"
    common = {"etc/passwd": f"{USERS}keeper:x:7:7::/home/keeper:/bin/sh\n"}
    write_files(tmp_path / "db2", common)
    script = "#!/bin/sh\npg_basebackup -h db1 -D /srv/base/new\n"
    own = {"etc/cron.d/job": f"@daily {job}/opt/jobs/own/save.sh\n", "opt/jobs/own/save.sh": script}
    write_files(tmp_path / "db1", common | own)
    (tmp_path / "db1/opt/jobs").chmod(0o700)
    await collect_hosts(hosts, out)
    stack = read_directory(str(out))
    first, second = (own.text(USER_RIGHTS).splitlines() for own in stack.hosts)
    assert "keeper HIDDEN /opt/jobs" in first
    assert "keeper READ_ONLY /opt/venv" in second  # a job may log in there
    assert [own.doubt for own in backup_jobs(stack)] == [""]
    (out / f"db1{USER_RIGHTS}").write_text("postgres READ_ONLY /srv\n")
    (older,) = backup_jobs(read_directory(str(out)))
    assert "does not list what keeper may read and write" in older.doubt


async def test_a_job_whose_user_may_only_read_its_script_proves_nothing(tmp_path: Path) -> None:
    reached, script = host(tmp_path, 1), "#!/bin/sh\npgbackrest backup\n"
    files = {"etc/cron.d/job": "@daily postgres /opt/save\n", "opt/save": script, "etc/passwd": USERS}
    write_files(tmp_path / "db1", files)
    (tmp_path / "db1/opt/save").chmod(0o744)
    await collect_hosts([reached], tmp_path / "out")
    (job,) = backup_jobs(read_directory(str(tmp_path / "out")))
    assert job.doubt == "postgres may not execute /opt/save on db1"


async def test_a_host_that_enforces_selinux_says_that_no_lab_follows_it(tmp_path: Path) -> None:
    reached = [host(tmp_path, 1), host(tmp_path, 2)]
    write_files(tmp_path, {"db1/sys/fs/selinux/enforce": "1", "db2/sys/fs/selinux/enforce": "0"})
    await collect_hosts(reached, tmp_path / "out")
    line = unobserved(read_directory(str(tmp_path / "out")))
    assert "the rules that SELinux enforces, which no lab follows (db1)" in line


async def test_an_enabled_backup_timer_is_copied_with_its_service(tmp_path: Path) -> None:
    units = "etc/systemd/system"
    timer = "[Timer]\nOnCalendar=daily\nUnit=save@%i.service\n"
    copied = {
        f"{units}/save@.service": "[Service]\nExecStart=/usr/bin/pgbackrest --stanza=%i backup\n",
        f"{units}/save@.service.d/a.conf": "[Service]\nEnvironmentFile=-/etc/default/save-%i\n",
        f"{units}/nightly@shop.timer.d/a.conf": "[Timer]\nRandomizedDelaySec=1h\n",
        "etc/default/save-shop": "PGBACKREST_TYPE=full\n",
    }
    others = {
        f"{units}/nightly@.timer": timer,
        f"{units}/mail.timer": "[Timer]\nOnCalendar=daily\n",
        f"{units}/disabled.timer": "[Timer]\nOnCalendar=daily\nUnit=save@old.service\n",
    }
    access = host(tmp_path, 1)
    write_files(tmp_path / "db1", copied | others)
    wanted = tmp_path / "db1" / units / "timers.target.wants"
    wanted.mkdir()
    (wanted / "nightly@shop.timer").symlink_to("../nightly@.timer")
    (wanted / "mail.timer").symlink_to("../mail.timer")
    await collect_hosts([access], tmp_path / "out")
    assert further_files(tmp_path / "out/db1") == copied | {f"{units}/nightly@shop.timer": timer}


async def test_a_backup_job_loses_its_secrets_alike_on_each_host_and_is_not_decisive(tmp_path: Path) -> None:
    files = {
        "etc/cron.d/nightly": "PGPASSWORD=canary-1\n0 1 * * * postgres pgbackrest --stanza=shop backup\n",
        "etc/pgbackrest/pgbackrest.conf": "[global]\nrepo1-cipher-pass=canary-2\nrepo2-azure-key=canary-3\n",
        "etc/pgbackrest/conf.d/s3.conf": "[global]\nrepo1-s3-key=canary-4\nrepo1-s3-key-secret=canary-5\n",
    }
    accesses = [host(tmp_path, 1), host(tmp_path, 2)]
    for name in ("db1", "db2"):
        write_files(tmp_path / name, files | {"etc/pgbackrest/gcs.json": "{}", "etc/passwd": USERS})
    await collect_hosts(accesses, tmp_path / "out")
    copied = further_files(tmp_path / "out/db1")
    assert copied.keys() == files.keys()
    assert "canary" not in str(copied)
    assert copied == further_files(tmp_path / "out/db2")
    stack = read_directory(str(tmp_path / "out"))
    leave_out_side_services(stack)
    assert [own.decisive for own in stack.differences if "cron.d" in own.file] == [False, False]


async def test_the_recovery_scripts_that_another_hosts_pgpool_names_are_copied(tmp_path: Path) -> None:
    copied = {
        "srv/data/first_stage": "#!/bin/sh\n/opt/clone\n",
        "srv/data/pgpool_remote_start": "#!/bin/sh\n",
    }
    copied["opt/clone"] = "#!/bin/sh\ncat /srv/data/postgresql.conf\n"
    access = host(tmp_path, 1)
    write_files(tmp_path / "db1", copied)
    postgres = SimpleNamespace(fact=SimpleNamespace(program="postgres"), directory="/srv/data")
    server = CollectedHost(LiveHost(access, ObservedHost("db1"), "", True, [postgres]))
    proxy = CollectedHost(
        server.live, files={"/etc/pgpool2/pgpool.conf": "recovery_1st_stage_command = ''\n"}
    )
    assert not proxy.recovery_scripts()
    proxy.files["/etc/pgpool2/pgpool.conf"] += "recovery_1st_stage_command = 'first_stage'\n"
    await server.read_recovery_scripts(proxy.recovery_scripts())
    assert server.files == {f"/{name}": text for name, text in copied.items()}
    assert server.executables == server.files.keys()


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("echo refused >&2; exit 255", ": refused"),
        ("echo welcome", "did not finish"),
        ("yes", "more than 64 MiB"),
        (
            r"""read -r a; printf '\0%s fact name\0a/b\0%s end \0' "${a#*=}" "${a#*=}" """,
            "unusable host name",
        ),
    ],
)
async def test_a_failing_host_leaves_nothing_behind(script: str, message: str, tmp_path: Path) -> None:
    with pytest.raises(HostError, match=message):
        await collect_hosts([host(tmp_path, 1), MachineAccess(["sh", "-c", script])], tmp_path / "out")
    assert [path.name for path in tmp_path.iterdir()] == ["db1"]


async def test_an_existing_directory_and_a_repeated_host_are_refused(tmp_path: Path) -> None:
    access = host(tmp_path, 1)
    with pytest.raises(ConfigError, match="already exists"):
        await collect_hosts([access], tmp_path)
    with pytest.raises(ConfigError, match="both named db1"):
        await collect_hosts([access, access], tmp_path / "out")


async def test_hosts_with_the_same_short_name_are_told_apart_by_their_domains(tmp_path: Path) -> None:
    accesses = [host(tmp_path, 3, name="db1.east"), host(tmp_path, 4, name="db1.west"), host(tmp_path, 2)]
    (tmp_path / "db1.east/srv/variables").write_text("PEER=db1.west\n")
    (tmp_path / "db1.east/etc/hosts").write_text("192.0.2.3 db1.east\n192.0.2.4 db1.west\n")
    _, notes = await collect_hosts(accesses, tmp_path / "out")

    stack = read_directory(str(tmp_path / "out"))
    names = ["db1-east", "db1-west", "db2"]
    assert [own.name for own in stack.hosts] == [seen.name for seen in stack.observed.hosts] == names
    assert (stack.address_of("db1.east"), stack.address_of("db1.west")) == ("192.0.2.3", "192.0.2.4")
    assert any(note.startswith("db1.west is named db1-west") for note in notes)


class NamedAccess(MachineAccess):
    """Has a destination for SSH, but enters the root that its options name."""

    def command(self, argv):
        return [*self.ssh_options, *argv]


async def test_hosts_that_do_not_know_their_domains_take_those_that_the_user_wrote(tmp_path: Path) -> None:
    east, west = (host(tmp_path / str(number), number, name="db1").via for number in (3, 4))
    first = NamedAccess("ssh://ops@db1.east:2200", ssh_options=east)
    hosts, _ = await collect_hosts([first, NamedAccess("db1.west", ssh_options=west)], tmp_path / "out")
    assert [own.name for own in hosts] == ["db1-east", "db1-west"]
    with pytest.raises(ConfigError, match="are the same host"):
        await collect_hosts([first, NamedAccess("db1.west", ssh_options=east)], tmp_path / "again")


async def test_a_disabled_service_stays_disabled_and_unread_settings_are_a_difference(tmp_path: Path) -> None:
    access, out = host(tmp_path, 1), tmp_path / "out"
    (tmp_path / "db1/usr/local/bin/systemctl").write_text(SYSTEMCTL.format(ha="disabled active"))
    (tmp_path / "db1/srv/data/patroni.dynamic.json").unlink()
    await collect_hosts([access], out)
    assert (out / "db1/etc/outlast/started-by-hand").read_text() == "ha\n"
    assert "Patroni's live settings" in (out / "differences.jsonl").read_text()


async def test_an_enabled_service_that_is_stopped_is_recorded_as_stopped(tmp_path: Path) -> None:
    access, out = host(tmp_path, 1), tmp_path / "out"
    (tmp_path / "db1/usr/local/bin/systemctl").write_text(SYSTEMCTL.format(ha="enabled inactive"))
    await collect_hosts([access], out)
    assert (out / "db1/etc/outlast/stopped").read_text() == "ha\n"
    assert (out / "db1/srv/ha.yml").exists()


async def test_a_host_with_a_prefix_of_32_leaves_the_lab_room(tmp_path: Path) -> None:
    access, out = host(tmp_path, 1), tmp_path / "out"
    (tmp_path / "db1/usr/local/bin/ip").write_text("#!/bin/sh\necho '2: ens4 inet 192.0.2.1/32'\n")
    await collect_hosts([access], out)
    assert [str(one) for one in read_directory(str(out)).hosts[0].addresses] == ["192.0.2.1/24"]


def test_the_command_ends_with_how_to_assess_the_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(collect, "MachineAccess", lambda *_, **__: host(tmp_path, 1))
    result = CliRunner().invoke(collect.collect, ["db1", "--out", "my copy"], catch_exceptions=False)
    assert result.stdout.splitlines()[-1] == "test it with: outlast assess 'my copy'"


SUDO_LISTING = """#!/bin/sh
cat <<'END'
Matching Defaults entries for root on db1:
    env_reset, mail_badpass, secure_path=/usr/sbin\\:/usr/bin, use_pty{}

User root may run the following commands on db1:
    (ALL : ALL) ALL
    (root) /opt/login top-secret
END
"""


@pytest.mark.parametrize(
    ("sudo", "expected"),
    [
        (SUDO_LISTING.format(""), ""),
        (SUDO_LISTING.format(", requiretty"), "a Defaults line on db1 may stop"),
        ("#!/bin/sh\nexit 1\n", "does not show that sudo works"),
    ],
)
async def test_roots_sudo_is_judged_by_what_sudo_lists(tmp_path: Path, sudo: str, expected: str) -> None:
    reached, job = host(tmp_path, 1), "@daily root sudo -u postgres pgbackrest backup\n"
    write_files(tmp_path / "db1", {"etc/cron.d/job": job, "etc/passwd": USERS, "usr/local/bin/sudo": sudo})
    await collect_hosts([reached], tmp_path / "out")
    stack = read_directory(str(tmp_path / "out"))
    doubt = sudo_doubt(stack, stack.hosts[0], backup_jobs(stack)[0])
    assert expected in doubt and bool(doubt) == bool(expected), doubt
    assert "top-secret" not in (tmp_path / "out/facts.json").read_text()


async def test_su_needs_the_shell_that_a_collection_records(tmp_path: Path) -> None:
    reached, job = host(tmp_path, 1), "@daily root su - postgres -c 'pgbackrest backup'\n"
    users = (
        "root:x:0:0::/root:/bin/sh\npostgres:hash:5:5:Ann:/var/lib/postgresql:/bin/sh\nann:x:9:9::/:/bin/sh\n"
    )
    write_files(tmp_path / "db1", {"etc/cron.d/job": job, "etc/passwd": users})
    await collect_hosts([reached], tmp_path / "out")
    stack = read_directory(str(tmp_path / "out"))
    (copy,), (observed,), (backup,) = stack.hosts, stack.observed.hosts, backup_jobs(stack)
    assert observed.accounts == sorted(USERS.splitlines())
    assert stated_accounts(stack, copy)["postgres"].shell == "/bin/sh"
    assert gate_doubt(stack, copy, backup) == ""
    observed.accounts.clear()
    assert "Run 'outlast collect' again" in gate_doubt(stack, copy, backup)


async def test_a_repositorys_key_is_looked_for_but_not_copied(tmp_path: Path) -> None:
    reached = host(tmp_path, 1)
    options = {"storage-ca-file": "/srv/ca.crt", "host-key-file": "/srv/gone.key"}
    config = "[global]\n" + "".join(f"repo1-{name}={path}\n" for name, path in options.items())
    job = "@daily postgres pgbackrest backup\n"
    files = {"etc/cron.d/job": job, "etc/passwd": USERS, "etc/pgbackrest.conf": config, "srv/ca.crt": "a\n"}
    write_files(tmp_path / "db1", files)
    await collect_hosts([reached], tmp_path / "out")
    stack = read_directory(str(tmp_path / "out"))
    (copy,) = stack.hosts
    assert "/srv/ca.crt" not in copy.files
    assert [name for name in options if file_remedy(stack, copy, name, options)] == ["host-key-file"]

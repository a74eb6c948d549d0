"""Debian's cron judges which backup jobs run, and with which command, user, environment and input."""

import os
import pwd
import random
import subprocess
from pathlib import Path

import pytest
from skips import needs, unless

from outlast._internal.deployment.formats.crontab import is_ignored_script
from outlast._internal.deployment.hosts import HostFile, Stack, StackHost
from outlast._internal.places.as_written.production.backup_jobs import backup_jobs

FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"), None)
COUNT = 200
PROBE = """#!/bin/sh
exec > "/mnt/out/$1"
printf 'argument %s\\n' "$@"
echo "user $(/usr/bin/id -un) in $(pwd)"
/usr/bin/tr '\\0' '\\n' < /proc/$$/environ | /bin/grep -Ev '^(_|SHLVL|OLDPWD)=' | LC_ALL=C /usr/bin/sort
echo input; /bin/cat
"""
# The daemon starts just before one o'clock on Sunday, 1 March. Its last child has ended once all jobs have.
JUDGE = """set -e
mount --bind "$0" /mnt; mount -t tmpfs none /run; mount -t tmpfs none /var/log
for path in /etc/cron.d /etc/crontab /etc/environment /var/spool/cron; do mount --bind "/mnt$path" "$path"; done
[ ! -e /etc/default/locale ] || mount --bind /dev/null /etc/default/locale
mount --bind /mnt/real /mnt/out
LD_PRELOAD=$1 FAKETIME='@2026-03-01 00:59:55' TZ=UTC /usr/sbin/cron -f &
until [ -e /mnt/out/began ]; do sleep 0.1; done
idle=0
while [ $idle -lt 10 ]; do sleep 0.1; if pgrep -P $! >/dev/null; then idle=0; else idle=$((idle + 1)); fi; done
kill $!
mount --bind /mnt/ours /mnt/out
sh /mnt/imitation
"""
DUE = ["0 1 * * *", "0 1 * * 0", "00 01 * * 7", "0 1 * * sun", "0\t1\t*\t*\tSUN", "*/15 * * * *", "@hourly"]
DUE += [
    "0 1,13 * * *",
    "0 1 1 * *",
    "0 1 1-7 * 3",
    "0 1-23/2 * jan-jun *",
    "0 1 * * 5-7",
    "0 1 * * 0#1",
    "@reboot",
]
NEVER_DUE = ["0 1 30 2 *", "0 1 * * sat-sun", "0 22-2 * * *", "0 1 31 4,6 *"]
BAD_SCHEDULES = ["@nightly", "@Daily", "0 24 * * *", "60 1 * * *", "0 1 * *", "0 0 1 * * *", "0 1 * * sunday"]
BAD_SCHEDULES += [
    "0 1 ? * *",
    "0/15 * * * *",
    "0 1 0 * *",
    "0 1 * * 8",
    "0 1, 13 * * *",
    "*/0 * * * *",
    "0 1 L * *",
]
ENDINGS = [
    "",
    " >/dev/null 2>&1",
    " # nightly",
    " --note=$(/bin/date +\\%Y)",
    " --note=$(/bin/date +%Y)",
    " &>/dev/null",
]
ENDINGS += [
    ' "$STANZA" ~',
    " $NOTE",
    " %yes%no\\%",
    " '\\\\.' a\\b",
    " {a,b} ${BASH_VERSION:+bash}",
    " >>/var/log/b.log",
]
BEGINNINGS = [
    "",
    "",
    "",
    "",
    "cd /tmp && ",
    "PGPORT=5433 ",
    "/usr/bin/nice ",
    "source /dev/null && ",
    "[[ a ]] && ",
]
GOOD_LINES = [
    "",
    "# Backups",
    "  # m h dom mon dow",
    'MAILTO=""',
    "SHELL=/bin/bash",
    "STANZA=shop",
    "STANZA = 'a b '",
]
GOOD_LINES += [
    "PATH=/usr/local/bin:/usr/bin:/bin",
    "PATH=$PATH:/opt/bin",
    "NOTE=a # note",
    "HOME=/tmp",
    "LOGNAME=ann",
]
GOOD_LINES += [
    'NOTE="$HOME/x"',
    "PGHOST=/run/postgresql",
    "#Ansible: full",
    "CRON_TZ=UTC",
    "5 4 * * 1-5 {user}true",
]
BAD_LINES = [
    "MAILTO=",
    "export PGPORT=5432",
    'NOTE="a" # note',
    "NOTE='a",
    "Backups",
    "; note",
    "5 4 * * {user}true",
]
BAD_LINES += [
    "  --type=full",
    "5 25 * * * {user}true",
    "source /etc/profile",
    "5 4 * * * {user}true " + "x" * 1000,
]
USERS = ["postgres"] * 8 + ["root"] * 4 + ["backup", "nobody"]
OWNERS = ["root", "postgres", "nobody", "daemon", "backup", "www-data", "bin", "mail"]


def generated(number):
    """Return the path and the content of a crontab with one backup job. About half have a mistake."""
    rng = random.Random(number)
    has_owner = number < len(OWNERS)
    path = f"/var/spool/cron/crontabs/{OWNERS[number]}" if has_owner else f"/etc/cron.d/pg_backup-{number}"
    user = "" if has_owner else rng.choice(USERS) + rng.choice([" ", "\t", "  "])
    schedule = rng.choice(DUE)
    others = rng.sample(GOOD_LINES, rng.randrange(5))
    mistake = rng.choice(
        ["line", "line", "schedule", "schedule", "user", "name", "end", "encoding", *[""] * 10]
    )
    if mistake == "line":
        others.append(rng.choice(BAD_LINES))
    elif mistake == "schedule":
        schedule = rng.choice(BAD_SCHEDULES + NEVER_DUE)
    elif mistake == "user":
        user = rng.choice(["", "postgress ", "barman ", "games "])
    elif mistake == "name" and not has_owner:
        path += rng.choice([".cron", ".sh", "~", ".dpkg-old", " copy"])
    command = f"{rng.choice(BEGINNINGS)}/mnt/pgbackrest {number} --stanza=shop backup{rng.choice(ENDINGS)}"
    lines = [line.replace("{user}", "" if has_owner else "root ") for line in others]
    lines.insert(max(rng.randint(0, len(lines)), rng.randint(0, len(lines))), f"{schedule} {user}{command}")
    text = "".join(f"{line}\n" for line in lines)
    if mistake == "end":
        text = text.removesuffix("\n")
    elif mistake == "encoding":
        text = rng.choice([text.replace("\n", "\r\n"), f"\ufeff{text}"])
    return path, text.encode()


def put(root, path, content, mode=0o644):
    file = root / path.lstrip("/")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)
    file.chmod(mode)


def records(directory):
    return {int(file.name): file.read_bytes() for file in directory.glob("[0-9]*")}


@needs("cron", "pgrep", "setpriv", "psql")
@unless(None if FAKETIME and os.geteuid() == 0 else "libfaketime, and root")
def test_a_job_runs_as_in_debians_cron_or_proves_nothing(tmp_path):
    environment = b'PATH="/opt/bin:/usr/bin"\nPGBACKREST_TYPE="full"\n'
    imitation, doubts = [], {}
    for number in range(COUNT):
        path, content = generated(number)
        put(tmp_path, path, content, 0o600)
        files = {path: HostFile(content, path), "/etc/environment": HostFile(environment)}
        jobs = backup_jobs(Stack("prod", [StackHost("db1", [], files=files)]))
        assert len(jobs) == 1, content
        if jobs[0].doubt:
            doubts[number] = jobs[0].doubt
            continue
        put(tmp_path, f"/scripts/{number}", jobs[0].script.encode())
        user = pwd.getpwnam(jobs[0].user)
        become = f"setpriv --reuid={user.pw_uid} --regid={user.pw_gid} --clear-groups"
        imitation.append(f"HOME={user.pw_dir} PGHOST=lab {become} bash -e /mnt/scripts/{number} || true\n")
    put(tmp_path, "/imitation", "".join(imitation).encode())
    put(tmp_path, "/pgbackrest", PROBE.encode(), 0o755)
    put(tmp_path, "/etc/environment", environment)
    put(tmp_path, "/etc/crontab", b"0 1 * * * root touch /mnt/out/began\n")
    for name in ("out", "real", "ours"):
        (tmp_path / name).mkdir()
        (tmp_path / name).chmod(0o777)
    tmp_path.chmod(0o755)
    isolated = ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"]
    subprocess.run([*isolated, "sh", "-c", JUDGE, tmp_path, FAKETIME], check=True, timeout=120)

    real, ours = records(tmp_path / "real"), records(tmp_path / "ours")
    rejected, declined = COUNT - len(real), real.keys() & doubts.keys()
    print(f"cron ran {len(real)}, of which Outlast declined {len(declined)}; it did not run {rejected}")
    print(
        f"Outlast names the reason for {len(doubts) - len(declined)} of those, and the others fail in a lab too"
    )
    for number in set(range(COUNT)) - doubts.keys():
        assert ours.get(number) == real.get(number), generated(number)
    assert len(doubts) - len(declined) >= COUNT / 3
    assert len([number for number in declined if "after each boot" not in doubts[number]]) <= len(real) / 10
    assert not [number for number in declined if "ignores the whole file, because" in doubts[number]]


@needs("run-parts")
@pytest.mark.parametrize(
    "name", ["backup", "pg_backup-2", "Backup", "backup.sh", "backup~", "back up", "bäckup"]
)
def test_run_parts_skips_the_same_names(tmp_path, name):
    put(tmp_path, name, b"#!/bin/sh\n", 0o755)
    listed = subprocess.check_output(["run-parts", "--test", tmp_path], env={"PATH": os.defpath})
    assert is_ignored_script(name, is_debian=True) == (not listed)

"""A job counts only if its host's scheduler would run it, and a lab is no more punctual than systemd."""

import json
import math

import pytest

from outlast._internal.deployment.formats.unit_sandbox import hides_watchdog
from outlast._internal.deployment.formats.units import command, command_line, load_unit
from outlast._internal.deployment.formats.user_rights import USER_RIGHTS
from outlast._internal.deployment.hosts import HostFile, Stack, StackHost
from outlast._internal.deployment.stack.directory import read_file
from outlast._internal.deployment.timers import timers_of
from outlast._internal.places.as_written.differences.side_services import leave_out_side_services
from outlast._internal.places.as_written.guest.timers import TIMERS
from outlast._internal.places.as_written.production.backup_jobs import backup_jobs
from outlast._internal.places.as_written.production.directories import directories_to_create, needs_root

JOB = "0 1 * * * postgres pgbackrest backup\n"
SCRIPT = "#!/bin/sh\npgbackrest backup\n"
CRONTAB = "/etc/cron.d/job"
TIMER, SERVICE = "/etc/systemd/system/job.timer", "/etc/systemd/system/job.service"
PRESET = "/etc/systemd/system-preset/50-stack.preset"
INSTALL = "[Install]\nWantedBy=timers.target\n"
BACKUP = "[Service]\nType=oneshot\nExecStart=/usr/bin/pgbackrest backup\n"
TIMED = {TIMER: f"[Timer]\nOnCalendar=daily\n{INSTALL}", SERVICE: BACKUP, PRESET: "enable job.timer\n"}
RED_HAT = {"/etc/sysconfig/pgsql": "PGDATA=/var/lib/pgsql/15/data\n"}


def stack_with(files):
    own = {path: HostFile(text.encode(), path, text.startswith("#!")) for path, text in files.items()}
    return Stack("prod", [StackHost("db1", [], files=own)])


@pytest.mark.parametrize(
    "files",
    [
        {CRONTAB: f'MAILTO=""\n{JOB}# the end'},
        {CRONTAB: "@daily ann pgbackrest backup\n", "/etc/passwd": "ann:x:5:5::/:/bin/sh\n"},
        {CRONTAB: "@daily pgbackrest pgbackrest backup\n", "/etc/pgbackrest.conf": "[shop]\npg1-host=db2\n"},
        {CRONTAB: "PATH=/usr/local/bin:/bin\n@daily postgres nightly\n", "/usr/local/bin/nightly": SCRIPT},
        {"/var/spool/cron/crontabs/postgres": "@daily /opt/nightly\n", "/opt/nightly": SCRIPT},
        {"/etc/cron.daily/job": SCRIPT},
        {CRONTAB: "TOOL=/usr/bin/pgbackrest\nTASK=backup\n@daily postgres $TOOL ${TASK}\n"},
        {**RED_HAT, "/etc/cron.d/job.cron": f"MAILTO=\nexport A=b\n0 1 * * * ann true\n{JOB}x"},
        {**RED_HAT, "/etc/cron.daily/job.sh": SCRIPT},
        TIMED,
        TIMED | {TIMER: f"[Timer]\nOnBootSec=15min\nOnUnitActiveSec=1d\n{INSTALL}"},
        TIMED | {SERVICE: f"{BACKUP}User=ann\n", "/etc/passwd": "ann:x:5:5::/:/bin/sh\n"},
        {
            TIMER: "[Timer]\nOnCalendar=daily\n",
            SERVICE: BACKUP,
            "/etc/systemd/system/timers.target.wants/job.timer": "",
        },
        {
            "/etc/systemd/system/job@.timer": TIMED[TIMER],
            "/etc/systemd/system/job@.service": BACKUP,
            PRESET: "enable job@.timer shop\n",
        },
    ],
)
def test_a_job_that_its_scheduler_runs_is_not_doubted(files):
    assert [job.doubt for job in backup_jobs(stack_with(files))] == [""]


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({CRONTAB: JOB.strip()}, "line 1 does not end with a newline"),
        ({CRONTAB: f"{JOB}\r\n"}, "line 2 ends with a carriage return"),
        ({CRONTAB: f"\ufeff{JOB}"}, "line 1 starts with a byte order mark"),
        ({CRONTAB: f"{JOB}@nightly root true\n"}, "line 2 starts with an unknown word"),
        ({CRONTAB: f"MAILTO=\n{JOB}"}, "line 1 assigns nothing"),
        ({CRONTAB: f"export A=b\n{JOB}"}, "line 1 starts with export"),
        ({CRONTAB: f"{JOB}0 2 * * * ann true\n"}, "the user of line 2"),
        ({CRONTAB: "0 1 * * * /usr/bin/pgbackrest backup\n"}, "line 1 does not name a user"),
        ({CRONTAB: "0 1 30 2 * postgres pgbackrest backup\n"}, "matches no time"),
        ({CRONTAB: JOB, PRESET: "disable cron.service\n"}, "cron.service is turned off"),
        ({CRONTAB: "@daily postgres nightly\n", "/usr/local/bin/nightly": SCRIPT}, "may lack /usr/local/bin"),
        ({CRONTAB: "@daily postgres pg_ctl status && pgbackrest backup\n"}, "it calls pg_ctl"),
        (
            {CRONTAB: "PATH=$PATH:/usr/local/bin\n@daily postgres pg_basebackup -D b\n"},
            "nothing expands $PATH",
        ),
        ({CRONTAB: "@daily postgres [ $(date +\\%u) = 7 ] && pgbackrest backup\n"}, "only on some days"),
        ({CRONTAB: "@daily postgres sleep 30m; pgbackrest backup\n"}, "it sleeps for longer"),
        ({CRONTAB: "@daily postgres pgbackrest \\\n  --type=full backup\n"}, "line 1 ends with a backslash"),
        (
            TIMED | {TIMER: f"[Timer]\nOnCalendar=daily\nUnit=jbo.service\n{INSTALL}"},
            "a unit that your files lack",
        ),
        ({"/etc/cron.d/job.cron": JOB}, "a file with a dot"),
        ({"/var/spool/cron/postgres": "@daily pgbackrest backup\n"}, "only from /var/spool/cron/crontabs"),
        (
            {"/var/spool/cron/crontabs/postgres": "@daily postgres pgbackrest backup\n"},
            "no field for the user",
        ),
        ({"/etc/cron.daily/job.sh": SCRIPT}, "run-parts skips a file with such a name"),
        ({"/etc/cron.daily/job": SCRIPT, "/etc/crontab": "SHELL=/bin/sh\n"}, "no line of /etc/crontab"),
        ({**RED_HAT, CRONTAB: JOB.strip()}, "cron ignores it, because line 1"),
        ({**RED_HAT, "/etc/cron.d/job.rpmsave": JOB}, "a spare copy"),
        (TIMED | {PRESET: ""}, "nothing enables job.timer"),
        (TIMED | {PRESET: "disable job.*\nenable job.timer\n"}, "nothing enables job.timer"),
        (TIMED | {TIMER: "[Timer]\nOnCalendar=daily\n"}, "WantedBy=timers.target"),
        (TIMED | {TIMER: f"[Timer]\nOnCalendar=0 1 * * *\n{INSTALL}"}, f"no valid time at {TIMER}:2"),
        (TIMED | {f"{TIMER}.d/a.conf": "[Timer]\nOnCalendar=\n"}, "no valid time"),
        (TIMED | {TIMER: f"[Timer]\nOnUnitActiveSec=1d\n{INSTALL}"}, "nothing starts the first"),
        (TIMED | {TIMER: f"[Timer]\nOnBootSec=15min\n{INSTALL}"}, "only once after each boot"),
        ({CRONTAB: "@reboot postgres pgbackrest backup\n"}, "only once after each boot"),
        (TIMED | {SERVICE: f"{BACKUP}User=postgress\n"}, "the user postgress exists"),
        (TIMED | {SERVICE: f"{BACKUP}RemainAfterExit=yes\n"}, "starts it only once"),
        (TIMED | {SERVICE: f"{BACKUP}ExecStartPre=/bin/date +%F\n"}, f"%F at {SERVICE}:4"),
        (TIMED | {SERVICE: f"{BACKUP}EnvironmentFile=/etc/job\n"}, "without /etc/job"),
        (TIMED | {SERVICE: f"[Unit]\nRequires=nfs.service\n{BACKUP}"}, "requires nfs.service"),
    ],
)
def test_a_job_that_its_scheduler_may_not_run_has_the_reason(files, reason):
    (job,) = backup_jobs(stack_with(files))
    assert reason in job.doubt


@pytest.mark.parametrize(
    ("lines", "period_s"),
    [
        ("OnCalendar=*:*:0/30", 60),
        ("OnCalendar=*:*:0/30\nAccuracySec=1s", 30),
        ("OnCalendar=minutely", 60),
        ("OnCalendar=*:*:0,10\nAccuracySec=1s\nRandomizedDelaySec=5", 55),
        ("OnUnitActiveSec=5", 65),
        ("OnUnitInactiveSec=5\nAccuracySec=100ms\nRandomizedDelaySec=2", 7.1),
        ("OnCalendar=Mon..Fri *:*:0/5", math.inf),
        ("OnCalendar=daily", math.inf),
    ],
)
def test_a_timer_waits_for_as_long_as_systemd_may(lines, period_s):
    (timer,) = timers_of(stack_with(TIMED | {TIMER: f"[Timer]\n{lines}\n"}).hosts[0])
    assert timer.schedule.period_s == pytest.approx(period_s)


@pytest.mark.parametrize(
    ("lines", "preset", "is_run"),
    [
        ("OnCalendar=*:*:0/30", "enable job.timer", True),
        ("OnBootSec=15min\nOnUnitActiveSec=10", "enable job.timer", True),
        ("OnCalendar=*:*:0/30", "", False),
        ("OnCalendar=hourly", "enable job.timer", False),
        ("OnCalendar=minutely\nRandomizedDelaySec=1h", "enable job.timer", False),
    ],
)
def test_a_timer_either_runs_or_is_a_decisive_difference(lines, preset, is_run):
    guard = "[Service]\nExecStart=/usr/bin/systemctl stop patroni\n"
    stack = stack_with({TIMER: f"[Timer]\n{lines}\n{INSTALL}", SERVICE: guard, PRESET: preset})
    leave_out_side_services(stack)
    plans = json.loads(stack.hosts[0].text(TIMERS) or "[]")
    assert any(plan["is_enabled"] for plan in plans) == is_run
    assert [difference.file for difference in stack.differences if difference.decisive] == [TIMER] * (
        not is_run
    )


def test_a_command_expands_only_what_systemd_would():
    line = "/bin/echo $A ${A} $$A x$A ${B:-b}"
    assert command(line, {"A": "1 2"}) == ("", ["/bin/echo", "1", "2", "1 2", "$A", "x$A", "${B:-b}"])
    assert command("-:/bin/echo $A", {"A": "1"}) == ("-:", ["/bin/echo", "$A"])


def test_a_written_command_is_read_back():
    argv = ["/bin/echo", "it's", "%H $A ${A}", "a\\nb", ""]
    unit = load_unit("job", [SERVICE], lambda _path: f"[Service]\nExecStart={command_line(argv)}\n", "db1")
    assert command(unit.get("ExecStart"), {})[1] == argv


@pytest.mark.parametrize(
    ("lines", "is_hidden"),
    [
        ("PrivateDevices=yes\nDeviceAllow=/dev/watchdog rw", True),
        ("DevicePolicy=closed", True),
        ("DeviceAllow=/dev/null rw", True),
        ("DeviceAllow=/dev/watchdog r", True),
        ("DevicePolicy=closed\nDeviceAllow=/dev/watchdog rw", False),
        ("PrivateDevices=no", False),
    ],
)
def test_the_directives_about_devices_hide_the_watchdog(lines, is_hidden):
    unit = load_unit("job", [SERVICE], lambda _path: f"[Service]\n{lines}\n", "db1")
    assert hides_watchdog(unit) == is_hidden


@pytest.mark.parametrize(
    ("files", "mode", "is_doubted"),
    [
        ({CRONTAB: "@daily postgres /opt/nightly\n"}, 0o755, False),
        ({CRONTAB: "@daily postgres /opt/nightly\n"}, 0o644, True),
        ({CRONTAB: "@daily postgres nice /opt/nightly >/dev/null\n"}, 0o644, True),
        ({CRONTAB: "@daily postgres /bin/sh /opt/nightly\n"}, 0o644, False),
        (TIMED | {SERVICE: "[Service]\nType=oneshot\nExecStart=/opt/nightly\n"}, 0o644, True),
    ],
)
def test_a_job_may_run_a_script_directly_only_if_that_is_executable(tmp_path, files, mode, is_doubted):
    script = tmp_path / "nightly"
    script.write_text(SCRIPT)
    script.chmod(mode)
    stack = stack_with(files)
    stack.hosts[0].files["/opt/nightly"] = read_file(stack, script, tmp_path)
    (job,) = backup_jobs(stack)
    assert ("/opt/nightly is not executable" in job.doubt) == is_doubted


@pytest.mark.parametrize(
    ("path", "files", "is_closed"),
    [
        ("/var/run/pgbackrest", {}, True),
        (
            "/var/run/pgbackrest",
            {"/etc/tmpfiles.d/a.conf": "d /run/pgbackrest 0750 postgres postgres\n"},
            False,
        ),
        ("/var/log/wal/today", {}, True),
        ("/var/log/wal/today", {"/var/log/wal/.keep": ""}, False),
        (
            "/var/log/wal/today",
            {"/var/log/wal/.keep": "", USER_RIGHTS: "postgres READ_ONLY /var/log/wal"},
            True,
        ),
        ("/srv/spool", {USER_RIGHTS: "postgres WRITABLE /srv"}, False),
        ("/var/spool/pgbackrest", {}, False),
        ("/tmp/pgbackrest", {}, False),
    ],
)
def test_only_root_can_create_a_path_directly_in_a_system_directory(path, files, is_closed):
    stack = stack_with(files)
    assert needs_root(stack, stack.hosts[0], "postgres", path) == is_closed


def test_the_lab_creates_no_directory_for_a_backups_unit():
    lines = "StandardOutput=append:/var/log/job/out\nExecStart=/usr/bin/pgbackrest backup"
    stack = stack_with(TIMED | {SERVICE: f"[Service]\nType=oneshot\nUser=postgres\n{lines}\n"})
    assert "/var/log/job" not in directories_to_create(stack, stack.hosts[0])

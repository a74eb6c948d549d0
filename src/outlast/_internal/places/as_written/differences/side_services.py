"""Keeps a lab from running services and scheduled jobs that take no part in a failover, such as chrony and backups."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.lab_differences import SKIPPED_JOB, FailurePath, LabDifference
from outlast._internal.deployment.collect.backup_jobs import takes_backup
from outlast._internal.deployment.commands import code_of, parsed_invocations
from outlast._internal.deployment.formats.units import STOPPED, UNIT_DIRECTORIES, enabled_units
from outlast._internal.deployment.hosts import LEFT_OUT_COMMAND, HostFile, Stack, StackHost
from outlast._internal.deployment.services import (
    configured_services,
    list_units,
    services_at_boot,
    with_units,
)
from outlast._internal.deployment.stack.used_files import files_named, with_called_scripts
from outlast._internal.deployment.timers import HostTimer, timers_of
from outlast._internal.places.as_written.differences.lab_timers import idle_reason, is_frequent, plan_timers
from outlast._internal.places.as_written.production.archive_cleanups import archive_cleanups
from outlast._internal.places.as_written.production.backup_jobs import backup_jobs
from outlast._internal.places.as_written.software.programs import locate

_SIDE_NAME: Final = re.compile(
    r"(chronyd?|chrony-wait|ntp(d|sec|date)?|openntpd|systemd-\w+|r?syslog(-ng)?|crond?|atd|auditd|dbus|irqbalance|tuned"
    r"|logrotate|sysstat|fstrim|smartd|snmpd|postfix|exim4|unattended-upgrades|apt-daily.*|man-db|cloud-(init|config|final).*"
    r"|qemu-guest-agent|open-vm-tools|vmtoolsd|amazon-ssm-agent|disable-(thp|transparent-huge-?pages)"
    r"|prometheus.*|.*[_-]exporter|netdata|telegraf|collectd|zabbix.*|nagios.*|nrpe|icinga2|munin-node|datadog-agent.*"
    r"|pmm-agent|grafana.*|alloy|promtail|vector|fluent-?(d|bit)|td-agent|(file|metric)beat|pgwatch.*|pgbadger"
    r"|alertmanager|loki|otelcol.*|pgadmin4?|apache2|httpd|sendmail|haveged|rngd|kdump|acpid|polkit|walinuxagent|waagent"
    r"|NetworkManager(-wait-online)?|networking|atop|check[_-]mk.*|cadvisor|(disable|tune)[_-]thp"
    r"|.*backup.*|pg_dump.*|pgbackrest[_-](full|diff|incr|expire|check).*)(@.*)?"
)
_ROUTINE_WORK: Final = re.compile(
    r"\b(backup|pg_dump(all)?|vacuumdb|reindexdb|logrotate|pgbadger|pg_repack)\b"
)
_CHANGES_CLUSTER: Final = re.compile(
    r"\b(systemctl|service)\b.*\b(start|stop|restart|reload|kill)\b"
    r"|\bpatronictl\b.*\b(switchover|failover|restart|reinit|reload|pause|resume|edit-config|remove)\b"
    r"|\bpg_autoctl +(perform|enable|disable|set|drop|stop|reload|config +set)\b"
    r"|\brepmgr\b.*\b(promote|follow|switchover|rejoin|pause)\b|\bip +a\w* +(add|del)"
    r"|\b(pg_ctl(cluster)?|pg_promote|pg_wal_replay_pause|pg_drop_replication_slot|pcp_\w+|etcdctl +(put|del|rm|member)"
    r"|p?kill(all)?|reboot|iptables|nft)\b|(?i:alter system)"
)
_CHANGES_FILES: Final = re.compile(
    r"(?:\b(?:cp|mv|rm|ln|rsync|scp|sed|tee|install|chmod|chown|find|git|ansible[\w-]*)\b[^;&|\n]*?[ :]|> *)[\"']?"
    r"(?!/var/log/)/\S*(?:postgres|pgsql|patroni|repmgr|pgpool|pgbouncer|haproxy|keepalived|etcd|consul|pg_wal)"
    r"(?!\S*log\b)"
)
"""Matches a command that may write to a file of one of the cluster's programs, other than a log."""
_CLUSTER_CLIENT: Final = re.compile(
    r"\b(psql|psycopg\w*|patronictl|repmgr|pg_autoctl|etcdctl|consul|curl|wget|ssh|requests|urllib\w*|socat)\b"
)
_ONLY_ASKS: Final = re.compile(r"\bkill +-0\b|\bpg_ctl(cluster)?\b[^;&|\n]*\bstatus\b")
_SIGNALS_ITSELF: Final = re.compile(
    r"(?m)^(Exec(?:Stop|StopPost|Reload)\s*=)"
    r"(?!.*\b(?:patroni|postgres(?:ql)?|postmaster|repmgrd|pgpool2?|pgbouncer|haproxy|keepalived|vip-manager"
    r"|pg_autoctl|etcd|consul|zookeeper)\b)(.*?)\bp?kill(?:all)?\b"
)
"""Matches the ``kill`` with which a unit stops or reloads its own process. Such a line names no cluster program."""
_JOB: Final = re.compile(r".*/systemd/.*\.(socket|path|mount)|/etc/cron.*|/var/spool/cron.*")
ROUTING_PROGRAMS: Final = ("haproxy", "pgbouncer", "keepalived", "vip-manager", "pgpool")
"""The programs between the clients and the servers."""
_ONLY_FOR_BACKUP: Final = "the lab runs a backup job only when it needs a backup"
_NO_PART_IN_FAILOVER: Final = "the lab does not run it, because a failover does not depend on it"
_FREQUENT_CRON_LINE: Final = re.compile(r"\s*(@reboot|(\*|\S*[/,-]\S*)\s+\*\s)")
_PATH_COMMANDS: Final[Mapping[FailurePath, str]] = {
    "routing": rf"\b({'|'.join(ROUTING_PROGRAMS)})|\bpcp_\w+|\bip +a\w* +(add|del)",
    "failover": r"(\b|_)(promote|failover|(re)?start)\b",
    "fencing": r"\b(stop|p?kill(all)?|reboot|poweroff|shutdown|iptables|nft|\w*read_only|synchronous_standby_names)\b",
    "rejoin": r"\b((re)?start|reinit|rejoin|follow|clone|pg_rewind|pg_basebackup)\b",
}
"""Matches the commands with which a job takes part in each path."""
_IDLE_UNIT: Final = b"[Service]\nType=oneshot\nRemainAfterExit=on\n"
"""The no-op unit that replaces a skipped service. Other units and scripts can still start it and wait for it."""


def leave_out_side_services(stack: Stack) -> None:
    """Replace services that do not affect a failover with no-op units, and record the jobs that the lab skips."""
    cleanups = archive_cleanups(stack) if backup_jobs(stack) else []
    cleaning = {re.sub(r":\d+$", "", cleanup.job.place) for cleanup in cleanups}
    for host, complete in zip(stack.hosts, with_units(stack).hosts, strict=True):
        services = services_at_boot(complete)
        names = {*enabled_units(host.files, host.text), *(service.unit.name for service in services)}
        names -= {service.unit.name for service in services if service.program}
        timers = timers_of(complete)
        backups = names & {timer.service.name for timer in timers if timer.service and _takes_backup(timer)}
        list_units(host, STOPPED, *sorted(backups))  # their units must stay, for the step that tests them
        for name in sorted(names - backups):
            if is_side_service(host, name):
                left_out = stack.differ(host.name, f"{name}.service", _NO_PART_IN_FAILOVER, decisive=False)
                _replace_unit(host, name, left_out)
        if "confd" in names and _only_lists_servers(host):
            lab = "the lab lacks it, so HAProxy keeps its list of servers and relies on its health checks"
            left_out = stack.differ(host.name, "confd rewrites haproxy.cfg", lab, decisive=False)
            _replace_unit(host, "confd", left_out)
        for path in filter(_JOB.fullmatch, host.files):
            if not code_of(host.text(path)).strip():
                continue  # all its jobs are disabled or removed
            files = [path, *_unit_files(host, _job_name(path))]
            lab = "the lab starts only services and timers"
            if takes_backup(_code_of_job(host, files)) or host.source(path).file in cleaning:
                lab = _ONLY_FOR_BACKUP
            matters = not _is_routine(host, files, cleaning) and _may_reach_cluster(host, files)
            stack.differ(host.source(path).file, SKIPPED_JOB, lab, decisive=matters)
        plan_timers(host, [timer for timer in timers if _note_timer(stack, timer, cleaning)])


def is_side_service(host: StackHost, name: str) -> bool:
    """Return whether a service is known to take no part in a failover."""
    return bool(_SIDE_NAME.fullmatch(name)) and not _CHANGES_CLUSTER.search(
        _text_of(host, _unit_files(host, name))
    )


def side_unit_files(host: StackHost) -> set[str]:
    """Return the units and drop-ins of the services that are known to take no part in a failover."""
    names = {
        posixpath.basename(path).removesuffix(".service")
        for path in host.matching("*/systemd/system/*.service")
    }
    names -= {service.unit.name for service in configured_services(host) if service.program}
    return {path for name in names if is_side_service(host, name) for path in _unit_files(host, name)}


def _takes_backup(timer: HostTimer) -> bool:
    return takes_backup(_code_of_job(timer.host, _timer_files(timer)))


def _timer_files(timer: HostTimer) -> list[str]:
    return [timer.path, *(timer.service.paths if timer.service else ())]


def _note_timer(stack: Stack, timer: HostTimer, cleaning: set[str]) -> bool:
    """Record what the lab does with a timer. Return whether the lab can run it."""
    file = timer.host.source(timer.path).file
    if _is_routine(timer.host, _timer_files(timer), cleaning):
        lab = _ONLY_FOR_BACKUP if _takes_backup(timer) or file in cleaning else _NO_PART_IN_FAILOVER
        stack.differ(file, SKIPPED_JOB, lab, decisive=False)
        return False
    if reason := idle_reason(timer) or timer.enabling_obstacle():
        matters = not timer.service or _may_reach_cluster(timer.host, _timer_files(timer))
        stack.differ(file, SKIPPED_JOB, f"the lab does not, because {reason}", decisive=matters)
    else:
        stack.differ(file, SKIPPED_JOB, "the lab runs the timer as late as systemd may", decisive=False)
    return not idle_reason(timer)


def _only_lists_servers(host: StackHost) -> bool:
    """Return whether confd can be left out.

    Two conditions must hold. The lab does not have confd. The only job of confd is to list Patroni's members as HAProxy
    servers with health checks.
    """
    resources = "\n".join(map(host.text, host.matching("/etc/confd/conf.d/*.toml")))
    targets = set(re.findall(r"""(?m)^\s*dest\s*=\s*["'](.+?)["']""", resources))
    templates = code_of("\n".join(map(host.text, host.matching("/etc/confd/templates/*"))))
    generated = [line for line in templates.splitlines() if "{{" in line and line.strip() != "{{end}}"]
    return (
        not locate("confd")
        and not host.matching("*bin/confd")
        and len(targets) == 1
        and all(path.endswith("/haproxy.cfg") and path in host.files for path in targets)
        and bool(generated)
        and all(re.search(r'range gets "/members/\*".* server .* check\b', line) for line in generated)
    )


def _unit_files(host: StackHost, name: str) -> list[str]:
    stems = {name, re.sub("@.*", "@", name)}
    return [
        path for top in UNIT_DIRECTORIES for stem in stems for path in host.matching(f"{top}/{stem}.service*")
    ]


def _text_of(host: StackHost, paths: list[str]) -> str:
    """Return the commands in the files at `paths`, together with the text of the scripts that they may run."""
    commands = _commands_in(host, paths)
    return "\n".join([commands, *(code_of(host.text(path)) for path in _scripts_of(host, commands))])


def _code_of_job(host: StackHost, paths: list[str]) -> str:
    return with_called_scripts(host, _commands_in(host, paths))


def _commands_in(host: StackHost, paths: list[str]) -> str:
    commands = re.sub(r"(?m)^(?!Exec)\w+=.*", "", "\n".join(code_of(host.text(path)) for path in paths))
    return _SIGNALS_ITSELF.sub(r"\1\2", commands)


def _scripts_of(host: StackHost, commands: str) -> list[str]:
    return [path for path in files_named(host, (), [commands]) if host.text(path).startswith("#!")]


def _replace_unit(host: StackHost, name: str, difference: LabDifference) -> None:
    # The commands stay as comments, because one may touch the backups.
    commands = re.findall(
        r"(?m)^Exec\w+\s*=[\s+!@:-]*((?:.*\\\n)*.*)", _commands_in(host, _unit_files(host, name))
    )
    comments = "".join(f"{LEFT_OUT_COMMAND}{' '.join(line.split())}\n" for line in commands)
    for path in _unit_files(host, name):
        if not path.endswith("@.service"):  # other instances may need their template
            host.change(path, None, difference)
    host.change(f"{UNIT_DIRECTORIES[0]}/{name}.service", HostFile(_IDLE_UNIT + comments.encode()), difference)


def _job_name(job: str) -> str:
    return posixpath.basename(job).removesuffix(".timer").removesuffix(".socket")


def _is_routine(host: StackHost, files: list[str], cleaning: set[str]) -> bool:
    """Return whether a job, whose own file comes first, looks like routine work that leaves the cluster alone.

    Args:
        cleaning: The user's files whose jobs clean the archive. The step that tests a restore runs those.
    """
    text = _code_of_job(host, files)
    looks_routine = (
        _SIDE_NAME.fullmatch(_job_name(files[0])) or _ROUTINE_WORK.search(text) or takes_backup(text)
    )
    looks_routine = looks_routine or host.source(files[0]).file in cleaning
    return bool(looks_routine) and not _CHANGES_CLUSTER.search(_ONLY_ASKS.sub("", text))


def _may_reach_cluster(host: StackHost, files: list[str]) -> bool:
    """Return whether a job that the lab does not run could change what the cluster's programs do.

    A socket, a path or a mount may serve any of them. A scheduled job must act on them or on their files. If it runs
    often enough to meet a failure, it also counts when it talks to them, or when its program cannot be read.
    """
    if files[0].endswith((".socket", ".path", ".mount")):
        return True
    code = _code_of_job(host, files)
    if _CHANGES_CLUSTER.search(_ONLY_ASKS.sub("", code)) or _CHANGES_FILES.search(code):
        return True
    if not _files_of_frequent_job(host, files[0]):
        return False
    programs = [
        call.program for line in _scheduled_commands(host, files) for call in parsed_invocations(line)
    ]
    is_known = all(host.text(name).startswith("#!") or locate(posixpath.basename(name)) for name in programs)
    return bool(paths_of_job(host, files[0]) or _CLUSTER_CLIENT.search(code)) or not is_known


def _scheduled_commands(host: StackHost, files: list[str]) -> list[str]:
    """Return the commands of a timer's service or of a crontab. Only the system's crontabs name a user."""
    if files[0].endswith(".timer"):
        return re.findall(r"(?m)^Exec\w+\s*=[\s+!@:-]*(.*)", _commands_in(host, files))
    user = r"\S+[ \t]+" if files[0].startswith("/etc/") else ""
    return re.findall(rf"(?m)^[ \t]*(?:@\w+[ \t]+|(?:\S+[ \t]+){{5}}){user}(.*)", _commands_in(host, files))


def paths_of_job(host: StackHost, job: str) -> tuple[FailurePath, ...]:
    """Return the paths on which a job's commands act. There are none if it would hardly run during a failure."""
    commands = _commands_in(host, _files_of_frequent_job(host, job))
    scripts = {posixpath.basename(path): code_of(host.text(path)) for path in _scripts_of(host, commands)}
    # A script counts only if its name is written out. A word such as "patroni" also names the directory of its hooks.
    everything = "\n".join([commands, *scripts.values()])
    called = [code for name, code in scripts.items() if name in everything]
    found: set[FailurePath] = set()
    for line in "\n".join([commands, *called]).splitlines():
        if re.search(_PATH_COMMANDS["routing"], line):  # restarting a proxy promotes no node
            found.add("routing")
        else:
            found.update(path for path, commands in _PATH_COMMANDS.items() if re.search(commands, line))
    return tuple(sorted(found))


def _files_of_frequent_job(host: StackHost, job: str) -> list[str]:
    """Return the files of a timer that fires within a run, or of a crontab that runs at boot or within an hour."""
    if job.endswith(".timer"):
        timers = [timer for timer in timers_of(host) if timer.path == job and is_frequent(timer)]
        return [path for timer in timers for path in _timer_files(timer)]
    return [job] if any(map(_FREQUENT_CRON_LINE.match, code_of(host.text(job)).splitlines())) else []

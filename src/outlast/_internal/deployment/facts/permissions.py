"""Checks whether a service could use its scripts, keys, sudo commands and watchdog.

The checks only read, as ``test`` and ``sudo -l`` do. File access is checked as the service's user and in its
mount namespace. No script is run, and the watchdog is never opened, because opening the device arms it.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any, Final

from outlast._internal.deployment.commands import (
    ProgramCall,
    code_of,
    command_lines,
    invocations,
    remote_program,
    with_constants,
    written_files,
)
from outlast._internal.deployment.facts.model import PermissionFact, WatchdogFact
from outlast._internal.deployment.facts.services import LiveHost, LiveService
from outlast._internal.deployment.facts.sudo import sudo_problems
from outlast._internal.deployment.formats.certificates import EXPIRY_NOTICE, asks_for_verification
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig
from outlast._internal.deployment.remote import ask, printable

SCRIPT_DEPTH_MAX: Final = 4
_USUAL_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_CHECK: Final = r"""
why() {
  if [ -e "$1" ]; then stat -Lc 'its owner is %U:%G and its mode is %a' "$1"
  else ls -dL "$1" 2>&1 | sed 's/.*: //; s/No such.*/it does not exist/; s/Permission.*/a directory above it is closed/'
  fi
}
is_open_to() { [ "$(find -H "$1" -maxdepth 0 -perm "/$2")" ]; }
check_read() { [ -r "$1" ] || why "$1"; }
check_write() { if [ -e "$1" ]; then [ -w "$1" ] || why "$1"; else [ -w "${1%/*}" ] || why "${1%/*}"; fi; }
check_enter() { [ -d "$1" ] && [ -x "$1" ] || why "$1"; }
check_device() { [ -w "$1" ] || why "$1"; }
check_data() { [ -w "$1" ] && ! is_open_to "$1" 027 || why "$1"; }
check_key() { [ -r "$1" ] && ! is_open_to "$1" 037 || why "$1"; }
check_certificate() {
  ending=$(openssl x509 -noout -enddate -in "$1" | sed -n 's/^notAfter=//p')
  if [ -z "$ending" ] || openssl x509 -noout -checkend NOTICE_S -in "$1" >/dev/null; then return; fi
  if openssl x509 -noout -checkend 0 -in "$1" >/dev/null; then echo "it expires on $ending"
  else echo "it expired on $ending"
  fi
}
check_authority() { [ "$(grep -c 'BEGIN CERTIFICATE' "$1")" != 1 ] || check_certificate "$1"; }
check_ssh() {
  [ ! -e "$HOME/.ssh/config" ] || return
  keys=$(grep -ls 'PRIVATE KEY' "$HOME"/.ssh/*) || { echo "$HOME/.ssh holds no private key that it can read"; return; }
  for key in $keys; do is_open_to "$key" 077 || return; done
  echo "ssh ignores $key, because $(why "$key")"
}
check_known_hosts() {
  ! grep -qsiE '^\s*(StrictHostKeyChecking[ =]+(no|off|accept-new)|\w+KnownHostsFile|KnownHostsCommand)' \
    "$HOME/.ssh/config" /etc/ssh/ssh_config /etc/ssh/ssh_config.d/* || return
  [ -s "$HOME/.ssh/known_hosts" ] || [ -s /etc/ssh/ssh_known_hosts ] || echo "$HOME/.ssh/known_hosts lists no host"
}
check_remote() { [ ! -e "$1" ] || check_run "$1"; }
check_archive() { [ -d "$1" ] && [ -w "$1" ] || why "$1"; }
check_stanza() {
  for file in /etc/pgbackrest/pgbackrest.conf /etc/pgbackrest.conf; do [ ! -e "$file" ] || break; done
  [ -e "$file" ] && [ -z "$(ls /etc/pgbackrest/conf.d)" ] || { echo unobserved; return; }
  [ -r "$file" ] || { echo "it cannot read $file: $(why "$file")"; return; }
  ! grep -qE '^ *repo[0-9]*-(host|type)' "$file" || { echo unobserved; return; }
  repository=$(sed -n 's/^ *repo1\{0,1\}-path *= *\([^ ]*\).*/\1/p' "$file" | tail -1)
  check_archive "${repository:-/var/lib/pgbackrest}/archive/$1" | sed "s/^/the stanza is unusable: /"
}
check_script() { check_read "$1"; }
check_run() {
  if [ "${1#/}" = "$1" ]; then
    [ "$(PATH=$service_path; command -v "$1")" ] || echo "it is not on the service's PATH"
    return
  fi
  [ -f "$1" ] && [ -x "$1" ] || { why "$1"; return; }
  [ -r "$1" ] || { why "$1"; return; }
  interpreter=$(head -c 200 "$1" | sed -n '1s/^#! *\([^ ]*\).*/\1/p')
  case $interpreter in *[[:cntrl:]]) echo 'it has Windows line ends'; return;; esac
  [ -z "$interpreter" ] || [ -x "$interpreter" ] || echo "its interpreter $interpreter is missing"
}
check_secure() {
  check_run "$1"
  part=$(realpath "$1")
  while [ "$part" ]; do
    find "$part" -maxdepth 0 ! -perm -1000 \( ! -user root -o -perm -020 ! -group root -o -perm -002 \) \
      -printf 'enable_script_security rejects it, because other users than root can write to %p\n'
    part=${part%/*}
  done
}
service_path=$1; shift
for question; do
  target=${question#*:}
  record problem "$question"; "check_${question%%:*}" "$target" | sed q
  case $question in run:*|remote:*|secure:*|script:*)
    path=$(PATH=$service_path; command -v "$target" || echo "$target")
    case $path in /bin/*|/sbin/*|/usr/bin/*|/usr/sbin/*|/usr/lib/*|/usr/pgsql-*) ;;
    /*) [ "$(head -c 2 "$path")" != '#!' ] || { record script "$target"; head -c 262144 "$path"; };; esac;;
  esac
done
""".replace("NOTICE_S", f"{EXPIRY_NOTICE.total_seconds():.0f}")
_HOLDERS: Final = r"""
[ -e "$1" ] || [ -e "/proc/$2/root$1" ] && record fact exists
ls -l "/proc/$2/fd" | grep -qF -e "-> $1" -e '-> /dev/watchdog' && record fact armed
[ -c "$1" ] && for link in $(timeout 10 find /proc/[0-9]*/fd -lname '/dev/watchdog*'); do
  pid=${link#/proc/}; pid=${pid%%/*}
  [ "$pid" = "$2" ] || { record fact holder; cat "/proc/$pid/comm"; }
done
"""
_USES: Final[Mapping[str, Any]] = {
    **dict.fromkeys(("run", "remote", "secure"), "run"),
    **dict.fromkeys(("read", "key", "script", "enter"), "read"),
    **dict.fromkeys(("write", "data"), "write"),
    **dict.fromkeys(("archive", "stanza"), "archive"),
    **dict.fromkeys(("ssh", "known_hosts"), "ssh"),
    **dict.fromkeys(("certificate", "authority"), "certificate"),
}
_KEY_FILE: Final = re.compile(
    r"""(?im)^[\s-]*([\w-]*(?:(?:cert|key|ca|auth)[_-]?file|cert|key))\s*[:=]\s*['"]?(/[\w./@-]+)"""
)
_PLAIN_PROGRAMS: Final = ("systemctl", "service", "pg_ctlcluster", "ip", "arping")
_WRITTEN_AT_PROMOTION: Final = ("pg_wal", "pg_wal/archive_status", "global/pg_control", "pg_replslot")
_PATRONI_PROGRAMS: Final = ("postgres", "pg_ctl", "pg_controldata", "pg_isready")


@dataclass(frozen=True, slots=True)
class _Question:
    """One access check to run on the host.

    Attributes:
        check: The name of a shell function in ``_CHECK``, without the prefix ``check_``.
    """

    check: str
    target: str
    needed_by: str


async def observe_permissions(
    host: LiveHost, service: LiveService, server_settings: Mapping[str, str], dynamic: Mapping[str, Any]
) -> None:
    """Record the files and commands that a service needs, and whether the service can use them.

    Args:
        server_settings: The running PostgreSQL server's settings, for the paths and commands in them.
        dynamic: Patroni's settings in the DCS.
    """
    stated = [code_of(service.text), *map("=".join, service.variables.items()), *service.argv]
    if asks_for_verification("\n".join([*stated, *server_settings.values()])):
        host.facts.verifies_certificates = True
    commands = list(_configured_commands(service, server_settings, dynamic))
    questions = list(_configured_files(host, service, server_settings))
    await _observe_access(host, service, commands, questions, "run")
    if service.fact.program == "keepalived":
        by_account: dict[tuple[str, ...], list[tuple[str, str]]] = {}
        for command, account in service.keepalived.commands_with_accounts:
            by_account.setdefault(account, []).append((command.key, command.text))
        for account, scripts in by_account.items():
            as_user, run = _as_script_user(service, *account)
            await _observe_access(host, as_user, scripts, [], run)


async def _observe_access(
    host: LiveHost,
    service: LiveService,
    commands: list[tuple[str, str]],
    questions: list[_Question],
    run: str,
) -> None:
    """Record the answers to ``questions``, and to those that the commands and their scripts raise.

    Args:
        commands: Each setting that holds a command, with that command.
        run: The check for a program that a setting names by its path.
    """
    program = service.fact.program
    asked: set[tuple[str, str]] = set()
    sudo_calls: dict[ProgramCall, str] = {}
    for depth in range(SCRIPT_DEPTH_MAX):
        for needed_by, command in commands:
            for call in invocations(command):
                if call.sudo_user and service.fact.user != "root":
                    sudo_calls.setdefault(call, needed_by)
                else:
                    questions += _about_call(call, needed_by, run, is_in_script=depth > 0)
                    questions += _about_ssh(call, needed_by, service.scripts.get(needed_by, command))
        new = {
            (question.check, question.target): question
            for question in reversed(questions)
            if question.target.isprintable()
        }
        questions = [question for key, question in reversed(new.items()) if key not in asked]
        asked.update(new)
        scripts = await _ask(host, service, questions)
        service.scripts |= scripts
        commands = [
            (path, line.text)
            for path, text in scripts.items()
            for line in command_lines(with_constants(text))
        ]
        questions = [
            _Question("write", file, path) for path, text in scripts.items() for file in written_files(text)
        ]
    if any(check in ("ssh", "known_hosts") for check, _ in asked):
        host.facts.unobserved.append("whether the other hosts accept its SSH key")
    for call, problem in (await sudo_problems(host, service, list(sudo_calls))).items():
        fact = PermissionFact(program, service.fact.user, "sudo", _shown(call), sudo_calls[call], problem)
        if fact not in host.facts.permissions:
            host.facts.permissions.append(fact)


def _shown(call: ProgramCall) -> str:
    """Return a call as text for the report. Most programs' arguments are omitted, because they may hold a secret."""
    has_plain_arguments = posixpath.basename(call.program) in _PLAIN_PROGRAMS
    return printable(" ".join([call.program, *(call.arguments if has_plain_arguments else ())]))


def _about_call(call: ProgramCall, needed_by: str, run: str, *, is_in_script: bool) -> Iterator[_Question]:
    """Yield the access checks for a program call.

    If a script calls a command without a path, the command is not checked. It may be a shell function, or depend on a
    PATH that the script sets.
    """
    is_path = call.program.startswith("/")
    if posixpath.basename(call.program) == "repmgr":
        files = (path for option, path in pairwise(call.arguments) if option in ("-f", "--config-file"))
        yield from (_Question("read", path, needed_by) for path in files if re.fullmatch(r"/[\w./-]+", path))
    if is_path and call.is_wrapped:
        yield _Question("script", call.program, needed_by)
    elif is_path or not is_in_script:
        yield _Question(run if is_path and not is_in_script else "run", call.program, needed_by)


def _about_ssh(call: ProgramCall, needed_by: str, code: str) -> Iterator[_Question]:
    """Yield the access checks for an ssh or scp call.

    Args:
        code: The text of the script or the command that makes the call.
    """
    name = posixpath.basename(call.program)
    if name not in ("ssh", "scp"):
        return
    has_own_key = "-i" in call.arguments or any("$" in argument for argument in call.arguments[:1])
    if not has_own_key:
        yield _Question("ssh", "ssh", needed_by)
    if not re.search(r"(?i)StrictHostKeyChecking|KnownHostsFile|ssh-keyscan| -F ", code):
        yield _Question("known_hosts", "ssh", needed_by)
    # ssh runs this program on another node, but the check runs on this host. The other nodes presumably have the
    # same script, so they will run the program on this host.
    if name == "ssh" and (program := remote_program(call)):
        yield _Question("remote", program, needed_by)


async def _ask(host: LiveHost, service: LiveService, questions: list[_Question]) -> dict[str, str]:
    """Run the access checks and record the results. Return the text of the scripts outside system directories."""
    if not questions:
        return {}
    program, keys = service.fact.program, [f"{question.check}:{question.target}" for question in questions]
    path = service.variables.get("PATH", _USUAL_PATH)
    if (
        records := await service.ask(f"{program}'s access to its scripts and keys", _CHECK, [path, *keys])
    ) is None:
        return {}
    for key, question in zip(keys, questions, strict=True):
        problem = printable(records["problem"].get(key, ""))
        if (question.check, problem) == ("stanza", "unobserved"):
            host.facts.unobserved.append("access to pgBackRest's repository")
        elif problem or _USES[question.check] != "certificate":
            host.facts.permissions.append(
                PermissionFact(
                    program,
                    service.fact.user,
                    _USES[question.check],
                    question.target,
                    question.needed_by,
                    problem,
                )
            )
    return records["script"]


def _as_script_user(keepalived: LiveService, user: str = "root", group: str = "") -> tuple[LiveService, str]:
    """Return the service, acting as the user who runs some of its scripts, and the check for those scripts.

    The check is "secure" if ``enable_script_security`` is on and the scripts run as root, and otherwise "run".
    """
    if user == "root" or not re.fullmatch(r"[a-z_][\w-]*", user):
        is_secure = keepalived.keepalived.global_settings["enable_script_security"] and user == "root"
        return keepalived, "secure" if is_secure else "run"
    runner = [*keepalived.runner, "runuser", "-u", user, *(("-g", group) if group else ()), "--"]
    return replace(keepalived, runner=runner, fact=replace(keepalived.fact, user=user)), "run"


def _configured_commands(
    service: LiveService, server_settings: Mapping[str, str], dynamic: Mapping[str, Any]
) -> Iterator[tuple[str, str]]:
    """Yield each setting that holds a command for the service's own user, with that command."""
    if service.fact.program == "postgres":
        for name, value in server_settings.items():
            if name.endswith("_command") and value != "(disabled)":
                yield name, value
    elif service.fact.program == "patroni":
        section = service.patroni_config.postgresql(PatroniDynamicConfig.of(dynamic))
        hooks = {name: section[name] for name in ("pre_promote", "before_stop")} | section.below(
            "callbacks"
        ).entries
        yield from ((printable(name), hook.text) for name, hook in hooks.items() if hook.value)
    elif service.fact.program in ("repmgrd", "pgpool"):
        for line in command_lines(service.text):
            # Skip a *_cmd setting that has no absolute path. Pgpool-II looks for its program in if_cmd_path or
            # arping_path, not on the PATH.
            if not (line.setting.endswith("_cmd") and not line.text.startswith("/")):
                yield line.setting, line.text


def _configured_files(
    host: LiveHost, service: LiveService, settings: Mapping[str, str]
) -> Iterator[_Question]:
    program = service.fact.program
    if program == "postgres":
        yield _Question("data", service.directory, "data_directory")
        for name in _WRITTEN_AT_PROMOTION:
            yield _Question("write", posixpath.join(service.directory, name), "its data")
        names: Iterable[str] = ("config_file", "hba_file")
        yield from (_Question("read", settings[name], name) for name in names if name in settings)
        if host.service("patroni") and "config_file" in settings:
            yield _Question("write", settings["config_file"], "Patroni")
        if settings.get("archive_mode") in ("on", "always"):
            yield from _archives(settings.get("archive_command", ""))
        names = ("ssl_cert_file", "ssl_key_file", "ssl_ca_file") if settings.get("ssl") == "on" else ()
        keys = [
            (name, posixpath.join(service.directory, settings[name])) for name in names if settings.get(name)
        ]
    else:
        yield from (_Question("read", path, "its next start") for path in service.texts)
        stated = [code_of(service.text), *map("=".join, service.variables.items()), *service.argv]
        keys = _KEY_FILE.findall("\n".join(stated)) if program in ("patroni", "etcd") else []
        if program == "pgbouncer":
            keys = service.pgbouncer.key_files
    for name, path in keys:
        yield _Question("key" if name == "ssl_key_file" else "read", path, name)
        if re.search(r"(?i)(?<![a-z])ca", name):  # a bundle works for as long as any of its CAs does
            yield _Question("authority", path, name)
        elif "cert" in name.lower():
            yield _Question("certificate", path, name)
    for unit in host.facts.units:
        if (unit.name, unit.program) == (service.fact.unit, program) and unit.directory.startswith("/"):
            yield _Question("enter", unit.directory, "WorkingDirectory")
    yield from _logs(service, settings)
    if program == "patroni":
        section = service.patroni_config.settings.below("postgresql")
        yield _Question("write", section["pgpass"].text or f"{service.variables['HOME']}/pgpass", "pgpass")
        if (directory := section["bin_dir"].text) and not section["bin_name"].value:
            yield from (
                _Question("run", posixpath.join(directory, name), "bin_dir") for name in _PATRONI_PROGRAMS
            )


def _archives(command: str) -> Iterator[_Question]:
    """Yield the access checks for the destination of ``archive_command``.

    A standby normally does not archive, so a failure would only show after its promotion.
    """
    if stanza := re.fullmatch(r"\S*pgbackrest +--stanza[= ]([\w.-]+) +archive-push +%p", command.strip()):
        yield _Question("stanza", stanza[1], "archive_command")
    elif not re.search(r"\b(ssh|mkdir|install|aws|gsutil|hdfs|docker)\b", command):
        for directory in re.findall(r"""(?:^|[\s>"'])(/[\w./-]+)/%f""", command):
            yield _Question("archive", directory, "archive_command")


def _logs(service: LiveService, server_settings: Mapping[str, str]) -> Iterator[_Question]:
    """Yield the write check for a service's log.

    These programs exit if they cannot open their log. repmgr's promote command writes to repmgrd's log, so a
    promotion would fail too.
    """
    program = service.fact.program
    if program == "postgres" and server_settings.get("logging_collector") == "on":
        directory = posixpath.join(service.directory, server_settings.get("log_directory", ""))
        yield _Question("write", directory, "log_directory")
    elif program == "patroni" and (stated := service.patroni_config.settings["log.dir"].text):
        yield _Question("write", posixpath.join(service.directory, stated, "patroni.log"), "log.dir")
    elif program == "pgbouncer" and service.pgbouncer.value("logfile").startswith("/"):
        yield _Question("write", service.pgbouncer.value("logfile"), "logfile")
    elif program == "repmgrd" and service.settings.get("log_file", "").startswith("/"):
        yield _Question("write", service.settings["log_file"], "log_file")


async def observe_watchdog(host: LiveHost, patroni: LiveService) -> None:
    """Record whether Patroni could open its watchdog. Source: Patroni's watchdog/base.py and linux.py."""
    device = printable(patroni.patroni_config.watchdog_device)
    records = await patroni.ask("Patroni's access to the watchdog", _CHECK, ["", f"device:{device}"])
    if records is None:
        return
    seen = (await ask(host.access, _HOLDERS, [device, str(patroni.pid)]))["fact"]
    problem = printable(records["problem"].get(f"device:{device}", ""))
    if not problem and "holder" in seen and "armed" not in seen:
        problem = f"{printable(seen['holder'])} holds it open"
    host.facts.watchdog = WatchdogFact(
        patroni.patroni_config.watchdog_mode,
        device,
        exists="exists" in seen,
        problem=problem,
        is_armed="armed" in seen,
    )

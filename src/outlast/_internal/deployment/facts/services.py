"""Inspects a running host for the systemd units and processes of a cluster's programs, such as Patroni and etcd."""

from __future__ import annotations

import posixpath
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError, HostError
from outlast._internal.deployment.facts.model import (
    ListenerFact,
    ObservedHost,
    ProcessFact,
    UnitFact,
    UnitState,
)
from outlast._internal.deployment.formats.conf import parse_conf
from outlast._internal.deployment.formats.haproxy.conditions import HaproxyEnvironment
from outlast._internal.deployment.formats.haproxy.parser import config_arguments, loaded_files, parse
from outlast._internal.deployment.formats.haproxy.sections import Section
from outlast._internal.deployment.formats.patroni import read_local_settings, variable_settings
from outlast._internal.deployment.formats.pg_autoctl import config_path, read_autoctl_config, stated_pgdata
from outlast._internal.deployment.formats.settings import FileSettings
from outlast._internal.deployment.formats.yaml import read_yaml
from outlast._internal.deployment.model.keepalived import KeepalivedConfig, keepalived_in
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig, pgbouncer_in
from outlast._internal.deployment.remote import Records, ask, printable
from outlast._internal.lab.hosts.attached.transport import MachineAccess

HOST_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]{0,252}"
_PROGRAMS: Final = {
    **{
        name: name
        for name in ("patroni", "etcd", "consul", "zookeeper", "pgbouncer", "haproxy", "keepalived")
    },
    **dict.fromkeys(("postgres", "postgresql", "postmaster", "pg_ctl", "pg_ctlcluster"), "postgres"),
    **dict.fromkeys(("repmgr", "repmgrd"), "repmgrd"),
    **dict.fromkeys(("pgpool", "pgpool2", "pgpool-II"), "pgpool"),
    **dict.fromkeys(("pg_autoctl", "pgautofailover"), "pg_autoctl"),
    "vip-manager": "vip-manager",
}
_SURVEY: Final = r"""
record fact name; uname -n
record fact uid; id -u
record fact addresses; ip -o -4 addr show
record fact listeners; ss -ltnp
record fact mounts; readlink /proc/self/ns/mnt
programs='patroni|etcd|consul|zookeeper|postgres|postmaster|pg_ctl|repmgr|pgpool|pgbouncer|haproxy|keepalived'
programs="$programs|pg_autoctl|pgautofailover|vip-manager|confd"
own=$(readlink /proc/self/ns/pid /proc/self/ns/net)
started=
for pid in $(ps -A -o pid=,ppid=,comm= | awk -v wanted="^($programs|python|java)" '
  { name[$1] = $3; parent[$1] = $2 }
  END { for (pid in name) if (name[pid] ~ wanted && name[parent[pid]] != name[pid]) print pid }' | sort -n)
do
  tr '\000' ' ' < "/proc/$pid/cmdline" | grep -qE "$programs" || continue  # a zombie has none, nor a network
  spaces=$(readlink "/proc/$pid/ns/pid" "/proc/$pid/ns/net")
  [ -z "$spaces" ] || [ "$spaces" = "$own" ] || { record contained "$pid"; cat "/proc/$pid/comm"; continue; }
  for part in status cmdline cgroup; do record "$part" "$pid"; cat "/proc/$pid/$part"; done
  for part in exe cwd ns/mnt; do record "$part" "$pid"; readlink "/proc/$pid/$part"; done
  record environ "$pid"
  tr '\000' '\n' < "/proc/$pid/environ" | grep -E '^(PATH=|HOME=|XDG_CONFIG_HOME=|PG|PATRONI_|ETCD_)'
  record age "$pid"; ps -o etimes= -p "$pid"; ps -o etimes=,comm= --ppid "$pid" | sed -n 's/ *haproxy$//p'
  record now "$pid"; date +%s
  record account "$pid"; getent passwd "$(awk '/^Uid:/ { print $3 }' "/proc/$pid/status")"
  started="$started $(sed -n 's|.*/system\.slice/\(.*/\)\{0,1\}\([^/]*\)\.service.*|\2|p' "/proc/$pid/cgroup")"
done
{
  printf '%s\n' $started | grep -vxE 'sshd?|cron|crond|rc-local|cloud-final'
  ls /etc/init.d /etc/systemd/system /etc/systemd/system/*.wants /lib/systemd/system /usr/lib/systemd/system \
    /usr/local/lib/systemd/system | grep -E "^($programs)[^.]*(\.service)?$"
  grep -lE "^ExecStart=.*($programs)" /etc/systemd/system/*.service /usr/local/lib/systemd/system/*.service
  ls -d /etc/postgresql/*/* | sed 's|/etc/postgresql/\(.*\)/|postgresql@\1-|'
} | sed 's|.*/||; s|\.service$||' | grep -v -e exporter -e '@$' -e '^$' | sort -u | while read -r unit; do
  record unit "$unit"
  systemctl is-enabled "$unit.service" </dev/null
  systemctl is-active "$unit.service" </dev/null
  record properties "$unit"
  systemctl show "$unit.service" -p Id,SubState,FragmentPath,DropInPaths,ExecStart,ConditionResult \
    -p ConditionTimestampMonotonic,PrivateDevices,DevicePolicy,DeviceAllow,InaccessiblePaths,WorkingDirectory </dev/null
done
"""
_READ: Final = r"""
for path; do
  for file in "$path" "$path"/*.yml "$path"/*.yaml "$path"/*.cfg "$path"/*.hcl "$path"/*.json; do
    [ -f "$file" ] && [ -r "$file" ] || continue
    record file "$file"; head -c 1048576 "$file"
    record modified "$file"; stat -Lc %Y "$file"
  done
done
"""
_FILE_OPTION: Final = re.compile(r"(?:-f|--?config(?:-file|-dir)?|--use-file)[=\0]([^\0]+)")
_USUAL_FILES: Final = {
    "keepalived": ("/etc/keepalived/keepalived.conf",),
    "repmgrd": ("/etc/repmgr.conf",),
    "pgpool": ("/etc/pgpool2/pgpool.conf", "/etc/pgpool-II/pgpool.conf", "/usr/local/etc/pgpool.conf"),
}


@dataclass
class LiveService:
    """A running program on an observed host. Unlike ``ProcessFact``, it holds secrets and is never saved.

    Attributes:
        runner: The command prefix that runs a shell with the service's user, groups and mount namespace.
        may_gain_privileges: False under ``NoNewPrivileges``, which breaks sudo.
        started_s: The start time, in Unix time. For HAProxy, this is the start of the newest worker, because
            each reload starts a worker.
        texts: The text of each configuration file, by path.
        scripts: The text of the user's scripts that the service runs, by path. ``observe_permissions`` fills this in.
        is_executable_replaced: Whether ``executable`` was deleted after the process started, as in an upgrade.
    """

    access: MachineAccess
    host: ObservedHost
    fact: ProcessFact
    pid: int
    argv: list[str]
    executable: str
    directory: str
    variables: dict[str, str]
    runner: list[str]
    may_gain_privileges: bool
    started_s: int
    texts: dict[str, str] = field(default_factory=dict)
    scripts: dict[str, str] = field(default_factory=dict)
    is_executable_replaced: bool = False

    @property
    def text(self) -> str:
        """The concatenated text of the program's configuration files."""
        return "\n".join(self.texts.values())

    @cached_property
    def settings(self) -> dict[str, str]:
        """The ``name = value`` settings in the program's configuration files."""
        lines = parse_conf(self.text, self.fact.program)
        return {line.name: line.value for line in lines if line.value is not None}

    @cached_property
    def pgbouncer(self) -> PgbouncerConfig:
        """PgBouncer's configuration, without included files."""
        return pgbouncer_in(Source("", self.text))

    @cached_property
    def keepalived(self) -> KeepalivedConfig:
        """keepalived's configuration, without included files."""
        return keepalived_in(Source("", self.text), self.host.name)

    @cached_property
    def patroni_config(self) -> PatroniLocalConfig:
        """Patroni's configuration, including the overrides from its environment variables."""
        sources = []
        for source in (Source(path, text) for path, text in sorted(self.texts.items())):
            with suppress(ConfigError):  # Skip a file that does not parse. The review reports it.
                read_yaml(source, "patroni")
                sources.append(source)
        return PatroniLocalConfig(read_local_settings(sources, variable_settings(self.variables)))

    @cached_property
    def autoctl_config(self) -> FileSettings:
        """The settings in pg_autoctl.cfg."""
        return read_autoctl_config(Source("", self.text))

    @property
    def is_monitor(self) -> bool:
        """Whether this is the pg_autoctl of a monitor."""
        return self.fact.program == "pg_autoctl" and self.autoctl_config["pg_autoctl.role"].text == "monitor"

    @cached_property
    def haproxy(self) -> list[Section]:
        """HAProxy's sections, from the files that it loads."""
        paths = loaded_files(config_arguments(self.argv, self.directory), self.texts) or list(self.texts)
        sources = [Source(path, self.texts[path]) for path in paths]
        return parse(sources, HaproxyEnvironment(dict(self.variables))).sections

    async def ask(self, subject: str, script: str, arguments: Iterable[str] = ()) -> Records | None:
        """Run a shell script on the host as the service's user, and return its parsed output.

        If that fails, add ``subject``, a description of what the script inspects, to the host's ``unobserved`` list
        and return None.
        """
        exports = "".join(
            f"export {name}={shlex.quote(value)}\n"
            for name, value in self.variables.items()
            if re.fullmatch(r"HOME|PG(PASSFILE|PASSWORD|SERVICEFILE|SSL\w+)", name)
        )
        try:
            return await ask(self.access, exports + script, arguments, runner=self.runner)
        except HostError:
            self.host.unobserved.append(subject)
            return None


@dataclass(slots=True)
class LiveHost:
    """What is known about a host while it is being inspected, and how to run commands on it.

    Attributes:
        address_lines: The output of ``ip -o -4 addr``.
        password_hashes: On a primary that runs PgBouncer, the password hashes of the non-superusers that have
            sessions, for comparison with PgBouncer's passwords.
        node_name: The output of ``uname -n``.
        qualified_name: The fully qualified name if another host has the same short name, or else "".
        contained: The cluster programs that run in containers on this host. Only their names are recorded.
        formation: On a pg_auto_failover node, the settings of its formation as JSON, or "".
    """

    access: MachineAccess
    facts: ObservedHost
    address_lines: str
    is_root: bool
    services: list[LiveService] = field(default_factory=list)
    password_hashes: dict[str, str] = field(default_factory=dict, repr=False)
    node_name: str = ""
    qualified_name: str = ""
    contained: list[str] = field(default_factory=list)
    formation: str = ""

    @property
    def network_name(self) -> str:
        """The shortest name that the other hosts can use for this host."""
        return self.qualified_name or self.facts.name

    def service(self, program: str) -> LiveService | None:
        """Return the first running service of a program, or None."""
        return next((service for service in self.services if service.fact.program == program), None)


async def survey(access: MachineAccess) -> LiveHost:
    """Inspect a host, and return it with its cluster programs' units, processes and files. Raises HostError."""
    records = await ask(access, _SURVEY)
    found = records["fact"]
    name = found.get("name", "").strip().partition(".")[0]
    if not re.fullmatch(HOST_NAME, name) or name == "hosts":
        raise HostError(f"{access.via} has an unusable host name: {name[:80]!r}")
    addresses = re.findall(r"\binet (?!127\.)(\d+(?:\.\d+){3}/\d+)", found.get("addresses", ""))
    facts = ObservedHost(name, addresses)
    host = LiveHost(access, facts, found.get("addresses", ""), found.get("uid", "").strip() == "0")
    host.node_name = found["name"].strip()
    host.contained = sorted({command.strip() for command in records["contained"].values()} & _PROGRAMS.keys())
    host.services = [
        parsed_service for pid in records["status"] if (parsed_service := _service(host, records, pid))
    ]
    facts.processes = [service.fact for service in host.services]
    facts.units = list({unit.name: unit for unit in _units(records, facts.processes)}.values())
    for service in host.services:
        if all(unit.name != service.fact.unit for unit in facts.units):
            service.fact.unit = ""
    await _read_configurations(host)
    # Only the first service of each program is observed. Beside a monitor, that must be the data node.
    monitors = {
        service.autoctl_config["postgresql.pgdata"].text for service in host.services if service.is_monitor
    }
    host.services.sort(key=lambda service: service.is_monitor or service.directory in monitors)
    return host


def _program_of(argv: list[str], command: str) -> str:
    if command.startswith(("python", "java")):
        text = " ".join(argv[1:4] if command.startswith("python") else argv)
        found = re.search(r"(?:^|[ /])(patroni)(?:\.py)?(?: |$)|(zookeeper)\.server", text)
        return "".join(found.groups("")) if found else ""
    if command == "pg_autoctl" and {"run", "--run"}.isdisjoint(argv):  # such as `pg_autoctl watch`
        return ""
    return _PROGRAMS.get(command, "") if command not in ("pg_ctl", "pg_ctlcluster", "repmgr") else ""


def _service(host: LiveHost, records: Records, pid: str) -> LiveService | None:
    def part(kind: str) -> str:
        return records[kind].get(pid, "").strip()

    status = {name: value.split() for name, value in re.findall(r"(?m)^(\w+):(.*)", part("status"))}
    argv = part("cmdline").strip("\0").split("\0")
    program = _program_of(argv, "".join(status.get("Name", ())))
    if not program or not pid.isdecimal() or not status.get("Uid") or not status.get("Gid"):
        return None
    if argv[0].startswith("postgres: "):  # a backend that has outlived its postmaster
        return None
    uid, gid, groups = status["Uid"][0], status["Gid"][0], ",".join(status.get("Groups", ()))
    runner = []
    if host.is_root and part("ns/mnt") != records["fact"].get("mounts", "").strip():
        runner += ["nsenter", "-t", pid, "-m"]
    if uid != records["fact"].get("uid", "").strip():
        runner += ["setpriv", f"--reuid={uid}", f"--regid={gid}"]
        runner += [f"--groups={groups}" if groups else "--clear-groups"]
    account = part("account").split(":")
    unit = re.search(r"/system\.slice/(?:.*/)?([\w@.-]+)\.service", part("cgroup"))
    fact = ProcessFact(program, printable(account[0]) or uid, unit[1] if unit else "")
    fact.listeners = _listeners(records["fact"].get("listeners", ""), pid, "".join(status["Name"]))
    fact.is_suspended = status.get("State", [])[:1] == ["T"]
    variables = dict(line.partition("=")[::2] for line in part("environ").splitlines())
    return LiveService(
        access=host.access,
        host=host.facts,
        fact=fact,
        pid=int(pid),
        argv=argv,
        executable=part("exe").removesuffix(" (deleted)"),
        is_executable_replaced=part("exe").endswith(" (deleted)"),
        directory=part("cwd") or "/",
        variables={"HOME": "".join(account[5:6]) or "/"} | variables,
        runner=runner,
        may_gain_privileges=status.get("NoNewPrivs") != ["1"],
        started_s=_least(part("now")) - _least(part("age")),
    )


def _least(numbers: str) -> int:
    return min(map(int, re.findall(r"\d{1,12}", numbers)), default=0)


def _listeners(table: str, pid: str, command: str) -> list[ListenerFact]:
    """Return a process's wildcard and non-loopback IPv4 listeners, from the output of ``ss -ltnp``.

    HAProxy is matched by name rather than by PID, because its sockets belong to a worker process.
    """
    owner = '("haproxy",' if command == "haproxy" else f",pid={pid},"
    found = {
        ("" if address in ("*", "0.0.0.0", "[::]") else address, int(port))
        for address, port, users in re.findall(r"(?m)^LISTEN +\d+ +\d+ +(\S+?)(?:%\S+)?:(\d+) (.*)", table)
        if owner in users and re.fullmatch(r"\*|\[::\]|(?!127\.)[\d.]+", address)
    }
    return [ListenerFact(*place) for place in sorted(found)]


def _units(records: Records, processes: list[ProcessFact]) -> Iterator[UnitFact]:
    for asked, text in records["unit"].items():
        shown: dict[str, str] = {}
        for key, value in re.findall(r"(?m)^(\w+)=(.*)", records["properties"].get(asked, "")):
            shown[key] = f"{shown.get(key, '')} {value}".strip()
        name, words = shown.get("Id", asked).removesuffix(".service"), set(text.split())
        if not re.fullmatch(r"[\w@.-]+", name) or (name != asked and name in records["unit"]):
            continue  # This name is an alias of another unit, or is not a valid unit name.
        own = [process.program for process in processes if process.unit == name]
        started = re.search(r"path=\S*/(\S+)", shown.get("ExecStart", ""))
        stem = re.sub(r"[-@]?\d.*|@.*", "", name)
        named = [_PROGRAMS[word] for word in (started[1] if started else "", stem) if word in _PROGRAMS]
        # The first entry becomes the unit's program. Among the unit's processes, sort PostgreSQL last, because the
        # unit's main program, such as Patroni, may have started PostgreSQL as a child.
        programs = [*named, *sorted(own, key=lambda program: program == "postgres"), ""]
        yield UnitFact(
            name,
            programs[0],
            "running" if programs[0] in own else _state(words, shown),
            is_enabled=bool(words & {"enabled", "enabled-runtime"}),
            files=printable(f"{shown.get('FragmentPath', '')} {shown.get('DropInPaths', '')}").split(),
            hides_watchdog=_hides_watchdog(shown),
            directory=printable(shown.get("WorkingDirectory", "")),
        )


def _state(words: set[str], shown: Mapping[str, str]) -> UnitState:
    if "active" in words:
        return "exited" if shown.get("SubState") == "exited" else "running"
    if shown.get("ConditionResult") == "no" and shown.get("ConditionTimestampMonotonic", "0") != "0":
        return "skipped"
    return "failed" if words & {"failed", "activating"} else "stopped"


def _hides_watchdog(shown: Mapping[str, str]) -> str:
    """Return the directive that denies a unit access to the watchdog device, or "".

    Source: systemd.exec(5) and systemd.resource-control(5).
    """
    if shown.get("PrivateDevices") == "yes":
        return "PrivateDevices"
    if "/dev/watchdog" in shown.get("InaccessiblePaths", ""):
        return "InaccessiblePaths"
    allowed = shown.get("DeviceAllow", "")
    if (allowed or shown.get("DevicePolicy", "auto") != "auto") and not re.search("watchdog|misc", allowed):
        return "DevicePolicy, DeviceAllow or ProtectClock"
    return ""


def _stated_files(service: LiveService) -> list[str]:
    program, last = service.fact.program, service.argv[-1]
    if program == "pg_autoctl":
        config_home = service.variables.get("XDG_CONFIG_HOME") or f"{service.variables['HOME']}/.config"
        pgdata = posixpath.join(service.directory, stated_pgdata(service.argv, service.variables))
        return [config_path(config_home, pgdata)]
    named = _FILE_OPTION.findall("\0".join(service.argv[1:]))
    named += filter(None, [service.variables.get("ETCD_CONFIG_FILE")])
    if program in ("patroni", "pgbouncer", "zookeeper"):
        positional = [
            argument for argument in service.argv[1:] if argument.endswith((".ini", ".yml", ".yaml", ".cfg"))
        ]
        is_program = posixpath.basename(last) in ("patroni", "patroni.py") and not last.startswith("/etc/")
        named = positional or ([] if last.startswith("-") or is_program else [last])
    paths = [posixpath.normpath(posixpath.join(service.directory, path)) for path in named]
    return paths or list(_USUAL_FILES.get(program, ()))


async def _read_configurations(host: LiveHost) -> None:
    stated = [
        (service, _stated_files(service)) for service in host.services if service.fact.program != "postgres"
    ]
    if not (wanted := sorted({path for _, paths in stated for path in paths})):
        return
    records = await ask(host.access, _READ, wanted)
    texts = records["file"]
    for service, paths in stated:
        service.texts = {
            path: text for path, text in texts.items() if path in paths or posixpath.dirname(path) in paths
        }
        service.fact.files = list(service.texts)
        service.fact.changed_files = [
            path for path in service.texts if _least(records["modified"].get(path, "")) > service.started_s
        ]
        if paths and not service.texts:
            host.facts.unobserved.append(f"the configuration of the running {service.fact.program}")

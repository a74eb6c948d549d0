"""Expresses a fix to pg_auto_failover's settings as commands in the containers of a Compose project.

pg_autoctl generates its files, and has no option or variable for a timeout, so there is rarely a line to patch. The
commands therefore become ``post_start`` hooks, which work with any entrypoint and also on empty volumes.
"""

from __future__ import annotations

import posixpath
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from pydantic import JsonValue

from outlast._internal.assess.compose.survey import SurveyedContainer
from outlast._internal.assess.compose.tracing import LineEdits, ProjectSources
from outlast._internal.deployment.backup_directory import keeper_check
from outlast._internal.deployment.formats.hba import HbaRule
from outlast._internal.deployment.model.autoctl_hba import missing_rules
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pg_auto_failover import AutoctlNode
from outlast._internal.deployment.pg_autoctl_values import KEEPER_DEFAULTS, MONITOR_DEFAULTS

_ATTEMPTS_MAX: Final = 300
_START_S: Final = 5
_LOCATIONS: Final = ("PGDATA", "XDG_CONFIG_HOME", "XDG_DATA_HOME", "XDG_RUNTIME_DIR", "HOME")
_FENCE: Final = "timeout.network_partition_timeout"
_MONITOR_URI: Final = "pg_autoctl.monitor"
_SYNC_STANDBYS: Final = "formation.number_sync_standbys"
_ADMITS_ITSELF: Final = "hba.admits_itself"
_NOT_APPLIED: Final = (
    "Not applied. Correct any error above, and repeat this when pg_autoctl show state lists a healthy node."
)
_DEFAULTS: Final = {**MONITOR_DEFAULTS, **KEEPER_DEFAULTS}


@dataclass(frozen=True, slots=True)
class AutoctlChange:
    """The settings that a fix changes in one container. The keys are those of ``settings_by_host``.

    Attributes:
        own_rule: The rule that the fix adds to one pg_hba.conf, if any. Each node gets it with its own address.
    """

    container: SurveyedContainer
    node: AutoctlNode
    old: Mapping[str, str] = field(repr=False)
    new: Mapping[str, str] = field(repr=False)
    own_rule: HbaRule | None = None

    def in_project(self, sources: ProjectSources) -> tuple[LineEdits, JsonValue]:
        """Return the edits of the values that the project states, and a hook for the others or None."""
        edits, unstated = LineEdits(), []
        for key, value in self.new.items():
            old = self.old.get(key, "")
            # A file that repeats a default may be unused.
            is_chosen = (
                "." in key
                and key not in (_MONITOR_URI, _ADMITS_ITSELF)
                and old not in ("", str(_DEFAULTS.get(key.partition(".")[2])))
            )
            if is_chosen and (stated := sources.restated(key, old, value, self.container.environment, edits)):
                edits |= stated
            else:
                unstated.append(key)
        if not unstated:
            return edits, None
        # A hook runs as soon as the container has started, when pg_autoctl may not have created the node yet.
        commands = " &&\n  ".join(" \\\n    ".join(parts) for parts in self._commands(unstated, is_hook=True))
        if self.node.is_monitor:  # the nodes start after this hook, and must not meet a half-created monitor
            commands += f" &&\n  sleep {_START_S}"
        script = f"for attempt in $(seq {_ATTEMPTS_MAX}); do\n  {commands} && exit\n  sleep 1\ndone\nexit 1\n"
        command: list[JsonValue] = ["sh", "-c", script.replace("$", "$$")]
        return edits, {"user": self._user, "command": command}

    def exec_arguments(self) -> list[str]:
        """Return the arguments with which Compose makes the change in the running container."""
        script = " && ".join(" ".join(parts) for parts in self._commands(list(self.new), is_hook=False))
        script += f' || {{ echo "{_NOT_APPLIED}" >&2; exit 1; }}'
        return self._exec(self.container.service, script)

    def check_arguments(self) -> list[str]:
        """Return the arguments with which Compose checks that a restart of SERVICE would erase no file."""
        return self._exec("SERVICE", " && ".join([*self._exports(), keeper_check(self._program)]))

    def _exec(self, service: str, script: str) -> list[str]:
        index = [] if self.container.number == "1" else ["--index", self.container.number]
        return ["exec", "-T", "-u", self._user, *index, service, "sh", "-c", script]

    @property
    def _user(self) -> str:
        return self.node.service.unit.get("User") or self.container.programs["pg_autoctl"].user

    def _commands(self, keys: Sequence[str], *, is_hook: bool) -> list[list[str]]:
        """Return the shell commands that set `keys`, each as the parts between which a line may break."""
        statements, in_file, on_monitor = [], [], []
        for key in keys:
            scope, value = key.partition(".")[0], self.new[key]
            if scope == "timeout" or key in (_MONITOR_URI, _ADMITS_ITSELF):
                in_file.append(key)
            elif scope in ("node", "formation"):
                on_monitor.append(key)
            else:
                statements.append(f"-c {_double_quoted(f'ALTER SYSTEM SET {key} = {_literal(value)}')}")
        commands = self._file_commands(in_file) if in_file else []
        if on_monitor:
            commands += self._formation_commands(on_monitor, is_hook=is_hook)
        if commands:
            commands = [*self._exports(), *commands]
        return [[self._psql(), *statements, '-c "SELECT pg_reload_conf()"'], *([line] for line in commands)]

    def _formation_commands(self, keys: Sequence[str], *, is_hook: bool) -> list[str]:
        """Return the commands that change settings on the monitor, and record that beside the node's state file.

        A hook runs at each start, and must not undo the user's later changes. So it skips what is recorded for this
        node's ID, and acts again only on a new node.
        """
        state = f"{self._program} show state --local --json"
        commands = [
            f"applied=$({self._program} show file --state).applied",
            f'id=$({state} | grep -m1 node_id | grep -o "[1-9][0-9]*")',
        ]
        for key in keys:
            scope, _, name = key.partition(".")
            entry = f'"$id {name} {self.new[key]}"'
            command = f'{self._set_command(scope, name, self.new[key])} && echo {entry} >> "$applied"'
            if is_hook:
                command = f'if ! grep -qsxF {entry} "$applied"; then {command}; fi'
            commands.append(command)
        return commands

    def _set_command(self, scope: str, name: str, value: str) -> str:
        """Return the command that changes a setting of the node or its formation."""
        options = shlex.join(["--formation", self.node.formation])
        if scope == "node" and self.node.name.startswith("node_"):  # it may be unnamed; see AutoctlNode.name
            get = f"{self._program} config get"
            chosen = f'basename "$({get} replication.backup_directory)"'
            options += f' --name "$({get} pg_autoctl.name | grep . || {chosen})"'
        elif scope == "node":
            options += f" --name {shlex.quote(self.node.name)}"
        # If pg_autoctl 2.0 finds the monitor through its data directory, it can reject a valid number.
        monitor = f"PG_AUTOCTL_MONITOR=${{PG_AUTOCTL_MONITOR:-$({self._program} config get {_MONITOR_URI})}}"
        return f"{monitor} {self._program} set {scope} {name.replace('_', '-')} {options} {value}"

    def _file_commands(self, keys: Sequence[str]) -> list[str]:
        """Return the commands that edit pg_autoctl.cfg and pg_hba.conf.

        A keeper overwrites both while it creates its node, and again when it starts. So the commands fail unless the
        node exists and the values stay. It also rewrites pg_autoctl.cfg during the reload that ``config set``
        triggers, which would undo an edit of the URI, so that comes first.
        """
        config, edits, checks = f"{self._program} config", [], []
        for key in sorted(keys, key=lambda key: key != _MONITOR_URI):
            value = self.new[key]
            if key == _MONITOR_URI:  # it may hold a password, which must be in no command line
                options = value[len(self.old[key]) :]
                is_there = f'grep -qF {_double_quoted(options)} "$file"'
                append = shlex.quote("/^monitor *=/s/$/" + options.replace("&", r"\&") + "/")
                edits.append(f"file=$({self._program} show file --config)")
                edits.append(f'{{ {is_there} || sed -i {append} "$file"; }}')
                checks.append(is_there)
            elif key == _ADMITS_ITSELF and self.own_rule:
                hba = shlex.quote(f"{self.node.pgdata}/pg_hba.conf")
                is_there = f'grep -qxF "$rules" {hba}'
                edits += _rules_commands(self.own_rule, self.node.hostname)
                edits.append(f'{{ {is_there} || printf "\\n%s\\n" "$rules" >> {hba}; }}')
                checks.append(is_there)
            else:
                edits.append(f"{config} set {key} {value} >/dev/null")
                checks.append(f'test "$({config} get {key})" = {value}')
        is_created = f'test ! -e "$({self._program} show file --init)"'
        settle = f"sleep {_START_S}"
        # If PostgreSQL is not running, a reload sends SIGHUP to all of the user's processes, including this hook.
        is_running = f'{self._psql()} -c ""'
        conditions = [is_created, settle, is_running, keeper_check(self._program)]
        return [*conditions, *edits, f"{self._program} reload", settle, *checks]

    @property
    def _program(self) -> str:
        return shlex.quote(self.container.programs["pg_autoctl"].argv[0])

    def _psql(self) -> str:
        node = self.node
        folder = posixpath.dirname(node["postgresql.pg_ctl"].text)
        program = "psql" if folder in self._path else posixpath.join(folder, "psql")
        host = ["-h", node["postgresql.host"].text] if node["postgresql.host"].text else []
        database = "pg_auto_failover" if node.is_monitor else "postgres"
        login = ["-p", str(node.port), "-U", self._user, "-d", database]
        return shlex.join([program, "-Xqw", "-v", "ON_ERROR_STOP=1", *host, *login])

    @property
    def _path(self) -> list[str]:
        return self.container.environment.get("PATH", "").split(":")

    def _exports(self) -> list[str]:
        """Return the command, if any, that sets the variables that pg_autoctl needs and the container lacks."""
        service, inherited = self.node.service, self.container.environment
        own = {**service.unit.environment(service.host.text), "PGDATA": self.node.pgdata}
        names: list[str] = [name for name in _LOCATIONS if name in own and own[name] != inherited.get(name)]
        if "PATH" in own and not set(own["PATH"].split(":")).issubset(self._path):
            names.append("PATH")
        assignments = [f"{name}={own[name]}" for name in names]
        return [shlex.join(["export", *assignments])] if assignments else []


def autoctl_changes(
    before: Deployment, after: Deployment, containers: Mapping[str, SurveyedContainer]
) -> list[AutoctlChange]:
    """Return the change of each container, in the order in which to make them on a running cluster."""
    old, new = settings_by_host(before), settings_by_host(after)
    admitted = [
        missing_rules(before, node)[node].rule
        for node in before.keepers
        if (old[node.settings.host][_ADMITS_ITSELF], new[node.settings.host][_ADMITS_ITSELF]) == ("no", "yes")
    ]
    changes = []
    for node in before.autoctl_nodes:
        host = node.settings.host
        values = {key: value for key, value in new[host].items() if value != old[host].get(key)}
        if host != before.keepers[-1].settings.host:  # set it once, when the others are in the quorum
            values.pop(_SYNC_STANDBYS, None)
        if admitted and not node.is_monitor:  # on empty volumes, any of the nodes may be created first
            values[_ADMITS_ITSELF] = "yes"
        if values:
            changes.append(AutoctlChange(containers[host], node, old[host], values, *admitted[:1]))
    # An isolated primary must demote itself before the monitor replaces it, even halfway through the changes.
    fences_later = any(int(own.new.get(_FENCE, 0)) > int(own.old.get(_FENCE, 0)) for own in changes)
    return sorted(changes, key=lambda change: change.node.is_monitor != fences_later)


def restart_checks(
    deployment: Deployment, containers: Mapping[str, SurveyedContainer]
) -> dict[str, list[list[str]]]:
    """Return the ``check_arguments`` of each data node's container, by service."""
    checks: dict[str, list[list[str]]] = {}
    for node in deployment.keepers:
        container = containers[node.settings.host]
        unchanged = AutoctlChange(container, node, {}, {})
        checks.setdefault(container.service, []).append(unchanged.check_arguments())
    return checks


def settings_by_host(deployment: Deployment) -> dict[str, dict[str, str]]:
    """Return PostgreSQL's parameters on each host, and pg_autoctl's settings, such as ``timeout.*`` and ``node.*``."""
    found = {}
    for node in deployment.autoctl_nodes:
        values = {name: at.text for name, at in node.server.parameters.entries.items()}
        scope, formation = "pgautofailover" if node.is_monitor else "timeout", deployment.formation
        values |= {f"{scope}.{name}": str(value) for name, value in node.timeouts.items()}
        if not node.is_monitor:
            values[_MONITOR_URI] = node.monitor_uri
            values[_ADMITS_ITSELF] = "no" if node in missing_rules(deployment, node) else "yes"
            values["node.candidate_priority"] = str(formation.priority(node.name))
            values["node.replication_quorum"] = str(formation.is_in_quorum(node.name)).lower()
            values[_SYNC_STANDBYS] = str(formation.number_sync_standbys)
        found[node.settings.host] = values
    return found


def _rules_commands(rule: HbaRule, hostname: str) -> list[str]:
    """Return the commands that set ``$rules`` to a rule for each IPv4 address of a container, or fail.

    A rule for its name would not match, because Docker's reverse DNS gives other containers another name for it.
    """
    parts = str(replace(rule, address="\0/32")).split("\0")
    line = "$address".join(map(_double_quoted, parts))
    return [
        f'addresses=$(getent ahostsv4 {shlex.quote(hostname)} | cut -d" " -f1 | sort -u | grep .)',
        f"rules=$(for address in $addresses; do echo {line}; done)",
    ]


def _literal(value: str) -> str:
    return value if value.isdecimal() else "'" + value.replace("'", "''") + "'"


def _double_quoted(text: str) -> str:
    return shlex.quote(text) if set(text) & set('"$`\\') else f'"{text}"'

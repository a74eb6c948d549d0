"""Generates the shell commands ("steps") with which the user applies a fix to a running Patroni cluster.

The steps look up the nodes' roles when they run, and are safe to repeat.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.rollout import RolloutOrder
from outlast._internal.deployment.patroni_releases import DYNAMIC_SETTINGS, NODE_SETTINGS
from outlast._internal.deployment.releases import version_key
from outlast._internal.deployment.services import running
from outlast._internal.deployment.stack.facts import sync_of
from outlast._internal.places.as_written.steps import server_restarts, servers, watchdog
from outlast._internal.places.as_written.steps.errors import NoStepsError
from outlast._internal.places.as_written.steps.file_edits import FileEdit, edit_commands
from outlast._internal.places.as_written.steps.owners import changes_process, is_unit_file
from outlast._internal.places.as_written.steps.patroni_node import (
    FUNCTIONS_FILE,
    LOAD_FUNCTIONS,
    PatroniHost,
    functions,
    patroni_version,
)
from outlast._internal.places.as_written.steps.shell import host_steps, saved
from outlast._internal.postgres.editing.diff import holds_secret
from outlast._internal.postgres.editing.editor import PARAMETERS
from outlast._internal.results.history.rollout import RunbookStep

KeyPath = tuple[str, ...]

_INTRODUCED_IN: Final = {
    setting.key.rpartition(".")[2]: version_key(setting.since)
    for setting in (*DYNAMIC_SETTINGS, *NODE_SETTINGS)
    if not setting.removed_in and not setting.older_key and setting.older_value is None
}
_NAMES_BEFORE_3: Final = {setting.key: setting.older_key for setting in DYNAMIC_SETTINGS if setting.older_key}
_RELOADED_SECTIONS: Final = ("tags", "postgresql", "restapi", "ctl", "log")
_ROUNDS: Final = {
    "standbys": (
        "Restart PostgreSQL on each standby that needs it, in turn. This skips the primary.",
        "is_standby",
    ),
    "primary": (
        "Restart PostgreSQL on the primary if it needs that. This skips the standbys. Writes pause and sessions are "
        "closed.",
        "! is_standby",
    ),
}
_SET_BY_PATRONI: Final = (
    "wal_keep_size",
    "wal_keep_segments",
    "synchronous_standby_names",
    "hba_file",
    "ident_file",
)
_READ_AT_START: Final = ("data_dir", "config_dir", "bin_dir", "pgpass")


def changed_keys(old: Mapping[str, object], new: Mapping[str, object]) -> dict[KeyPath, object]:
    """Return the new value of each nested key that differs, by key path. A removed key has the value None."""
    return dict(_changes(old, new))


def _changes(
    old: Mapping[str, object], new: Mapping[str, object], *path: str
) -> Iterator[tuple[KeyPath, object]]:
    for key in {**old, **new}:
        before, after, own = old.get(key), new.get(key), (*path, str(key))
        if before == after:
            continue
        # A removed section must go as a whole: an empty entry of `slots` still makes a slot.
        holds_parameters = own == PARAMETERS[: len(own)] and isinstance(before or after, Mapping)
        if (isinstance(after, Mapping) and (after or isinstance(before, Mapping))) or holds_parameters:
            yield from _changes(_section(before), _section(after), *own)
        else:
            yield own, after


def _section(value: object) -> Mapping[str, object]:
    return value if isinstance(value, Mapping) else {}


def needs_patroni_restart(path: KeyPath) -> bool:
    """Return whether Patroni reads a key of its own file only when it starts."""
    return path[0] not in ("bootstrap", *_RELOADED_SECTIONS) or path[-1] in _READ_AT_START


def edit_config_options(settings: Mapping[KeyPath, object]) -> list[str]:
    """Return the options of ``patronictl edit-config`` that apply `settings`."""
    words = []
    for path, value in settings.items():
        option, name = ("-p", path[-1]) if path[:-1] == PARAMETERS else ("-s", ".".join(path))
        words += [option, f"{name}={json.dumps(value)}"]
    return words


class PatroniRollout:
    """Builds the steps that change Patroni's dynamic configuration and Patroni's files."""

    def __init__(
        self,
        before: Stack,
        after: Stack,
        edits: Sequence[FileEdit],
        order: RolloutOrder,
    ) -> None:
        self._order = order
        self._before, self._after, self._edits = before, after, edits
        self._nodes = [PatroniHost.of(service) for service in running(after, "patroni")]
        old = {service.host.name: PatroniHost.of(service) for service in running(before, "patroni")}
        old_dynamic, new_dynamic = Deployment.of(before).patroni.dynamic, Deployment.of(after).patroni.dynamic
        self._dynamic = changed_keys(old_dynamic.document, new_dynamic.document)
        self._own = {
            node.name: changed_keys(old.get(node.name, node).local.document, node.local.document)
            for node in self._nodes
        }
        self._watched = [
            node
            for node in self._nodes
            if node.local.watchdog_mode == "required"
            and any(path[0] == "watchdog" for path in self._own[node.name])
        ]
        self._is_synchronous = new_dynamic.is_synchronous
        self._may_turn_asynchronous = new_dynamic.is_synchronous and not new_dynamic.is_strict
        self._earlier = list(old.values())
        self._document = json.dumps(new_dynamic.document, default=str)

    @property
    def has_changes(self) -> bool:
        """Whether Patroni's files or its dynamic settings change."""
        return bool(self._dynamic or self._edits)

    def preparation(self) -> list[RunbookStep]:
        """Return the steps to run before any setting is changed, such as health and version checks."""
        if not (self.has_changes or self._restarts_servers()):
            return []
        is_risky = (
            sync_of(self._before) != sync_of(self._after)
            or any(map(self._restart_files, self._nodes))
            or self._restarts_servers()
        )
        title = "Save the checks that the next steps use, and check that Patroni runs."
        checks = [LOAD_FUNCTIONS, 'systemctl is-active "$service"']
        if is_risky:
            title += " Every standby must stream from one primary."
            checks.append("wait_for is_healthy")
        commands = {
            node.name: [*saved(FUNCTIONS_FILE, functions(node, self._nodes, self._earlier)), *checks]
            for node in self._nodes
        }
        return [
            *host_steps(title, commands),
            *self._version_checks(),
            *watchdog.device_steps(self._watched),
        ]

    def changes(self) -> list[RunbookStep]:
        """Return the steps that apply the fix to Patroni and check the result."""
        return [
            *(self._dynamic_steps() if self._dynamic else ()),
            *self._edit_steps(),
            *self._rule_checks(),
            *self._restart_steps(),
            *watchdog.armed_steps(self._watched),
            *self._server_restart_steps(),
        ]

    def parameters(self) -> dict[str, dict[str, object]]:
        """Return the PostgreSQL parameters whose effective values change, by host."""
        old, new = Deployment.of(self._before).patroni, Deployment.of(self._after).patroni
        changes = {}
        for earlier in self._earlier:
            node = next(node for node in self._nodes if node.name == earlier.name)
            values = servers.changed_values(
                old.parameters_on(earlier.service), new.parameters_on(node.service)
            )
            changes[node.name] = {
                name: value
                for name, value in values.items()
                if value is not None or name not in _SET_BY_PATRONI
            }
        return changes

    def queried_hosts(self) -> list[str]:
        """Return the hosts on which these steps query PostgreSQL."""
        if self._restarts_servers():
            return [node.name for node in self._nodes]
        return [node.name for node in self._nodes if self._needs_reload(node) or self._changes_rules(node)]

    def _steps(
        self, text: str, command: Callable[[PatroniHost], list[str]], *, applies: bool = False
    ) -> list[RunbookStep]:
        commands = {node.name: [LOAD_FUNCTIONS, *lines] for node in self._nodes if (lines := command(node))}
        return host_steps(text, commands, applies=applies)

    def _step_on_one(self, text: str, lines: list[str]) -> list[RunbookStep]:
        return host_steps(text, {self._nodes[0].name: [LOAD_FUNCTIONS, *lines]}, applies=True)

    def _version_checks(self) -> Iterator[RunbookStep]:
        """Yield steps that check that Patroni supports each new setting. Patroni silently ignores unknown settings."""
        names = {
            path[-1] for keys in (self._dynamic, *self._own.values()) for path, value in keys.items() if value
        }
        for name in sorted(names & _INTRODUCED_IN.keys()):
            needed = ".".join(map(str, _INTRODUCED_IN[name]))
            check = f"{{ echo {needed}; ctl version | grep -o '[0-9][0-9.]*'; }} | sort -CV"
            commands = {
                node.name: [LOAD_FUNCTIONS, "ctl version", check]
                for node in self._nodes
                if patroni_version(self._before, node.name) < _INTRODUCED_IN[name]
            }
            yield from host_steps(
                f"Patroni ignores {name} before {needed}. If this check fails, upgrade it.", commands
            )

    def _dynamic_steps(self) -> list[RunbookStep]:
        first = self._nodes[0]
        settings = self._dynamic
        for path, value in settings.items():
            if any(
                holds_secret(f"{path[-1]}: {entry}")
                for entry in (value if isinstance(value, list) else [value or ""])
            ):
                raise NoStepsError(
                    f"The new value of {'.'.join(path)} holds a secret, which no step may show. Make that change "
                    "with patronictl edit-config, and assess the rest without it."
                )
        if any((0,) < patroni_version(self._before, node.name) < (3,) for node in self._nodes):
            settings = {
                (_NAMES_BEFORE_3.get(path[0], path[0]), *path[1:]): value for path, value in settings.items()
            }
        checks = [
            shlex.join(["wait_for", *words]) for pair in settings.items() if (words := self._proof(*pair))
        ]
        if (
            self._is_synchronous
            and len(self._nodes) > 1
            and any(path[0].startswith("synchronous") for path in settings)
        ):
            checks.append("wait_for has_sync_standby")
        pause = self._is_synchronous and ("postgresql", "use_slots") in settings
        return [
            *self._step_on_one(
                "Change the dynamic configuration."
                + " Writes pause briefly while a synchronous standby reconnects to use its slot." * pause,
                [
                    f"ctl edit-config --force --quiet {shlex.join(edit_config_options(settings))} {first.cluster}"
                ],
            ),
            *self._steps("Wait until every member has applied it.", lambda _node: checks),
        ]

    def _proof(self, path: KeyPath, value: object) -> list[str]:
        """Return the check of a dynamic setting in the copy that a member saves once it has applied it, or []."""
        key = f"{json.dumps(path[-1])}: "
        if value is None:
            return [] if key in self._document else ["has_dropped", key]
        has_sections = isinstance(value, list) and any(isinstance(entry, Mapping) for entry in value)
        return [] if has_sections else ["has_applied", key + json.dumps(value)]

    def _changes_rules(self, node: PatroniHost) -> bool:
        return ("postgresql", "pg_hba") in self._dynamic | self._own[node.name]

    def _rule_checks(self) -> list[RunbookStep]:
        """Return the step that checks that PostgreSQL has loaded the pg_hba.conf that Patroni writes."""
        dynamic = Deployment.of(self._after).patroni.dynamic
        commands = {}
        for node in filter(self._changes_rules, self._nodes):
            rules = [str(rule) for rule in node.local.postgresql(dynamic)["pg_hba"].value or ()]
            count = sum(not rule.lstrip().startswith("#") for rule in rules)
            checks = [
                f'wait_for is_true "count(*) = {count} FROM pg_hba_file_rules"',
                "wait_for is_true \"pg_conf_load_time() >= (pg_stat_file(current_setting('hba_file'))).modification\"",
            ]
            commands[node.name] = [server_restarts.LOAD_FUNCTIONS, *checks * bool(rules), "files_are_valid"]
        return host_steps("Check that PostgreSQL has loaded the new pg_hba rules.", commands)

    def _settings_files(self, node: PatroniHost) -> list[FileEdit]:
        return [edit for edit in self._edits if edit.host.name == node.name and not is_unit_file(edit)]

    def _needs_reload(self, node: PatroniHost) -> bool:
        configs = (node.service.config, *node.service.more_configs)
        has_other_files = any(edit.stack_path not in configs for edit in self._settings_files(node))
        has_settings = any(path[0] != "bootstrap" for path in self._own[node.name])
        return (has_settings or has_other_files) and not self._restart_files(node)

    def _restart_files(self, node: PatroniHost) -> str:
        """Return a node's edited files, quoted for the shell, if its Patroni must restart. Otherwise, return ""."""
        edits = [edit for edit in self._edits if edit.host.name == node.name]
        needs_restart = any(map(changes_process, edits)) or any(
            map(needs_patroni_restart, self._own[node.name])
        )
        return shlex.join(edit.dated_path for edit in edits) if needs_restart else ""

    def _edit_steps(self) -> list[RunbookStep]:
        check = ["sh", "-c", f"{LOAD_FUNCTIONS}; ctl list"]
        commands = {node.name: edit_commands(self._settings_files(node), check) for node in self._nodes}
        reloads = {
            # Patroni ends its own reload with one of PostgreSQL.
            node.name: [
                server_restarts.LOAD_FUNCTIONS,
                "since=$(now)",
                f"systemctl kill --kill-who=main -s HUP {node.unit}",
                'wait_for loaded_after "$since"',
                LOAD_FUNCTIONS,
                "wait_for has_primary",
            ]
            for node in filter(self._needs_reload, self._nodes)
        }
        warning = " Do not reload Patroni, because that can demote the primary or prevent a failover."
        return [
            *host_steps("Edit Patroni's file." + warning * bool(self._watched), commands),
            *host_steps("Reload Patroni, and wait until it has done so.", reloads, applies=True),
        ]

    def _restart_steps(self) -> list[RunbookStep]:
        """Return the steps that restart each Patroni whose files changed since it started.

        The standbys come first. The primary follows, after a switchover if another node can be promoted.
        """
        sync = ["wait_for has_sync_standby"] if self._is_synchronous and len(self._nodes) > 1 else []

        def guarded(role: str, *lines: str) -> Callable[[PatroniHost], list[str]]:
            def command(node: PatroniHost) -> list[str]:
                own = [line.format(unit=node.unit, cluster=node.cluster) for line in lines]
                body = [
                    f"  {line}" for line in ("wait_for is_healthy", *sync, *own, "wait_for is_healthy", *sync)
                ]
                files = self._restart_files(node)
                return [f"if {role} && ! started_after {files}; then", *body, "fi"] if files else []

            return command

        def check(node: PatroniHost) -> list[str]:
            files = self._restart_files(node)
            return [f"started_after {files}", "wait_for is_healthy"] if files else []

        restart = "unit={unit}; systemctl restart {unit} || fail 'Patroni has not restarted.'"
        steps = self._steps(
            "Restart Patroni on each standby in turn, and wait until it streams again. This skips the primary."
            + " Writes pause if no other standby can confirm them." * self._is_synchronous,
            guarded("is_standby", restart),
            applies=True,
        )
        if sum(node.local.may_lead for node in self._nodes) > 1:
            steps += self._steps(
                "Switch over, and restart Patroni on the former primary. This skips the other hosts. "
                "Writes pause and sessions are closed.",
                guarded(
                    "! is_standby",
                    "ctl switchover --force {cluster}",
                    "wait_for is_standby",
                    "wait_for is_healthy",
                    restart,
                ),
                applies=True,
            )
        else:
            text = (
                "Restart Patroni on the primary. This skips the other hosts. Writes pause until it is back."
            )
            steps += self._steps(text, guarded("! is_standby", restart), applies=True)
        return steps + self._steps(
            "Check that every Patroni has restarted, and that the cluster is healthy.", check
        )

    def _restarts_servers(self) -> bool:
        has_new_address = any(("postgresql", "listen") in own for own in self._own.values())
        return has_new_address or any(map(servers.may_need_restart, self.parameters().values()))

    def _server_restart_steps(self) -> list[RunbookStep]:
        """Return the steps that restart PostgreSQL, one for each round.

        Patroni starts a standby with the primary's limits if those are higher, and leaves its restart pending.
        """
        if not self._restarts_servers():
            return []
        rounds = self._order.rounds if len(self._nodes) > 1 else ("primary",)
        steps = []
        for number, servers_in_turn in enumerate(rounds, 1):
            title, role = _ROUNDS[servers_in_turn]
            if servers_in_turn == "primary" and self._may_turn_asynchronous:
                title += " After that, commits wait for no standby until Patroni has chosen one again."
            is_final = servers_in_turn not in rounds[number:]
            commands = {
                node.name: self._restart_server(node, role, is_final=is_final) for node in self._nodes
            }
            steps += host_steps(title, commands, applies=True)
        return steps

    def _restart_server(self, node: PatroniHost, role: str, *, is_final: bool) -> list[str]:
        """Return the lines that restart a member's server. patronictl exits with 0 even if that fails."""
        return [
            LOAD_FUNCTIONS,
            "wait_for is_healthy",
            # Patroni does not notice a change of PostgreSQL's own files.
            f"if {role} && {{ is_pending || ( {server_restarts.LOAD_FUNCTIONS}; is_pending ); }}; then",
            f'  result=$(ctl restart --force {node.cluster} "$(member)")',
            '  case $result in *Success*) ;; *) fail "$result";; esac',
            "  wait_for is_healthy",
            *["  wait_for has_restarted"] * is_final,
            "fi",
        ]

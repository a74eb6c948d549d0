"""Generates the shell commands ("steps") that edit PostgreSQL's configuration and check that it is in effect."""

from __future__ import annotations

import posixpath
import shlex
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pg_auto_failover import AutoctlNode
from outlast._internal.deployment.model.servers import ServerFiles
from outlast._internal.deployment.services import running, services_of
from outlast._internal.deployment.stack.facts import host_facts, is_on, logins
from outlast._internal.places.as_written.steps.autoctl import backup_guard
from outlast._internal.places.as_written.steps.file_edits import FileEdit, edit_command
from outlast._internal.places.as_written.steps.shell import WAIT_FOR, WORK_DIRECTORY, host_steps, saved
from outlast._internal.postgres.editing.parameters import ANY_STANDBY, NEED_RESTART
from outlast._internal.postgres.editing.postgresql_conf import STANDBY_NAMES

_FUNCTIONS_FILE: Final = "postgres.sh"
_LOAD: Final = f". {WORK_DIRECTORY}/{_FUNCTIONS_FILE}"
_CHECKS: Final = """\
is_true() { [ "$(echo "SELECT $1" | sql)" = t ]; }
is_standby() { is_true 'pg_is_in_recovery()'; }
replicates() {
  is_true "'streaming' IN (SELECT state FROM pg_stat_replication UNION SELECT status FROM pg_stat_wal_receiver)"
}
files_are_valid() {
  is_true "NOT EXISTS (SELECT FROM pg_hba_file_rules WHERE error IS NOT NULL) AND NOT EXISTS (
    SELECT FROM pg_file_settings WHERE error IS NOT NULL AND coalesce(name, '') NOT IN (
      SELECT name FROM pg_settings WHERE context = 'postmaster'))"
}
is_in_force() {
  sql -v name="$1" -v value="$2" <<'SQL' | grep -qx t
SELECT pg_conf_load_time() >= (pg_stat_file(sourcefile)).modification FROM pg_file_settings
WHERE applied AND lower(name) = lower(:'name') AND lower(setting) = lower(:'value')
SQL
}"""


def changed_values(old: ServerFiles, new: ServerFiles) -> dict[str, object]:
    """Return the parameters of a server that get a new value."""
    return {
        name: at.value
        for name, at in new.parameters.entries.items()
        if at.value != old.parameters[name].value
    }


def function_steps(stack: Stack, hosts: Sequence[str], monitor: AutoctlNode | None = None) -> list[str]:
    """Return the steps that install the shell functions for querying PostgreSQL or ``monitor``, and test the login."""
    commands = {
        host.name: [
            *saved(_FUNCTIONS_FILE, f"{WAIT_FOR}\n{_sql(stack, host, monitor)}\n{_CHECKS}"),
            _LOAD,
            "is_true true",
        ]
        for host in stack.hosts
        if host.name in hosts
    }
    text = "Save the checks for PostgreSQL, and log in. A password, if one is needed, comes from ~/.pgpass."
    return host_steps(text, commands, is_tested=True)


def _sql(stack: Stack, host: StackHost, monitor: AutoctlNode | None) -> str:
    port = host_facts(host)["port"]
    keepers = {node.settings.host: node for node in Deployment.of(stack).keepers}
    services = {service.program: service for service in services_of(host)}
    if service := services.get("patroni"):
        cluster = Deployment.of(stack).patroni
        sockets = cluster.parameters_on(service)["unix_socket_directories"].text
        directory = cluster.members[host.name].postgresql(cluster.dynamic)["bin_dir"].text
    elif node := monitor or keepers.get(host.name):
        service, port = node.service, node.port
        sockets = node.server.parameters["unix_socket_directories"].text
        directory = posixpath.dirname(node["postgresql.pg_ctl"].text)
    else:
        service, directory = services["postgres"], ""
        sockets = service.settings().get("unix_socket_directories", "")
    socket = str(sockets).split(",")[0].strip()
    words = [
        *("runuser", "-u", service.unit.get("User", "postgres"), "--"),
        f"{directory.rstrip('/')}/psql" if directory else "psql",
        "-XAtw",
        *(["-h", host_facts(host)["data"] if socket == "." else socket] if socket else []),
        *("-p", str(port), "-U", logins(stack)["superuser"][0], "-d", "postgres"),
    ]
    return f'sql() {{ (cd /; timeout 30 {shlex.join(words)} -v ON_ERROR_STOP=1 "$@"); }}'


def edit_steps(stack: Stack, edits: Sequence[FileEdit]) -> list[str]:
    """Return the steps that edit PostgreSQL's files, and reload or restart it."""
    keys = {key.lower() for edit in edits for key in edit.keys}
    hosts = list(dict.fromkeys(edit.host.name for edit in edits))
    commands = {host: [_LOAD] for host in hosts}
    for edit in edits:
        commands[edit.host.name] += edit_command(edit, ["sh", "-c", f"{_LOAD}; files_are_valid"])
    steps = []
    if STANDBY_NAMES in keys:
        lines = (line for edit in edits for line in edit.new if line.startswith(STANDBY_NAMES))
        steps += [ANY_STANDBY] if any("*" in line.partition("#")[0] for line in lines) else []
        text = "Check that replication works, because commits will wait for a standby."
        steps += host_steps(text, {host: [_LOAD, "wait_for replicates"] for host in hosts})
    steps += host_steps(
        "Edit PostgreSQL's files, let it check them, and reload it.",
        {host: [*lines, "is_true 'pg_reload_conf()'"] for host, lines in commands.items()},
        is_tested=True,
    )
    if STANDBY_NAMES in keys:
        confirms = "current_setting('synchronous_standby_names') = '' OR pg_is_in_recovery() OR EXISTS ("
        confirms += "SELECT FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))"
        text = f"Check that a standby confirms commits. If none does, writes block until you restore {STANDBY_NAMES}."
        steps += host_steps(text, {host: [_LOAD, f'wait_for is_true "{confirms}"'] for host in hosts})
    if any(map(NEED_RESTART.fullmatch, keys)) and not running(stack, "patroni"):
        steps += _restart_steps(stack, hosts)
    return steps


def _restart_steps(stack: Stack, hosts: Sequence[str]) -> list[str]:
    servers = [
        service
        for service in running(stack, "postgres", "pg_autoctl")
        if service.host.name in hosts and service.unit.all("ExecStart")
    ]
    repmgr = {
        service.host.name: shlex.join(
            ["runuser", "-u", service.unit.get("User", "postgres"), "--", "repmgr", "-f", service.config]
        )
        for service in running(stack, "repmgrd")
    }
    is_pending = "is_true 'bool_or(pending_restart) FROM pg_settings'"
    keepers = {node.settings.host: node for node in Deployment.of(stack).keepers}
    standbys, primary = {}, {}
    for server in servers:
        name = server.host.name
        restart = [f"  systemctl restart {shlex.quote(server.unit.name)}", "  wait_for replicates"]
        if name in keepers:
            restart.insert(0, f"  {backup_guard(keepers[name])}")
        pause, resume = [], []
        if name in repmgr:
            pause = [f"  {repmgr[name]} service pause"]
            resume = [f"  {repmgr[name]} service unpause"]
        standbys[name] = [_LOAD, "is_true true", f"if is_standby && {is_pending}; then", *restart, "fi"]
        primary[name] = [
            _LOAD,
            "is_true true",
            f"if ! is_standby && {is_pending}; then",
            *pause,
            *restart,
            *resume,
            "fi",
        ]
    warning = " Pgpool-II may take the restart for a failure." if running(stack, "pgpool") else ""
    if running(stack, "pg_autoctl"):
        warning += " The monitor may take the restart for a failure."
        warning += " A restart erases backup_directory, so this stops unless that is empty."
    return [
        *host_steps(f"Restart each standby in turn. This skips the primary.{warning}", standbys),
        *host_steps(
            f"Restart the primary. This skips the standbys. Writes pause until it is back.{warning}", primary
        ),
    ]


def parameter_steps(parameters: Mapping[str, Mapping[str, object]]) -> list[str]:
    """Return the steps that check that each host's `parameters` are in effect.

    If the parameters turn fsync on, the steps also run the ``sync`` command, to flush earlier writes to disk.
    """
    commands = {
        host: [
            _LOAD,
            *(shlex.join(["wait_for", "is_in_force", name, str(value)]) for name, value in values.items()),
            *(["sync"] if is_on(values.get("fsync")) else []),
        ]
        for host, values in parameters.items()
        if values
    }
    text = "Check that PostgreSQL uses the new values. ALTER SYSTEM or a node's own file can override them."
    return host_steps(text, commands, is_tested=True)

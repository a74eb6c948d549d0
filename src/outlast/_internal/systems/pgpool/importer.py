"""Imports pgpool.conf: the servers behind a Pgpool-II, its health checks and its connection pool.

Source: Pgpool-II documentation, "Server Configuration".
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.importers.assignments import Assignment
from outlast._internal.base.config.importers.base import Action, At, Source, is_secret, shown
from outlast._internal.deployment.formats.conf_units import as_number
from outlast._internal.deployment.formats.hba import REPLICATION
from outlast._internal.deployment.model.conf_files import settings_from
from outlast._internal.deployment.model.pgpool import PgpoolInstance
from outlast._internal.deployment.model.pgpool_values import NUMBERED_INTEGERS
from outlast._internal.deployment.releases import version_in
from outlast._internal.systems.pgpool.backend_numbers import renumbered_name, renumbered_value
from outlast._internal.systems.pgpool.defaults import PGPOOL
from outlast._internal.systems.pgpool.refusals import BACKEND_FLAGS, refusals
from outlast._internal.translate.conf_file import read_conf
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.listed_nodes import ListedServer, listed_nodes
from outlast._internal.translate.postgres import ONLY_PGPOOL, take_version
from outlast._internal.translate.records import NeededLogin

_BACKEND: Final = re.compile(r"backend_(hostname|port|weight|flag|application_name|data_directory)(\d+)")
_COMMANDS: Final = {
    "failover_command": "the lab uses Outlast's failover command, which fences the old primary without SSH",
    "follow_primary_command": "the lab uses Outlast's command, which rewinds and repoints the standbys",
    "follow_master_command": "the lab uses Outlast's command, which rewinds and repoints the standbys",
    "failback_command": "this program is not available in the lab",
    "recovery_1st_stage_command": "in the lab, rebuild a node with outlast reseed",
    "recovery_2nd_stage_command": "in the lab, rebuild a node with outlast reseed",
}
_FAILOVER: Final = ("pgpool", "failover_command")
_FAILOVER_COMMANDS: Final = ("failover_command", "follow_primary_command", "follow_master_command")
_RENAMED: Final = {
    "fail_over_on_backend_error": "failover_on_backend_error",
    "white_function_list": "read_only_function_list",
    "black_function_list": "write_function_list",
    "black_query_pattern_list": "primary_routing_query_pattern_list",
    "white_memqcache_table_list": "cache_safe_memqcache_table_list",
    "black_memqcache_table_list": "cache_unsafe_memqcache_table_list",
}
"""The current names of some renamed settings. Source: release notes of Pgpool-II 4.0 and 4.2."""

_RANKS: Final = re.compile(r"/failover\.sh %d %P((?: [\w-]+=[0-9]{1,3})+)$")
"""Matches the failover command that ``outlast export`` writes, and captures the node priorities."""
_CHECK_TIMES: Final = (
    "health_check_period",
    "health_check_timeout",
    "health_check_retry_delay",
    "connect_timeout",
)
_DEFAULTS: Final = (
    *_CHECK_TIMES,
    *("health_check_max_retries", "failover_on_backend_error", "search_primary_node_timeout"),
    "statement_level_load_balance",
)
"""Settings whose default in a lab can differ from Pgpool-II's own default.

If the imported file omits one of them, the import sets it explicitly to Pgpool-II's default.
"""
_WATCHDOG_DEFAULTS: Final = ("wd_interval", "wd_heartbeat_keepalive", "wd_heartbeat_deadtime")
_WATCHDOG_TIMING: Final = re.compile(
    r"wd_(interval|heartbeat_(keepalive|deadtime)|life_point|lifecheck_method|remove_shutdown_nodes|\w+_removal_timeout)"
)
_LOGS: Final = ("log_destination", "log_directory", "log_filename", "logging_collector", "logdir")
_OURS: Final = (
    *(
        "listen_addresses",
        "port",
        "socket_dir",
        "unix_socket_directories",
        "pcp_listen_addresses",
        "pcp_port",
    ),
    *("pcp_socket_dir", "pid_file_name", "wd_ipc_socket_dir", "work_dir", "memqcache_oiddir"),
    *("unix_socket_group", "unix_socket_permissions"),
)
_CHECKED_AS: Final = (
    *(
        "sr_check_user",
        "sr_check_database",
        "health_check_user",
        "health_check_database",
    ),
    *("lifecheck_user", "recovery_user"),
)
_GONE: Final = (
    "replication_mode",
    "master_slave_mode",
    "master_slave_sub_mode",
    "replicate_select",
    "insert_lock",
)


class PgpoolImporter:
    """Reads a pgpool.conf."""

    name = "pgpool"
    rank = 50
    refusals = staticmethod(refusals)

    def fits(self, source: Source) -> bool:
        """Return whether the file names a backend, or has another setting that only Pgpool-II has."""
        own = r"^[ \t]*(backend_hostname\d+|backend_clustering_mode|num_init_children|sr_check_period)[ \t]*="
        return re.search(own, source.text, re.M) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Import the backends as nodes, and Pgpool-II's settings."""
        with draft.copy_of(self.name, At(source.file, None, "")):
            self._take(source, draft)

    def _take(self, source: Source, draft: Draft) -> None:
        lines = read_conf(source, draft, "pgpool")
        values = {name: line.value for name, line in lines.items()}
        config = PgpoolInstance(settings_from(values, "pgpool", source.file))
        at = lines["backend_hostname0"].at if "backend_hostname0" in lines else At(source.file, None, "")
        draft.claim("pgpool", 7, at)
        is_manager = (draft.options.system or draft.system) == "pgpool"
        _check_mode(draft, lines, config)
        numbers = _take_backends(draft, lines, is_manager=is_manager)
        if not is_manager:
            manager = draft.options.system or draft.system
            draft.warn(
                at,
                f"a {manager} lab does not run Pgpool-II, so only the backends are imported from this file",
                replaces="routing",
            )
            return
        draft.service("pgpool", "pgpool", at)
        draft.server_list = at if numbers else draft.server_list
        has_watchdog = _take_watchdog(draft, lines.get("use_watchdog"), config)
        if not config.has_failover_command:
            _take_missing_failover(draft, At(at.file, None, "failover_command"))
        _note_missing(draft, config, At(source.file, None, ""))
        for line in lines.values():
            is_superseded = _RENAMED.get(line.name) in lines
            if is_superseded:
                draft.leave_out(line.at, f"superseded by {_RENAMED[line.name]}", harmless=True)
            elif has_watchdog and _WATCHDOG_TIMING.fullmatch(line.name):
                draft.take(line.at, ("pgpool", line.name), line.value)
            elif not _BACKEND.fullmatch(line.name) and line.name != "use_watchdog":
                _setting(draft, line, numbers, config)
        for name in (*_DEFAULTS, *(_WATCHDOG_DEFAULTS if has_watchdog else ())):
            draft.default(("pgpool", name), PGPOOL.defaults[name], "Pgpool-II's default")
        if str({**draft.defaults, **draft.settings}["pgpool", "health_check_period"][0]) == "0":
            draft.warn(
                lines["health_check_period"].at if "health_check_period" in lines else At(at.file, None, ""),
                "health_check_period is 0, so Pgpool-II detects a failed server only when a client uses it",
                harmless=True,
            )


def _take_missing_failover(draft: Draft, at: At) -> None:
    """Let the lab promote no standby either, unless something that was not read may do that in the user's cluster."""
    text = "failover_command is not set or does nothing, so your Pgpool-II never promotes a standby"
    lacks_include = any(note.action is Action.LEFT_OUT and note.at.key == "include" for note in draft.notes)
    if ONLY_PGPOOL in draft.supplied and draft.options.system is None and not lacks_include:
        draft.take(at, _FAILOVER, "/bin/true")
        draft.warn(
            at, f"{text}; to test it with Outlast's failover command, add --system pgpool", harmless=True
        )
    else:
        advice = "if another cluster manager handles failover, specify it with --system"
        draft.warn(at, f"{text}, but the lab's does; {advice}", replaces="failover")


def _note_missing(draft: Draft, config: PgpoolInstance, at: At) -> None:
    """Record the replication login, and a difference from the lab for some settings that the user's file lacks."""
    draft.logins.append(NeededLogin("replication", REPLICATION, None))
    if not config["listen_addresses"]:
        draft.differ(
            at, "listen_addresses is not set, so it is localhost", "the lab's Pgpool-II accepts all clients"
        )
    if (
        len(draft.nodes) > 2
        and _FAILOVER not in draft.settings
        and not (config.value("follow_primary_command") or config.value("follow_master_command"))
    ):
        draft.differ(
            at, "follow_primary_command is not set", _COMMANDS["follow_primary_command"], replaces="failover"
        )
    if not config["sr_check_user"].text:
        draft.differ(
            at, "sr_check_user is not set", "in the lab, Pgpool-II connects to the servers as the superuser"
        )


def _value(lines: Mapping[str, Assignment], name: str) -> str:
    return lines[name].value.lower() if name in lines else ""


def _check_mode(draft: Draft, lines: Mapping[str, Assignment], config: PgpoolInstance) -> None:
    """Check that the clustering mode is streaming replication.

    Any other mode raises ConfigError, with two exceptions: if the mode is ``raw`` or ``--system`` was given, a
    warning is recorded instead.
    """
    if line := lines.get("backend_clustering_mode"):
        mode = line.value.lower()
    elif config.is_on("replication_mode"):
        line, mode = lines["replication_mode"], "native_replication"
    elif line := lines.get("master_slave_mode"):
        mode = _value(lines, "master_slave_sub_mode") or "stream" if config.is_on(line.name) else "raw"
    if line is None or mode in ("streaming_replication", "stream"):
        return
    text = f"the clustering mode is {shown(mode)}, but labs support only streaming_replication"
    if mode != "raw" and draft.options.system is None:
        raise line.at.error(
            text, hint="pass --system pgpool to import the servers as a primary and its standbys"
        )
    draft.warn(line.at, text)


def _take_backends(draft: Draft, lines: Mapping[str, Assignment], *, is_manager: bool) -> dict[int, int]:
    """Import the backends as nodes. Return each one's number in the lab, by its number in the file."""
    backends: dict[int, dict[str, Assignment]] = {}
    for line in lines.values():
        if match := _BACKEND.fullmatch(line.name):
            backends.setdefault(int(match[2]), {})[match[1]] = line
    servers = {}
    for number, parts in sorted(backends.items()):
        host = _value(parts, "hostname")
        if host and not re.search("haproxy|bouncer", host):
            servers[number] = _server(parts)
            continue
        for line in parts.values():
            draft.leave_out(line.at, f"backend {number} does not specify a PostgreSQL server", harmless=True)
        if host:
            draft.warn(
                parts["hostname"].at, f"{shown(host)} appears to be a proxy, so it is not imported as a node"
            )
    nodes = listed_nodes(draft, [list(servers.values())])
    for place, (number, server) in enumerate(servers.items()):
        node, parts = nodes[server], backends[number]
        draft.expect_unique(server.at, f"the backend {node.name} in {server.at.file}")
        draft.accept(
            server.at, f"the node {node.name} (Pgpool-II backend {number})", key=("nodes", node.name)
        )
        for part, line in parts.items():
            if part == "port":
                action = Action.TAKEN if line.value == "5432" else Action.CHANGED
                draft.note(
                    line.at,
                    action,
                    "in the lab, each server listens on port 5432 on a separate host",
                    harmless=True,
                )
            elif part == "application_name":
                draft.accept(line.at, "used as the node name")
            elif part == "data_directory":
                version = version_in(line.value)
                if version and ("production_version",) not in draft.settings:
                    take_version(draft, version, line.at)
                else:
                    draft.leave_out(line.at, "the lab uses its own file locations", harmless=True)
            elif part != "hostname" and is_manager:
                value = _flags(line) if part == "flag" else line.value
                why = "" if value == line.value else f"the file has {shown(line.value)}"
                draft.take(line.at, ("pgpool", f"backend_{part}{place}"), value, why=why, harmless=True)
        if is_manager:
            node.tags["node_id"] = place
        is_primary = re.search("always_(primary|master)", _value(parts, "flag")) is not None
        if is_primary and not any(other.role == "primary" for other in draft.nodes):
            node.role = "primary"
            if is_manager:
                draft.warn(
                    parts["flag"].at,
                    "Pgpool-II sends writes to this backend even after a failover",
                    harmless=True,
                )
    return {number: place for place, number in enumerate(servers)}


def _server(parts: Mapping[str, Assignment]) -> ListedServer:
    hostname, port = parts["hostname"], parts.get("port")
    if port is not None and not re.fullmatch("[0-9]{1,5}", port.value):
        raise port.at.error(f"must be a port number, got {shown(port.value)}")
    name = parts["application_name"].value if "application_name" in parts else ""
    host = "localhost" if hostname.value.startswith("/") else hostname.value
    return ListedServer(hostname.at, name, host, int(port.value) if port else 5432)


def _flags(line: Assignment) -> str:
    flags = line.value.upper().replace("ALWAYS_MASTER", "ALWAYS_PRIMARY") or BACKEND_FLAGS[0]
    if not set(flags.split("|")) <= set(BACKEND_FLAGS):
        raise line.at.error(
            f"must contain only the flags {', '.join(BACKEND_FLAGS)}, got {shown(line.value)}"
        )
    return flags


def _take_watchdog(draft: Draft, line: Assignment | None, config: PgpoolInstance) -> bool:
    """Add a Pgpool-II service for each watchdog member after the first. Return whether there are several members."""
    if line is None:
        return False
    if not config.is_on(line.name):
        draft.accept(line.at, "the watchdog is off, so the lab runs a single Pgpool-II instance")
        return False
    count = len(config.watchdog_members) or 1 + len(config.numbered("other_pgpool_hostname"))
    if count < 2:
        draft.leave_out(line.at, "the watchdog has only one member")
        draft.warn(
            line.at, "the file lists only one watchdog member, so the lab runs a single Pgpool-II instance"
        )
        return False
    for number in range(2, count + 1):
        if sum(kind == "pgpool" for kind, _ in draft.services.values()) < count:
            draft.services[f"pgpool-{number}"] = ("pgpool", line.at)
    draft.accept(line.at, f"a watchdog with {count} Pgpool-II instances")
    return True


def _in_units(line: Assignment) -> str:
    """Return a health check's setting as a whole number in its own unit."""
    limits = NUMBERED_INTEGERS[line.name]
    if not limits.accepts(line.value):
        raise line.at.error(f"must be an integer, got {shown(line.value)}")
    return str(as_number(line.value, limits.unit))


def _setting(draft: Draft, line: Assignment, numbers: Mapping[int, int], config: PgpoolInstance) -> None:
    name, at = line.name, line.at
    if name == "failover_command" and (ranks := _RANKS.search(line.value)):
        priorities = {node: int(rank) for node, rank in re.findall(r"(\S+)=(\d+)", ranks[1])}
        for node in draft.nodes:
            node.priority = priorities.get(node.name, node.priority)
        draft.accept(at, "used as the node priorities")
        draft.differ(at, name, _COMMANDS[name], replaces="failover")
    elif name in _COMMANDS:
        if line.value:
            is_replaced = name in _FAILOVER_COMMANDS and _FAILOVER not in draft.settings
            draft.leave_out(at, _COMMANDS[name], replaces="failover" if is_replaced else None)
    elif is_secret(name) and name != "enable_pool_hba":
        draft.leave_out(at, "the lab generates its own passwords and keys", harmless=True)
    elif name in _OURS:
        draft.leave_out(
            at,
            "the lab uses its own listen addresses and file locations for Pgpool-II",
            harmless=name != "listen_addresses" or line.value in ("*", "0.0.0.0"),
        )
    elif name in _LOGS:
        draft.leave_out(
            at, "the lab configures logging itself; view the logs with outlast logs", harmless=True
        )
    elif name == "enable_pool_hba":
        draft.leave_out(at, "in the lab, Pgpool-II always requires password authentication", harmless=True)
    elif name.rstrip("0123456789") in _CHECKED_AS:
        draft.leave_out(
            at, "in the lab, Pgpool-II connects to the servers as the superuser", harmless=not line.value
        )
    elif name.startswith(
        ("wd_", "hostname", "pgpool_port", "heartbeat_", "other_", "delegate_", "if_", "arping_", "trusted_")
    ):
        draft.leave_out(
            at,
            "the lab uses its own watchdog addresses and commands",
            harmless=not config.is_on("use_watchdog") or not line.value,
        )
    elif name == "backend_clustering_mode":
        note = draft.accept if line.value == "streaming_replication" else draft.change
        note(at, "the lab's servers use streaming replication")
    elif name in _GONE:
        draft.leave_out(
            at, "Pgpool-II 4.2 replaced this parameter with backend_clustering_mode", harmless=True
        )
    elif name.startswith("ssl"):
        draft.leave_out(
            at,
            "the lab does not use your certificates; set tls=on to generate test certificates",
            harmless=name != "ssl" or not config.is_on(name),
        )
    elif name in (*_CHECK_TIMES, "health_check_max_retries"):
        draft.take(at, ("pgpool", name), _in_units(line))
    elif line.value == "" or "/" in line.value:
        draft.leave_out(
            at,
            "the value is empty" if line.value == "" else "this path does not exist in the lab",
            harmless=not line.value,
        )
    elif name in _RENAMED:
        draft.take(
            at,
            ("pgpool", _RENAMED[name]),
            line.value,
            why=f"{name} is the former name of this setting",
            harmless=True,
        )
    else:
        _take_renumbered(draft, line, numbers)


def _take_renumbered(draft: Draft, line: Assignment, numbers: Mapping[int, int]) -> None:
    """Import a setting, with the lab's number for each backend that it refers to."""

    def new_number(number: int) -> int | None:
        return numbers.get(number) if numbers else number  # a partial file may list no backends

    name = renumbered_name(line.name, new_number)
    if name is None:
        draft.leave_out(line.at, "its backend does not specify a PostgreSQL server", harmless=True)
        return
    value = renumbered_value(name, line.value, new_number)
    if (name, value) == (line.name, line.value):
        draft.take(line.at, ("pgpool", name), value)
    else:
        why = "the lab numbers its backends from 0, without gaps"
        draft.take(line.at, ("pgpool", name), value, why=why, harmless=True)

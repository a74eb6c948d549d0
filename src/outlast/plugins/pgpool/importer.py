"""pgpool.conf: the servers behind a Pgpool-II, its health checks and its pool.

Source: Pgpool-II documentation, "Server Configuration".
"""

from __future__ import annotations

import re
from typing import Final

from outlast.config.importers.assignments import Assignment, assignments
from outlast.config.importers.base import At, Source, is_secret, shown
from outlast.plugins.pgpool.refusals import refusals
from outlast.plugins.postgres.importers.draft import Draft

_BACKEND: Final = re.compile(r"backend_(hostname|port|weight|flag|application_name|data_directory)(\d+)")
_COMMANDS: Final = {
    "failover_command": "Outlast's own command replaces it, and fences the old primary without SSH",
    "follow_primary_command": "Outlast's own command replaces it: the others are rewound and follow",
    "follow_master_command": "Outlast's own command replaces it: the others are rewound and follow",
    "failback_command": "a program on your machines, which the lab does not have",
    "recovery_1st_stage_command": "outlast reseed copies a node",
    "recovery_2nd_stage_command": "outlast reseed copies a node",
}
_RENAMED: Final = {
    "white_function_list": "read_only_function_list",
    "black_function_list": "write_function_list",
    "black_query_pattern_list": "primary_routing_query_pattern_list",
    "white_memqcache_table_list": "cache_safe_memqcache_table_list",
    "black_memqcache_table_list": "cache_unsafe_memqcache_table_list",
}
"""What Pgpool-II 4.2 and 4.3 call otherwise. Source: release notes of Pgpool-II 4.2."""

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
        """It names a backend."""
        return re.search(r"^\s*backend_hostname\d+\s*=", source.text, re.M) is not None

    def read(self, source: Source, draft: Draft) -> None:
        """Take the backends as nodes and what Pgpool-II does with them."""
        lines = list(assignments(source))
        draft.claim("pgpool", 7, At(source.file, None, ""))
        draft.service("pgpool", "pgpool", At(source.file, None, ""))
        backends: dict[int, dict[str, Assignment]] = {}
        for line in lines:
            if match := _BACKEND.fullmatch(line.name):
                backends.setdefault(int(match[2]), {})[match[1]] = line
        for number, parts in sorted(backends.items()):
            _backend(draft, number, parts)
        for line in lines:
            if not _BACKEND.fullmatch(line.name):
                _setting(draft, line)
        if not any(line.name == "health_check_period" for line in lines):
            draft.change(
                At(source.file, None, "health_check_period"),
                "without it Pgpool-II checks no server and nothing fails over, so the profile's checks apply",
            )


def _backend(draft: Draft, number: int, parts: dict[str, Assignment]) -> None:
    hostname = parts.get("hostname")
    if hostname is None:
        for line in parts.values():
            draft.leave_out(line.at, f"backend {number} has no hostname")
        return
    port = parts.get("port")
    name = parts["application_name"].value if "application_name" in parts else ""
    text = port.value if port is not None else "5432"
    if not text.isdecimal():
        assert port is not None
        raise port.at.error(f"must be a port, got {shown(text)}")
    host = hostname.value if not hostname.value.startswith("/") else ""
    node = draft.node(name or ("" if re.fullmatch(r"[\d.]*", host) else host), host, int(text), hostname.at)
    node.tags["node_id"] = number
    draft.accept(hostname.at, f"the node {node.name}, Pgpool-II's {number}")
    if port is not None:
        say = draft.accept if text == "5432" else draft.change
        say(port.at, "the lab's servers listen on port 5432, each on its own host")
    for part, reason in (("data_directory", "the lab decides where its files are"),):
        if part in parts:
            draft.leave_out(parts[part].at, reason)
    if "application_name" in parts:
        draft.accept(parts["application_name"].at, "the node's name")
    for part in ("weight", "flag"):
        if part in parts:
            line = parts[part]
            draft.take(line.at, ("pgpool", line.name), line.value)


def _setting(draft: Draft, line: Assignment) -> None:
    name, at = line.name, line.at
    if name in _COMMANDS:
        if line.value:
            draft.leave_out(at, _COMMANDS[name])
    elif is_secret(name) and name != "enable_pool_hba":
        draft.leave_out(at, "a password or key: the lab generates its own")
    elif name in _OURS:
        draft.leave_out(at, "the lab decides where its Pgpool-II listens and keeps its files")
    elif name in _LOGS:
        draft.leave_out(at, "outlast logs shows what it writes")
    elif name == "enable_pool_hba":
        draft.leave_out(at, "the lab's Pgpool-II always asks for passwords")
    elif name in _CHECKED_AS:
        draft.leave_out(at, "the lab's Pgpool-II logs in to its servers as the superuser")
    elif name == "use_watchdog":
        if line.value.lower() in ("on", "true", "yes", "1"):
            draft.leave_out(at, "an import has one Pgpool-II; the preset pgpool-watchdog has three")
        else:
            draft.accept(at, "off, as with one Pgpool-II in a lab")
    elif name.startswith(
        ("wd_", "hostname", "pgpool_port", "heartbeat_", "other_", "delegate_", "if_", "arping_", "trusted_")
    ):
        draft.leave_out(at, "for the watchdog, which needs several Pgpool-II")
    elif name == "backend_clustering_mode":
        if line.value == "streaming_replication":
            draft.accept(at, "the lab's servers use streaming replication")
        else:
            draft.change(
                at, f"streaming_replication, not {shown(line.value)}: the lab's servers replicate themselves"
            )
    elif name in _GONE:
        draft.leave_out(at, "Pgpool-II 4.2 replaced it with backend_clustering_mode")
    elif name.startswith("ssl"):
        draft.leave_out(at, "the lab does not have your certificates; tls=on generates some")
    elif name == "include":
        draft.leave_out(at, "import that file too")
    elif line.value == "" or "/" in line.value:
        draft.leave_out(at, "it is empty" if line.value == "" else "a path on your machines")
    elif name in _RENAMED:
        draft.take(at, ("pgpool", _RENAMED[name]), line.value, why=f"{name} until Pgpool-II 4.1")
    else:
        draft.take(at, ("pgpool", name), line.value)

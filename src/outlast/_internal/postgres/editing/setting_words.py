"""Names Outlast's settings as the files of the cluster's own programs do."""

from __future__ import annotations

from typing import Final

_PARAMETER: Final = "postgresql.parameters."
_FORMS: Final = {
    "patroni": "{}: {}",
    "haproxy": "{} {}",
    "pgbouncer": "{} = {}",
    "pgpool": "{} = {}",
    "repmgr": "{} = {}",
    "pg_auto_failover": "{} = {}",
}
"""How each program's file states a setting, by the first part of its key."""
_OF_PATRONI: Final = {
    "sync=off": "synchronous_mode: false",
    "sync=on": "synchronous_mode: true",
    "sync=strict": "synchronous_mode: true, synchronous_mode_strict: true",
    "sync=quorum": "synchronous_mode: quorum",
    "watchdog=true": "a watchdog device",
}
_OF_ANY_MANAGER: Final = {
    "sync=off": "asynchronous replication",
    "sync=on": "synchronous replication",
    "sync=strict": "strictly synchronous replication",
    "sync=quorum": "quorum commit",
    "fsync=true": "fsync = on",
    "haproxy.shutdown_sessions=true": "on-marked-down shutdown-sessions",
}


def as_in_files(key: str, value: str, manager: str) -> str:
    """Return a setting in the form of its program's file, or else as ``--set`` takes it."""
    assignment = f"{key}={value}"
    is_patroni = manager == "patroni"
    if is_patroni and assignment in _OF_PATRONI:
        return _OF_PATRONI[assignment]
    if is_patroni and key == "sync_standbys":
        return f"synchronous_node_count: {value}"
    if assignment in _OF_ANY_MANAGER:
        return _OF_ANY_MANAGER[assignment]
    if key.startswith(_PARAMETER):
        return f"{key.removeprefix(_PARAMETER)}{': ' if is_patroni else ' = '}{value}"
    program, _, name = key.partition(".")
    return _FORMS[program].format(name, value) if name and program in _FORMS else assignment


def describe_cluster(cluster: str) -> str:
    """Return the stored description of a cluster without Outlast's own names for its parts."""
    name, _, description = cluster.partition(": ")
    if name == "managed" and description.startswith("streaming"):
        name = "an imitation of a managed database"
        description = description.replace("streaming", "streaming replication", 1)
    parts = [_OF_ANY_MANAGER.get(part, part) for part in description.split(", ")]
    return f"{name}: {', '.join(parts)}".replace("as-written", "your own files") if description else cluster

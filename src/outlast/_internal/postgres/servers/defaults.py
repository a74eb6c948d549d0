"""The defaults of PostgreSQL and pgBackRest. Source: ``postgres -C``, ``pgbackrest help`` and their manuals."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings
from outlast._internal.postgres.backups import pgbackrest
from outlast._internal.postgres.backups.backup import ARCHIVE_TIMEOUT
from outlast._internal.postgres.backups.backup_options import global_options
from outlast._internal.postgres.backups.pgbackrest import PGBACKREST_SECTION
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.server import conninfo
from outlast._internal.postgres.servers.settings import POSTGRES_PORT, REPLICATOR, text

CONNECT_TIMEOUT: Final = "primary_conninfo.connect_timeout"
_SERVER: Final = {
    "archive_mode": "off",
    "archive_timeout": "0",
    "checkpoint_timeout": "5min",
    "fsync": "on",
    "full_page_writes": "on",
    "hot_standby": "on",
    "hot_standby_feedback": "off",
    "log_line_prefix": "%m [%p] ",
    "logging_collector": "off",
    "log_file_mode": "0600",
    "max_connections": "100",
    "max_locks_per_transaction": "64",
    "max_prepared_transactions": "0",
    "max_replication_slots": "10",
    "max_slot_wal_keep_size": "-1",
    "max_standby_streaming_delay": "30s",
    "max_wal_senders": "10",
    "max_wal_size": "1GB",
    "max_worker_processes": "8",
    "recovery_min_apply_delay": "0",
    "shared_buffers": "128MB",
    "shared_preload_libraries": "",
    "ssl": "off",
    "synchronous_commit": "on",
    "synchronous_standby_names": "",
    "track_commit_timestamp": "off",
    "wal_keep_size": "0",
    "wal_level": "replica",
    "wal_log_hints": "off",
    "wal_receiver_timeout": "60s",
    "wal_retrieve_retry_interval": "5s",
    "wal_sender_timeout": "60s",
    CONNECT_TIMEOUT: "0",
}
_FAILOVER: Final = (
    "fsync",
    "synchronous_commit",
    "wal_sender_timeout",
    "wal_receiver_timeout",
    "wal_retrieve_retry_interval",
    "synchronous_standby_names",
    CONNECT_TIMEOUT,
    "max_slot_wal_keep_size",
    "recovery_min_apply_delay",
    "wal_keep_size",
    "wal_log_hints",
)
_WIRING: Final = (
    r"cluster_name|listen_addresses|unix_socket_directories|ssl_(cert|key|ca)_file|outlast\.node|archive_command"
    r"|include(_if_exists)?|log_directory|log_filename"
)

PGBACKREST: Final = DefaultsTable(
    "pgBackRest",
    {**pgbackrest.OPTIONS, "log-level-console": "warn", "log-level-file": "info", "log-level-stderr": "warn"},
    wiring="(repo1|lock|spool)-path",
    rank=1,
)


def server_table(major: int) -> DefaultsTable:
    """Return the defaults of a major version of PostgreSQL."""
    changed = {
        "password_encryption": "scram-sha-256" if major >= 14 else "md5",
        "log_checkpoints": text(major >= 15),
        "data_checksums": text(major >= 18),
    }
    return DefaultsTable("PostgreSQL", {**_SERVER, **changed}, _FAILOVER, _WIRING)


def rendered_server(
    spec: ClusterSpec, parameters: Mapping[str, str], table: DefaultsTable
) -> RenderedSettings:
    """Return the settings with which a lab runs its PostgreSQL servers, and which of them the user set.

    ``parameters`` are the postgresql.conf values that the cluster's system generates.
    """
    given = POSTGRESQL.of(spec).parameters
    # In a running lab's spec, Outlast's archiving parameters have been merged into the user's parameters. Filter
    # them out, so that they are not reported as set by the user.
    archive = {"archive_mode": "on", "archive_timeout": ARCHIVE_TIMEOUT} if spec.backup else {}
    stated = {name for name, value in given.items() if archive.get(name) != value}
    stated |= {"fsync", "ssl", "synchronous_standby_names"} | (
        set() if spec.checksums else {"data_checksums"}
    )
    return RenderedSettings(table, {**parameters, "data_checksums": text(spec.checksums)}, stated)


def standby_connection() -> dict[str, str]:
    """Return the options with which a standby that Outlast sets up connects to its primary."""
    options = conninfo_to_dict(conninfo("primary", POSTGRES_PORT, REPLICATOR))
    return {
        f"primary_conninfo.{name}": str(value)
        for name, value in options.items()
        if name not in ("host", "port", "user")
    }


def rendered_backup(spec: ClusterSpec) -> RenderedSettings:
    """Return the settings of pgBackRest."""
    return RenderedSettings(PGBACKREST, global_options(spec, Path()), PGBACKREST_SECTION.of(spec))


def rendered_node(spec: ClusterSpec, parameters: Mapping[str, str], major: int) -> RenderedSettings:
    """Return the settings of a PostgreSQL server that Outlast starts itself, including its replication connection.

    Systems call this from ``rendered_programs``, so that reports can list the settings that differ from
    PostgreSQL's defaults.
    """
    return rendered_server(spec, {**parameters, **standby_connection()}, server_table(major))

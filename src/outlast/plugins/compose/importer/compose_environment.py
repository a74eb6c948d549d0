"""Environment variables that images of PostgreSQL and its balancers make settings of.

Source: documentation of the images of Patroni, Spilo, pg_auto_failover, Bitnami, edoburu/pgbouncer and PostgreSQL.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from outlast.config.importers.base import At
from outlast.plugins.postgres.importers.draft import Draft, DraftNode, cluster_name, host_and_port, words_of
from outlast.plugins.postgres.importers.postgres import take_parameters, take_version, why_no_user

_ETCD_HOSTS: Final = (
    *("PATRONI_ETCD3_HOSTS", "PATRONI_ETCD3_HOST", "PATRONI_ETCD_HOSTS", "PATRONI_ETCD_HOST"),
    *("ETCD3_HOSTS", "ETCD3_HOST", "ETCD_HOSTS", "ETCD_HOST", "ETCDCTL_ENDPOINTS"),
)
_DATABASES: Final = ("POSTGRES_DB", "POSTGRESQL_DATABASE", "PGDATABASE")
_USERS: Final = ("POSTGRES_USER", "POSTGRESQL_USERNAME", "PGUSER")
_PGPOOL: Final[Mapping[str, str]] = {
    "PGPOOL_ENABLE_LOAD_BALANCING": "load_balance_mode",
    "PGPOOL_ENABLE_STATEMENT_LOAD_BALANCING": "statement_level_load_balance",
} | {
    f"PGPOOL_{name.upper()}": name
    for name in (
        *(
            "num_init_children",
            "max_pool",
            "reserved_connections",
            "child_max_connections",
            "child_life_time",
        ),
        *("client_idle_limit", "connection_life_time", "disable_load_balance_on_write", "sr_check_period"),
        *(
            "health_check_period",
            "health_check_timeout",
            "health_check_max_retries",
            "health_check_retry_delay",
        ),
        "failover_on_backend_error",
    )
}
_PGBOUNCER: Final = (
    *("pool_mode", "default_pool_size", "min_pool_size", "reserve_pool_size", "reserve_pool_timeout"),
    *("max_client_conn", "max_db_connections", "max_user_connections", "max_prepared_statements"),
    *("query_wait_timeout", "server_idle_timeout", "server_lifetime", "idle_transaction_timeout"),
)


def take_node_variable(
    draft: Draft, node: DraftNode, hosts: set[str], at: At, assignment: tuple[str, str]
) -> bool:
    """Take a variable of a container that is a node; return whether an image makes a setting of it.

    hosts: what the container is called. assignment: the variable's name and value.
    """
    key, value = assignment
    if key in ("PATRONI_SCOPE", "SCOPE") and value:
        draft.take(at, ("name",), cluster_name(value))
    elif key in ("PATRONI_NAME", "REPMGR_NODE_NAME"):
        draft.accept(at, f"the node {node.name}")
    elif key in _ETCD_HOSTS and value:
        for host in words_of(value):
            name, port = host_and_port(host, 2379)
            draft.dcs.setdefault(f"{name}:{port}", at)
        draft.accept(at, f"dcs: {len(draft.dcs)} members of etcd")
    elif key == "PATRONI_POSTGRESQL_CONNECT_ADDRESS":
        node.hosts.add(host_and_port(value, 5432)[0])
        draft.accept(at, f"the node {node.name}")
    elif key in _DATABASES:
        if re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}", value) and value != "postgres":
            draft.take(at, ("database",), value)
        else:
            draft.leave_out(at, "every lab has that database, or cannot have one of that name")
    elif key in _USERS:
        reason = why_no_user(draft, value)
        draft.leave_out(at, reason) if reason else draft.take(at, ("user",), value)
    elif key in ("PGVERSION", "PG_VERSION", "PG_MAJOR"):
        number = re.match(r"9\.\d|[1-9]\d(\.\d{1,2})?", value)
        take_version(draft, number[0] if number else None, at)
    else:
        return _take_role(draft, node, hosts, at, assignment)
    return True


def _take_role(draft: Draft, node: DraftNode, hosts: set[str], at: At, assignment: tuple[str, str]) -> bool:
    """Take a variable of Bitnami's images: who starts as the primary, and how the servers replicate."""
    key, value = assignment
    if key == "REPMGR_PRIMARY_HOST":
        if value in hosts:
            node.role = "primary"
        draft.accept(at, f"{value} starts as the primary")
    elif key == "POSTGRESQL_REPLICATION_MODE":
        node.role = "primary" if value in ("master", "primary") else None
        draft.accept(at, f"{node.name} starts as the {node.role or 'standby'}")
    elif key == "POSTGRESQL_NUM_SYNCHRONOUS_REPLICAS" and value not in ("", "0"):
        draft.take(at, ("sync",), "on")
    elif key in ("POSTGRESQL_MAX_CONNECTIONS", "POSTGRESQL_SHARED_PRELOAD_LIBRARIES") and value:
        name = key.removeprefix("POSTGRESQL_").lower()
        libraries = ",".join(library for library in words_of(value) if library != "repmgr")
        take_parameters(draft, {name: libraries}, lambda _: at)
    else:
        return False
    return True


def take_service_variable(draft: Draft, kind: str, at: At, key: str, value: str) -> bool:
    """Take a variable of a Pgpool-II's or a PgBouncer's container; return whether it is a setting of theirs."""
    if kind == "pgpool":
        name = _PGPOOL.get(key, "")
    else:
        name = key.removeprefix("PGBOUNCER_").lower() if kind == "pgbouncer" else ""
        name = name if name in _PGBOUNCER else ""
    if not name or not value:
        return False
    draft.take(at, (kind, name), {"yes": "on", "no": "off"}.get(value.lower(), value))
    return True

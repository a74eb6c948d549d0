"""The base PostgreSQL parameters and pg_hba.conf rules of a lab's servers, which a cluster manager may adapt."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.lab.hosts import certificates
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers import access
from outlast._internal.postgres.servers.server import NODE_SETTING, SOCKET_DIR

POSTGRES_PORT: Final = 5432
"""The port on which a lab's nodes serve clients."""
REPLICATOR: Final = access.REPLICATOR
"""The role that standbys connect as."""


def server_parameters(spec: ClusterSpec) -> dict[str, str]:
    """Return the parameters for postgresql.conf; user settings override defaults."""
    parameters = {
        "cluster_name": spec.name,
        "wal_level": "replica",
        "hot_standby": "on",
        "max_connections": "100",
        "max_wal_senders": "12",
        "max_replication_slots": "12",
        "max_prepared_transactions": "0",
        "max_locks_per_transaction": "64",
        "max_worker_processes": "8",
        "track_commit_timestamp": "off",
        "wal_log_hints": "on",  # pg_rewind requires this if data checksums are off.
        "wal_keep_size": "128MB",
        "shared_buffers": "64MB",
        "password_encryption": "scram-sha-256",
        "unix_socket_directories": SOCKET_DIR,
        "log_line_prefix": "%m [%p] ",
        "log_checkpoints": "off",
        # A standby whose slot does not exist on the primary yet retries after this interval. The default of 5 s would
        # delay the start of replication.
        "wal_retrieve_retry_interval": "500ms",
        "fsync": "on" if spec.fsync else "off",
        **tls_parameters(spec),
    }
    own = {name: text(value) for name, value in POSTGRESQL.of(spec).parameters.items()}
    if spec.system == "patroni" and "wal_keep_segments" in own:
        # PostgreSQL 13 removed this parameter, and Patroni converts it to wal_keep_size. A segment is 16 MB.
        kept = own.pop("wal_keep_segments")
        own.setdefault("wal_keep_size", f"{int(kept) * 16}MB" if kept.isdecimal() else kept)
    if own.get("log_directory", "").startswith("/"):
        own["log_directory"] = "../log"  # A host can write only inside its own directory.
    return {**parameters, **own}


def tls_parameters(spec: ClusterSpec) -> dict[str, str]:
    """Return the parameters that enable TLS, if it is on.

    The paths are relative to the data directory, so they stay valid when a base backup copies them to another host.
    """
    if not spec.tls:
        return {}
    own = f"../{certificates.POSTGRES_PEM}"
    return {
        "ssl": "on",
        "ssl_cert_file": own,
        "ssl_key_file": own,
        "ssl_ca_file": f"../{certificates.TRUSTED}",
    }


def tls_rules(spec: ClusterSpec) -> list[str]:
    """Return pg_hba.conf lines that reject plaintext and require a certificate for replication, or [] without TLS."""
    if not spec.tls:
        return []
    return [
        "hostnossl all,replication all all reject",
        f"hostssl replication all {spec.subnet} scram-sha-256 clientcert=verify-ca",
    ]


def own_parameters(spec: ClusterSpec, node: NodeSpec) -> dict[str, str]:
    """Return the parameters for a node whose server Outlast starts itself."""
    return {**server_parameters(spec), "listen_addresses": listen_addresses(node), NODE_SETTING: node.name}


def hba_lines(spec: ClusterSpec) -> list[str]:
    """Return pg_hba.conf: the user's lines, then password authentication for the lab's subnet."""
    return [*POSTGRESQL.of(spec).pg_hba, *tls_rules(spec), *access.own_rules(spec.subnet)]


def listen_addresses(node: NodeSpec) -> str:
    """Return a node's ``listen_addresses``: its address in the lab, and loopback."""
    return f"{node.address},127.0.0.1"


def text(value: object) -> str:
    """Return a setting's value as text, with ``on`` or ``off`` for a bool."""
    if isinstance(value, bool):
        return "on" if value else "off"
    return str(value)


def eligible(spec: ClusterSpec, primary: str) -> tuple[str, ...]:
    """Return the nodes that can be synchronous standbys of ``primary``, which excludes read-only nodes."""
    return tuple(node.name for node in spec.nodes if node.name != primary and node.role != "read-only")

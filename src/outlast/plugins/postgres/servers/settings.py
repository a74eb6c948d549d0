"""What every server of a cluster is told, whoever manages it."""

from __future__ import annotations

from typing import Final

from outlast.config.cluster import ClusterSpec, NodeSpec
from outlast.hosts import certificates
from outlast.plugins.postgres.section import POSTGRESQL
from outlast.plugins.postgres.servers import access
from outlast.plugins.postgres.servers.server import NODE_SETTING, SOCKET_DIR

POSTGRES_PORT: Final = 5432
"""The port of every server inside a lab."""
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
        "wal_log_hints": "on",  # pg_rewind needs it where there are no checksums
        "wal_keep_size": "128MB",
        "shared_buffers": "64MB",
        "password_encryption": "scram-sha-256",
        "unix_socket_directories": SOCKET_DIR,
        "log_line_prefix": "%m [%p] ",
        "log_checkpoints": "off",
        # A standby whose slot its leader has not made yet tries again after this long, not after 5 s.
        "wal_retrieve_retry_interval": "500ms",
        "fsync": "on" if spec.fsync else "off",
        **tls_parameters(spec),
    }
    own = {name: text(value) for name, value in POSTGRESQL.of(spec).parameters.items()}
    if spec.system == "patroni" and "wal_keep_segments" in own:
        # PostgreSQL 13 lost it, and Patroni converts it there; a segment has 16 MB.
        kept = own.pop("wal_keep_segments")
        own.setdefault("wal_keep_size", f"{int(kept) * 16}MB" if kept.isdecimal() else kept)
    if own.get("log_directory", "").startswith("/"):
        own["log_directory"] = (
            "../log"  # a host may write to its own folder alone, whatever the machine's are called
        )
    return {**parameters, **own}


def tls_parameters(spec: ClusterSpec) -> dict[str, str]:
    """Return the parameters that turn TLS on, if any. Paths are relative, so that they hold in a standby's copy."""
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
    """Return the lines of pg_hba.conf that refuse plaintext, and replication without a certificate; [] without TLS."""
    if not spec.tls:
        return []
    return [
        "hostnossl all,replication all all reject",
        f"hostssl replication all {spec.subnet} scram-sha-256 clientcert=verify-ca",
    ]


def own_parameters(spec: ClusterSpec, node: NodeSpec) -> dict[str, str]:
    """Return the parameters of one node's server, as it is started by us."""
    return {**server_parameters(spec), "listen_addresses": listen_addresses(node), NODE_SETTING: node.name}


def hba_lines(spec: ClusterSpec) -> list[str]:
    """Return pg_hba.conf: the user's lines, then password authentication for the lab's subnet."""
    return [*POSTGRESQL.of(spec).pg_hba, *tls_rules(spec), *access.own_rules(spec.subnet)]


def listen_addresses(node: NodeSpec) -> str:
    """Return where a node's server listens: in the lab, and on its own loopback."""
    return f"{node.address},127.0.0.1"


def text(value: object) -> str:
    """Return a setting's value as text, with ``on`` or ``off`` for a bool."""
    if isinstance(value, bool):
        return "on" if value else "off"
    return str(value)


def eligible(spec: ClusterSpec, primary: str) -> tuple[str, ...]:
    """Return the standbys that writes on primary may wait for: all but those that only serve reads."""
    return tuple(node.name for node in spec.nodes if node.name != primary and node.role != "read-only")

"""The standard roles of a lab's nodes, and their authentication rules."""

from __future__ import annotations

from typing import Final

SUPERUSER: Final = "postgres"
REPLICATOR: Final = "replicator"


def own_rules(subnet: str) -> list[str]:
    """Return Outlast's pg_hba.conf lines, which come after the user's and allow password logins from the entire lab."""
    return [
        "local all all scram-sha-256",
        "local replication all scram-sha-256",
        "host all all 127.0.0.1/32 scram-sha-256",
        f"host all all {subnet} scram-sha-256",
        f"host replication {REPLICATOR} 127.0.0.1/32 scram-sha-256",
        f"host replication {REPLICATOR} {subnet} scram-sha-256",
    ]

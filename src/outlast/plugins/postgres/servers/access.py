"""The roles that every server of a lab has, and the rules by which they log in."""

from __future__ import annotations

from typing import Final

SUPERUSER: Final = "postgres"
REPLICATOR: Final = "replicator"


def own_rules(subnet: str) -> list[str]:
    """Return the lines of pg_hba.conf that a lab's servers have after a person's: passwords for all of the lab."""
    return [
        "local all all scram-sha-256",
        "local replication all scram-sha-256",
        "host all all 127.0.0.1/32 scram-sha-256",
        f"host all all {subnet} scram-sha-256",
        f"host replication {REPLICATOR} 127.0.0.1/32 scram-sha-256",
        f"host replication {REPLICATOR} {subnet} scram-sha-256",
    ]

"""The versions that the user states for their hosts, under the names that reports use."""

from __future__ import annotations

from typing import Final

from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.releases import version_key
from outlast._internal.results.report.postgresql_version import RAN

LABELS: Final = {
    "patroni": "Patroni",
    "postgres": RAN,
    "etcd": "etcd",
    "consul": "Consul",
    "repmgrd": "repmgr",
    "pg_autoctl": "pg_auto_failover",
    "pgpool": "Pgpool-II",
    "pgbouncer": "PgBouncer",
    "haproxy": "HAProxy",
    "keepalived": "keepalived",
    "vip-manager": "vip-manager",
    "pgbackrest": "pgBackRest",
}


def stated_versions(stack: Stack) -> dict[str, str]:
    """Return the version of each program on the user's hosts. Differing versions are joined with commas."""
    found = {
        label: {host.versions[program] for host in stack.hosts if program in host.versions}
        for program, label in LABELS.items()
    }
    return {label: ", ".join(sorted(own, key=version_key)) for label, own in found.items() if own}

"""Generates haproxy.cfg and pgbouncer.ini for export to the user's own machines."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, ServiceSpec
from outlast._internal.lab.interfaces.base import HasHealthChecks, Role
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.postgres.routes.haproxy import config_text
from outlast._internal.postgres.routes.pgbouncer import pgbouncer_config

USERLIST: Final = "/etc/pgbouncer/userlist.txt"
_NO_HEALTH_CHECK: Final = (
    "# The health checks below use ports on 127.0.0.1, where an Outlast lab runs a service that reports each node's "
    "role.\n# Replace them with your own health check endpoints.\n"
)


def haproxy_files(spec: ClusterSpec, service: ServiceSpec, *, metrics: bool) -> dict[str, str]:
    """Return haproxy.cfg, with the system's health checks if it has any."""
    kind = system(spec.system)
    health_check = kind.health_check if isinstance(kind, HasHealthChecks) else None
    checks = {role: health_check(role) if health_check else None for role in (Role.PRIMARY, Role.STANDBY)}
    note = "" if health_check else _NO_HEALTH_CHECK
    return {"haproxy.cfg": note + config_text(spec, service, checks, metrics=metrics)}


def pgbouncer_files(spec: ClusterSpec, service: ServiceSpec, *, metrics: bool) -> dict[str, str]:
    """Return pgbouncer.ini. ``metrics`` is ignored, because PgBouncer has no endpoint for Prometheus."""
    return {
        "pgbouncer.ini": f"; User passwords are read from {USERLIST}.\n{pgbouncer_config(spec, service, USERLIST)}"
    }

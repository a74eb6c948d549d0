"""pg_auto_failover's defaults. Source: its documentation, "Configuring pg_auto_failover"."""

from __future__ import annotations

from dataclasses import replace
from typing import Final
from urllib.parse import parse_qsl, urlsplit

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.defaults import DefaultsTable, RenderedSettings
from outlast._internal.postgres.servers.defaults import rendered_server, server_table
from outlast._internal.postgres.servers.settings import text
from outlast._internal.systems.pg_auto_failover import settings
from outlast._internal.systems.pg_auto_failover.section import (
    KEEPER_DEFAULTS,
    MONITOR_DEFAULTS,
    PG_AUTO_FAILOVER,
)

_DEFAULTS: Final = {
    "node_considered_unhealthy_timeout": MONITOR_DEFAULTS["node_considered_unhealthy_timeout"],
    "primary_demote_timeout": MONITOR_DEFAULTS["primary_demote_timeout"],
    **KEEPER_DEFAULTS,
    **MONITOR_DEFAULTS,
    "mend_fast_forward": 0,
    "replication-quorum": "on",
    "monitor.tcp_user_timeout": 0,
    "monitor.keepalives_idle": "",
    "monitor.keepalives_interval": "",
    "monitor.keepalives_count": "",
}


def rendered(spec: ClusterSpec, major: int) -> list[RenderedSettings]:
    """Return the pg_auto_failover settings, and the PostgreSQL parameters of the data nodes and of the monitor."""
    # pg_auto_failover's monitor increases number-sync-standbys from 0 to 1 when a third node joins the replication
    # quorum, so the default depends on the number of such nodes.
    defaults = {**_DEFAULTS, "number-sync-standbys": int(len(settings.voters(spec)) > 2)}
    table = DefaultsTable(
        "pg_auto_failover",
        {name: str(value) for name, value in defaults.items()},
        tuple(defaults),
        r"monitor\.sslmode",
    )
    values = {
        **{name: str(value) for name, value in settings.pace(spec).items()},
        **{f"monitor.{name}": value for name, value in parse_qsl(urlsplit(settings.monitor_uri(spec)).query)},
        "replication-quorum": text(bool(settings.voters(spec))),
        "number-sync-standbys": str(settings.number_sync_standbys(spec)),
    }
    del values["monitor_keepalives"]  # listed as the options that it adds to the monitor's URI
    servers = server_table(major)
    monitor = replace(servers, program="PostgreSQL (monitor)")
    return [
        RenderedSettings(
            table, values, {*PG_AUTO_FAILOVER.of(spec), "replication-quorum", "number-sync-standbys"}
        ),
        rendered_server(spec, settings.node_parameters(spec), servers),
        RenderedSettings(monitor, settings.monitor_parameters(spec), ("fsync", "ssl")),
    ]

"""repmgr's defaults. Source: its documentation, "repmgr configuration" and "repmgrd setup and configuration"."""

from __future__ import annotations

from typing import Final

from outlast._internal.systems.repmgr import section, settings
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import ClusterSpec, DefaultsTable, RenderedSettings

_CONNECTION: Final = {
    "conninfo.tcp_user_timeout": "0",
    "conninfo.keepalives_idle": "",
    "conninfo.keepalives_interval": "",
    "conninfo.keepalives_count": "",
    "conninfo.keepalives": "1",
    "conninfo.connect_timeout": str(settings.CONNECT_TIMEOUT_S),
}
REPMGR: Final = DefaultsTable(
    "repmgr",
    {
        **{name: pg.text(value) for name, value in settings.DEFAULTS.items()},
        **_CONNECTION,
        "failover": "manual",
        "use_replication_slots": "no",
        "location": "default",
        "priority": "100",
    },
    (
        "reconnect_attempts",
        "reconnect_interval",
        *_CONNECTION,
        "monitor_interval_secs",
        "connection_check_type",
        "async_query_timeout",
        "failover",
        "failover_validation_command",
        "primary_visibility_consensus",
        "standby_disconnect_on_failover",
        "always_promote",
        *(name for name in settings.DEFAULTS if name.startswith("child_nodes_")),
    ),
    r"node_id|node_name|conninfo|data_directory|pg_bindir|pg_ctl_options|replication_user|(promote|follow)_command",
)


def rendered(spec: ClusterSpec, major: int) -> list[RenderedSettings]:
    """Return the repmgr and PostgreSQL settings that a lab writes into the initial primary's configuration files."""
    options = {f"conninfo.{name}": value for name, value in settings.connection_options(spec).items()}
    stated = {
        *section.REPMGR.of(spec),
        "location",
        "priority",
        *(options if "conninfo" in section.REPMGR.of(spec) else ()),
    }
    return [
        RenderedSettings(REPMGR, settings.render_repmgr_conf(spec, spec.primary()) | options, stated),
        pg.rendered_node(spec, settings.render_server_conf(spec, spec.primary()), major),
    ]

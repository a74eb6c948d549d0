"""Builds and validates the configuration of repmgr and of the servers that it manages.

Source: repmgr documentation, "repmgr configuration" and "repmgrd setup and configuration".
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from ipaddress import IPv4Address, IPv4Network
from typing import Any, Final

from psycopg import ProgrammingError
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.systems.repmgr.conf_values import fence_command
from outlast._internal.systems.repmgr.section import REPMGR
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import ClusterSpec, NodeSpec, OutageModel, ServiceSpec, UnavailableError, did_you_mean

Member = NodeSpec | ServiceSpec
"""A data node, or repmgr's witness server, which takes part in elections but holds no data."""

USER: Final = "repmgr"
DATABASE: Final = "repmgr"
HOME: Final = "/run/node"
"""A symlink to the host's directory.

repmgr passes paths to a shell, and the real path may contain any character. This path is safe in a shell.
"""
CONF: Final = "repmgr.conf"
SERVER_CONF: Final = "server.conf"
"""The file with a server's parameters. It is outside the data directory, which rewinds and clones overwrite."""
FENCED: Final = "fenced"
"""The name of a marker file. It marks a fenced former primary, which stays stopped until it can rejoin."""

CONNECT_TIMEOUT_S: Final = 2
"""repmgr's default ``connect_timeout``, in seconds. It applies to sessions and reconnects, not to routine pings."""
CONNECTION_OPTIONS: Final = (
    f"connect_timeout={CONNECT_TIMEOUT_S} keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000"
)
"""The timeout options in each lab node's conninfo, unless ``repmgr.conninfo`` is set.

Without them, if the primary vanishes during a query, repmgrd blocks until the kernel's TCP timeout.
"""
CONNECTION_MAXIMA: Final = {
    "connect_timeout": 86_400,
    "keepalives": 1,
    "keepalives_idle": 32_767,
    "keepalives_interval": 32_767,
    "keepalives_count": 127,
    "tcp_user_timeout": 86_400_000,
}
ELECTION_S: Final = 15.0
"""The time allowed for the election, the promotion and repointing the standbys.

This includes failed connection attempts, because each step first tries to reach the lost primary again.
"""

DEFAULTS: Final[Mapping[str, int | bool | str]] = {
    "failover": "automatic",
    "monitor_interval_secs": 2,
    "connection_check_type": "ping",
    "reconnect_attempts": 6,
    "reconnect_interval": 10,
    "async_query_timeout": 60,
    "degraded_monitoring_timeout": -1,
    "primary_notification_timeout": 60,
    "primary_visibility_consensus": False,
    "standby_disconnect_on_failover": False,
    "sibling_nodes_disconnect_timeout": 30,
    "always_promote": False,
    "failover_validation_command": "",
    "election_rerun_interval": 15,
    "child_nodes_check_interval": 5,
    "child_nodes_connected_min_count": -1,
    "child_nodes_connected_include_witness": False,
    "child_nodes_disconnect_min_count": -1,
    "child_nodes_disconnect_timeout": 30,
    "child_nodes_disconnect_command": "",
    "event_notification_command": "",
    "monitoring_history": False,
    "witness_sync_interval": 15,
    "log_level": "INFO",
    "conninfo": "",
    "rejoin_delay": 0,
}
"""The settings that the ``repmgr`` section of a cluster file may contain.

The values are repmgr's defaults, except that failover is automatic. ``rejoin_delay`` is specific to Outlast.
"""
_FAST: Final = {
    "monitor_interval_secs": 1,
    "reconnect_attempts": 2,
    "reconnect_interval": 2,
    "child_nodes_check_interval": 1,
    "child_nodes_disconnect_timeout": 1,
}
_FAST_SERVERS: Final = {"wal_sender_timeout": "3s", "wal_receiver_timeout": "3s"}
_CHOICES: Final = {
    "failover": ("automatic", "manual"),
    "connection_check_type": ("ping", "query", "connection"),
    "log_level": ("DEBUG", "INFO", "NOTICE", "WARNING", "ERROR"),
}


def find(version: int | None, origin: pg.Origin = None) -> pg.PostgresInstall:
    """Return the first of ``pg.installed`` that has repmgr. Raises UnavailableError if there is none.

    Args:
        version: The required major version, or None for any.
    """
    version = pg.chosen_major(version, origin)
    installs = [
        install for install in pg.installed(origin) if install.bin_dir / "repmgrd" in install.programs()
    ]
    for install in installs:
        if version in (None, install.major):
            return install
    hint = pg.postgres_package_hint("-repmgr", version)
    if installs:
        hint = f"add --set version={installs[0].major}, or: {hint}"
    raise UnavailableError(
        f"repmgr is not installed{f' for PostgreSQL {version}' if version else ''}", hint=hint
    )


def illegal(spec: ClusterSpec) -> str | None:
    """Return why a repmgr lab does not support ``spec``, or None if it is valid."""
    if spec.watchdog:
        return (
            "repmgr does not support a watchdog; set watchdog=off, and use "
            "repmgr.child_nodes_disconnect_command=fence for fencing"
        )
    if len(witnesses(spec)) > 1:
        return "repmgr supports at most one witness"
    for node in spec.nodes:
        if unknown := sorted(set(node.tags) - {"location"}):
            return f"{node.name} has the unsupported tag {unknown[0]}; repmgr supports only the location tag"
    for name, value in REPMGR.of(spec).items():
        if name not in DEFAULTS:
            return f"repmgr.{name} cannot be set; {did_you_mean(name, DEFAULTS)}"
        default = DEFAULTS[name]
        choices = ("on", "off", "yes", "no") if isinstance(default, bool) else _CHOICES.get(name)
        if choices and pg.text(value) not in choices:
            return f"repmgr.{name} must be one of {', '.join(choices)}, got {value}"
        if type(default) is int and not (type(value) is int and value >= min(default, 1)):
            return f"repmgr.{name} must be an integer of at least {min(default, 1)}, got {value}"
    return _illegal_conninfo(spec)


def _illegal_conninfo(spec: ClusterSpec) -> str | None:
    try:
        options = connection_options(spec)
    except ProgrammingError:  # do not show psycopg's message, which may quote a password
        return 'repmgr.conninfo must contain libpq options, such as "connect_timeout=2 keepalives_idle=5"'
    for name, value in options.items():
        if name not in CONNECTION_MAXIMA:
            return (
                f"repmgr.conninfo cannot contain {name}, because Outlast sets each node's address, credentials and "
                f"TLS options; allowed options: {', '.join(CONNECTION_MAXIMA)}"
            )
        least, most = int(name.startswith("keepalives_")), CONNECTION_MAXIMA[name]
        if not (re.fullmatch("[0-9]{1,9}", value) and least <= int(value) <= most):
            return f"repmgr.conninfo: {name} must be an integer from {least} to {most}, got {value}"
    return None


def witnesses(spec: ClusterSpec) -> tuple[ServiceSpec, ...]:
    """Return the cluster's witness, if it has one: a server that takes part in elections and holds no data."""
    return tuple(service for service in spec.services if service.kind == "witness")


def node_id(spec: ClusterSpec, member: Member) -> int:
    """Return a member's node id: the host part of its IP address, which does not change when other nodes leave."""
    return int(IPv4Address(member.address)) - int(IPv4Network(spec.subnet).network_address)


def slot_name(spec: ClusterSpec, member: Member) -> str:
    """Return the replication slot that repmgr expects for a standby."""
    return f"repmgr_slot_{node_id(spec, member)}"


def priority(node: NodeSpec) -> int:
    """Return a node's election priority. repmgrd never promotes a node with priority 0."""
    if node.role == "read-only":
        return 0
    return 100 if node.priority is None else node.priority


def connection_options(spec: ClusterSpec) -> dict[str, str]:
    """Return the options in every node's conninfo. If ``repmgr.conninfo`` is set, it replaces all defaults."""
    given = conninfo_to_dict(str(REPMGR.of(spec).get("conninfo", CONNECTION_OPTIONS)))
    return {name: str(value) for name, value in given.items()}


def connect_timeout_s(spec: ClusterSpec) -> int:
    """Return the expected duration of one failed connection attempt: ``connect_timeout``, or 2 s if that is not set."""
    return int(connection_options(spec).get("connect_timeout", 0)) or CONNECT_TIMEOUT_S


def conninfo(address: str, options: str = CONNECTION_OPTIONS) -> str:
    """Return the connection string with which repmgr reaches the server at ``address``."""
    return f"host={address} user={USER} dbname={DATABASE} {options}".strip()


def rejoin_delay_s(spec: ClusterSpec) -> int:
    """Return how long Outlast waits to rejoin a former primary. repmgr leaves rejoining to an operator."""
    return int(REPMGR.of(spec).get("rejoin_delay", 0))


def fence_delay_s(spec: ClusterSpec) -> int:
    """Return how long repmgrd can take to run the fencing command after the primary loses too many standbys.

    The result is 0 if no fencing command (``child_nodes_disconnect_command``) is set.
    """
    values = _effective(spec)
    return time_to_fence_s(values.__getitem__) if values["child_nodes_disconnect_command"] else 0


def time_to_fence_s(value: Callable[[str], str | int]) -> int:
    """Return the delay of a node's fence, given its settings. One check starts the timeout, and another ends it."""
    return int(value("child_nodes_disconnect_timeout")) + 2 * int(value("child_nodes_check_interval"))


def _effective(spec: ClusterSpec) -> dict[str, Any]:
    """Return all settings. User settings override the profile and the defaults. repmgr need not be installed."""
    return {**DEFAULTS, **(_FAST if spec.profile == "fast" else {}), **REPMGR.of(spec)}


def _chosen(spec: ClusterSpec) -> dict[str, str]:
    """Return the effective settings, with their values formatted for repmgr.conf.

    Raises UnavailableError if the built-in fencing command is selected and repmgr is not installed, because
    that command needs the path of pg_ctl.
    """
    values = _effective(spec)
    if values["child_nodes_disconnect_command"] == "fence":
        command = fence_command(str(find(spec.version, pg.postgres_origin(spec)).bin_dir), f"{HOME}/data")
        # The marker file is not needed for fencing. Outlast acts as the operator, and uses the file to find the node to
        # rejoin later.
        values["child_nodes_disconnect_command"] = f"{command} && touch {HOME}/{FENCED}"
    return {
        name: pg.text(value) for name, value in values.items() if name not in ("rejoin_delay", "conninfo")
    }


def timing(spec: ClusterSpec) -> dict[str, int]:
    """Return monitor_interval_secs, reconnect_attempts and reconnect_interval by name, in this order."""
    values = _effective(spec)
    return {
        name: int(values[name])
        for name in ("monitor_interval_secs", "reconnect_attempts", "reconnect_interval")
    }


def outage_model(spec: ClusterSpec) -> OutageModel:
    """Return the expected bound on the outage after the loss of a primary, from repmgrd's settings."""
    look_s, attempts, pause_s = timing(spec).values()
    connect_s = connect_timeout_s(spec)
    return OutageModel(
        look_s + attempts * (pause_s + connect_s) + ELECTION_S,
        f"monitor_interval_secs {look_s} + reconnect_attempts {attempts} × (reconnect_interval {pause_s} "
        f"+ connect_timeout {connect_s}) + {ELECTION_S:g} s",
        fails_over=REPMGR.of(spec).get("failover") != "manual",
    )


def files(spec: ClusterSpec, member: Member) -> dict[str, bytes]:
    """Return a member's configuration files, by path relative to its host's directory."""
    contents = {CONF: render_repmgr_conf(spec, member), SERVER_CONF: render_server_conf(spec, member)}
    return {
        path: "".join(f"{name} = {pg.quote(value)}\n" for name, value in values.items()).encode()
        for path, values in contents.items()
    }


def render_repmgr_conf(spec: ClusterSpec, member: Member) -> dict[str, str]:
    install = find(spec.version, pg.postgres_origin(spec))
    repmgr = f"{install.program('repmgr')} -f {HOME}/{CONF}"
    # Put the witness server in the primary's ``location``. repmgr promotes a standby in another location only if
    # that standby can still reach a node in the primary's location.
    placed = member if isinstance(member, NodeSpec) else spec.primary()
    return {
        "node_id": str(node_id(spec, member)),
        "node_name": member.name,
        "conninfo": conninfo(member.address, make_conninfo("", **connection_options(spec))),
        "location": str(placed.tags.get("location", "default")),
        "priority": str(priority(member) if isinstance(member, NodeSpec) else 0),
        "data_directory": f"{HOME}/data",
        "pg_bindir": str(install.bin_dir),
        "pg_ctl_options": f"-l {HOME}/log/postgresql.log",
        "replication_user": pg.REPLICATOR,
        "use_replication_slots": "yes",
        "promote_command": f"{repmgr} standby promote",
        "follow_command": f"{repmgr} standby follow --upstream-node-id=%n",
        **_chosen(spec),
    }


def render_server_conf(spec: ClusterSpec, member: Member) -> dict[str, str]:
    parameters = {**(_FAST_SERVERS if spec.profile == "fast" else {}), **pg.server_parameters(spec)}
    libraries = filter(None, ("repmgr", parameters.get("shared_preload_libraries")))
    parameters |= {"shared_preload_libraries": ",".join(libraries), pg.NODE_SETTING: member.name}
    if isinstance(member, ServiceSpec):
        return parameters | {"archive_mode": "off"}
    standbys = pg.synchronous_standby_names(spec.sync, pg.eligible(spec, member.name), spec.sync_standbys)
    return {"synchronous_standby_names": standbys, **parameters}

"""What pg_auto_failover is told. Source: its documentation, "Configuring pg_auto_failover"."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast.plugins.pg_auto_failover.section import (
    KEEPER_DEFAULTS,
    MONITOR_DATABASE,
    MONITOR_DEFAULTS,
    PG_AUTO_FAILOVER,
)
from outlast.plugins.postgres.section import POSTGRESQL
from outlast.plugins.postgres.servers.server import NODE_SETTING, quote
from outlast.plugins.postgres.servers.settings import server_parameters, text, tls_parameters, tls_rules
from outlast.systems.base import OutageModel

FORMATION: Final = "default"
GROUP: Final = 0
MONITOR_USER: Final = "autoctl_node"
"""The role as which keepers, and we, speak to the monitor."""

REPLICATOR: Final = "pgautofailover_replicator"
HEALTH_USER: Final = "pgautofailover_monitor"
"""The role of the monitor's health checks. Its password is its name, fixed in the monitor's code, so it is no secret:
the role may do nothing and may come from the monitor's address alone."""

SOCKET_DIR: Final = "/run/postgresql"
"""Where Debian's pg_autoctl looks for the server's socket, whatever it is told."""

NODE_CONF: Final = "node.conf"
"""Beside the data directory, for base backups and rewinds copy what is in it: what one node alone is told."""

PRIORITY_DEFAULT: Final = 50
MARGIN_S: Final = 7.0  # 5 s for the state transitions, and 2 s for a client's connect timeout

OUR_DEFAULTS: Final[Mapping[str, int]] = {"mend_fast_forward": 1}
"""What is ours to set. mend_fast_forward: 0 leaves pg_autoctl as it is, see fast_forward_fix.py."""

FAST: Final[Mapping[str, int]] = {
    "health_check_period": 500,
    "health_check_timeout": 500,
    "health_check_max_retries": 1,
    "health_check_retry_delay": 250,
    "node_considered_unhealthy_timeout": 1500,
    "primary_demote_timeout": 1000,
    "startup_grace_period": 1000,
    "network_partition_timeout": 2,
}
"""Tighter than this, nothing gets faster: keepers look once a second."""

BRING_UP: Final[Mapping[str, int]] = {"health_check_period": 200}
"""While a cluster is brought up, whatever the profile: nodes join once the monitor has seen them healthy."""

MONITOR_CONF: Final = "monitor.conf"
"""The monitor's own settings, beside its data directory: rewritten once the cluster is up."""

FAST_URI: Final = "&tcp_user_timeout=1000&keepalives_idle=1&keepalives_interval=1&keepalives_count=1"
"""How a keeper's connection to the monitor hears within a second that it is cut off; by the kernel's own time-outs it
waits for a quarter of an hour, and demotes nobody meanwhile (tcp(7), TCP_USER_TIMEOUT)."""

FAST_PARAMETERS: Final[Mapping[str, str]] = {"wal_sender_timeout": "5s"}
"""A primary gives itself up only when no standby is connected any more, and only when one still was at its keeper's
first look after the loss of the monitor, two seconds or three after a cut. A shorter time-out, or a short tcp_retries2,
which ends these connections as soon as the monitor's, makes it stay primary for ever."""


def monitor(spec: ClusterSpec) -> ServiceSpec:
    """Return the cluster's monitor."""
    return next(service for service in spec.services if service.kind == "monitor")


def pace(spec: ClusterSpec) -> dict[str, int]:
    """Return all time-outs of monitor and keepers: the person's own over the profile's over the defaults."""
    own = {key: int(str(value)) for key, value in PG_AUTO_FAILOVER.of(spec).items()}
    return {
        **MONITOR_DEFAULTS,
        **KEEPER_DEFAULTS,
        **OUR_DEFAULTS,
        **(FAST if spec.profile == "fast" else {}),
        **own,
    }


def illegal(spec: ClusterSpec) -> str:
    """Say what pg_auto_failover would not do as written; "" when all is well."""
    known = {**MONITOR_DEFAULTS, **KEEPER_DEFAULTS, **OUR_DEFAULTS}
    for key, value in PG_AUTO_FAILOVER.of(spec).items():
        if key not in known:
            return f"unknown pg_auto_failover setting {key}; valid settings: {', '.join(sorted(known))}"
        if isinstance(value, bool) or not isinstance(value, int) or value < 0:
            return f"pg_auto_failover.{key} must be an integer >= 0 (monitor: milliseconds, keepers: seconds)"
        if key in OUR_DEFAULTS and value > 1:
            return f"pg_auto_failover.{key} must be 0 or 1"
    monitors = [service.name for service in spec.services if service.kind == "monitor"]
    if len(monitors) != 1:
        return f"a pg_auto_failover cluster must have exactly one monitor, got {len(monitors)}: {', '.join(monitors)}"
    if spec.sync in ("strict", "quorum") and len(voters(spec)) < 3:
        return (
            f"sync={spec.sync} requires two standbys, because pg_auto_failover needs one more standby than "
            "number-sync-standbys"
        )
    if spec.sync_standbys > 1 and spec.sync == "on":
        return (
            "with pg_auto_failover, sync_standbys above 1 requires sync=quorum, because the monitor never lowers a "
            "number-sync-standbys above 1"
        )
    if spec.sync_standbys > 1 and len(voters(spec)) < spec.sync_standbys + 2:
        return (
            f"sync_standbys={spec.sync_standbys} requires {spec.sync_standbys + 1} standbys, because "
            "pg_auto_failover needs one more standby than number-sync-standbys"
        )
    if spec.watchdog:
        return "pg_auto_failover does not support a watchdog; set watchdog=off"
    return ""


def voters(spec: ClusterSpec) -> list[NodeSpec]:
    """Return the nodes that take part in the write quorum."""
    return [] if spec.sync == "off" else [node for node in spec.nodes if node.role != "read-only"]


def number_sync_standbys(spec: ClusterSpec) -> int:
    """Return what the formation is told.

    0: writes wait for one standby, as long as one is healthy. More: they wait for that many whatever happens, and
    stop when fewer are left. Any voting standby counts, so ``quorum`` is ``strict``. With sync off no node has a
    vote (replication-quorum false) and writes wait for nobody.
    """
    return spec.sync_standbys if spec.sync in ("strict", "quorum") else 0


def priority(node: NodeSpec) -> int:
    """Return a node's candidate priority: 0 is never promoted."""
    return 0 if node.role == "read-only" else (PRIORITY_DEFAULT if node.priority is None else node.priority)


def detection_s(spec: ClusterSpec) -> float:
    """Return the seconds until a silent primary is given up.

    It has not reported for node_considered_unhealthy_timeout, and its health check has failed too, retries included.
    """
    told = pace(spec)
    retries = told["health_check_max_retries"]
    check_ms = (
        told["health_check_period"]
        + (retries + 1) * told["health_check_timeout"]
        + retries * told["health_check_retry_delay"]
    )
    return max(check_ms, told["node_considered_unhealthy_timeout"]) / 1000


def outage_model(spec: ClusterSpec) -> OutageModel:
    """Return what the time-outs promise: the primary is given up, and its successor waits primary_demote_timeout."""
    unhealthy_s, demote_s = detection_s(spec), pace(spec)["primary_demote_timeout"] / 1000
    return OutageModel(
        unhealthy_s + demote_s + MARGIN_S,
        f"{unhealthy_s:g} s to mark an unreachable node as unhealthy + primary_demote_timeout {demote_s:g} s + "
        f"{MARGIN_S:g} s",
    )


def node_parameters(spec: ClusterSpec) -> dict[str, str]:
    """Return postgresql.conf of the data nodes, the same on all: a standby gets a copy of its primary's."""
    return {
        **_common(),
        **(FAST_PARAMETERS if spec.profile == "fast" else {}),
        **server_parameters(spec),
        "unix_socket_directories": SOCKET_DIR,
        "include_if_exists": f"../{NODE_CONF}",
    }


def node_conf(node: NodeSpec, parameters: Mapping[str, object] | None = None) -> str:
    """Return what one node's server alone is told: its name, and parameters that were changed while it ran."""
    told = {NODE_SETTING: node.name, **{key: text(value) for key, value in (parameters or {}).items()}}
    return "".join(f"{key} = {quote(value)}\n" for key, value in told.items())


def monitor_parameters(spec: ClusterSpec) -> dict[str, str]:
    """Return postgresql.conf of the monitor; its own settings are in a file of their own."""
    return {
        "max_connections": "100",
        "shared_buffers": "32MB",
        "password_encryption": "scram-sha-256",
        "unix_socket_directories": SOCKET_DIR,
        "fsync": "on" if spec.fsync else "off",
        **_common(),
        **tls_parameters(spec),
        "include": f"../{MONITOR_CONF}",
    }


def monitor_conf(spec: ClusterSpec, over: Mapping[str, int] | None = None) -> str:
    """Return the monitor's own settings, with over's before all."""
    told = {**pace(spec), **(over or {})}
    return "".join(f"pgautofailover.{key} = {told[key]}\n" for key in MONITOR_DEFAULTS)


def _common() -> dict[str, str]:
    return {
        "log_line_prefix": "%m [%p] ",
        "log_checkpoints": "off",
        "logging_collector": "on",
        "log_directory": "../log",  # beside the data directory, which a base backup replaces
        "log_filename": "postgresql.log",
        "log_file_mode": "0600",
    }


def health_check_rules(spec: ClusterSpec) -> list[str]:
    """Return the pg_hba.conf lines that admit the health check's role only from the monitor: its password is public."""
    return [
        f"host all {HEALTH_USER} {monitor(spec).address}/32 scram-sha-256",
        f"host all {HEALTH_USER} all reject",
    ]


def hba_lines(spec: ClusterSpec) -> list[str]:
    """Return pg_hba.conf of the data nodes: passwords for all of the lab and nobody else."""
    return [
        *POSTGRESQL.of(spec).pg_hba,
        *tls_rules(spec),
        *health_check_rules(spec),
        "local all all scram-sha-256",
        "local replication all scram-sha-256",
        "host all all 127.0.0.1/32 scram-sha-256",
        # pg_rewind connects to the database postgres as the replicator, else pg_autoctl makes a base backup instead.
        f"host all all {spec.subnet} scram-sha-256",
        f"host replication {REPLICATOR} {spec.subnet} scram-sha-256",
    ]


def rewind_grants() -> list[str]:
    """Return the statements that let the replicator run pg_rewind, which pg_autoctl would do with a superuser.

    Without them each rewind fails and pg_autoctl makes a base backup instead. Source: PostgreSQL manual, pg_rewind.
    """
    functions = (
        "pg_ls_dir(text, boolean, boolean)",
        "pg_stat_file(text, boolean)",
        "pg_read_binary_file(text)",
        "pg_read_binary_file(text, bigint, bigint, boolean)",
    )
    return [f"GRANT EXECUTE ON FUNCTION pg_catalog.{function} TO {REPLICATOR}" for function in functions]


def monitor_hba_lines(spec: ClusterSpec) -> list[str]:
    """Return pg_hba.conf of the monitor: passwords for all of the lab, keepers and whoever looks, and nobody else."""
    return [
        *tls_rules(spec),
        "local all all scram-sha-256",
        "host all all 127.0.0.1/32 scram-sha-256",
        f"host all all {spec.subnet} scram-sha-256",
    ]


def monitor_uri(spec: ClusterSpec) -> str:
    """Return how keepers find the monitor. Their password is in the file that PGPASSFILE names."""
    more = FAST_URI if spec.profile == "fast" else ""
    mode = "verify-full" if spec.tls else "disable"
    return f"postgres://{MONITOR_USER}@{monitor(spec).address}:5432/{MONITOR_DATABASE}?sslmode={mode}{more}"

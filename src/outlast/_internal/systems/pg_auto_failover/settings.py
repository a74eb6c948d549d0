"""Builds pg_auto_failover's configuration. Source: its documentation, "Configuring pg_auto_failover"."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast._internal.deployment.formats.conf_units import as_number
from outlast._internal.deployment.pg_autoctl_values import PRIORITY_DEFAULT as PRIORITY_DEFAULT
from outlast._internal.deployment.pg_autoctl_values import time_to_detect_s
from outlast._internal.lab.interfaces.base import OutageModel
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.server import NODE_SETTING, quote
from outlast._internal.postgres.servers.settings import server_parameters, text, tls_parameters, tls_rules
from outlast._internal.systems.pg_auto_failover.section import (
    KEEPER_DEFAULTS,
    MONITOR_DATABASE,
    MONITOR_DEFAULTS,
    PG_AUTO_FAILOVER,
)

FORMATION: Final = "default"
GROUP: Final = 0
MONITOR_USER: Final = "autoctl_node"
"""The role with which Outlast and the keepers (each node's pg_autoctl process) connect to the monitor."""

REPLICATOR: Final = "pgautofailover_replicator"
HEALTH_USER: Final = "pgautofailover_monitor"
"""The PostgreSQL role with which the monitor logs in for its health checks.

The monitor hard-codes the role's name as its password, so the password is not secret. The role therefore has
no grants, and Outlast's own pg_hba.conf rules admit it over TCP only from the monitor's address.
"""

SOCKET_DIR: Final = "/run/postgresql"
"""The socket directory. Debian's pg_autoctl looks for the server's socket here by default."""

NODE_CONF: Final = "node.conf"
"""Each node's own PostgreSQL configuration file, which holds at least the node's name.

It is outside the data directory, because base backups and rewinds overwrite that directory.
"""

MARGIN_S: Final = 9.0
"""The downtime to allow on top of the monitor's timeouts.

It consists of 5 s for the state transitions, 2 s for a client's connect timeout, and 2 s for one deadlock on the
monitor. Two keepers can deadlock if they report at the same time during a failover (pg_auto_failover#705). PostgreSQL
aborts one report after its ``deadlock_timeout`` of 1 s, and the keepers report again a second later.
"""

OUR_DEFAULTS: Final[Mapping[str, int]] = {"mend_fast_forward": 1, "monitor_keepalives": 0}
"""The defaults of the settings that belong to Outlast, not to pg_auto_failover.

``mend_fast_forward: 0`` disables the workaround for a promotion bug in pg_autoctl (see ``fast_forward_fix.py``).
``monitor_keepalives: 1`` adds ``FAST_URI`` to the URI with which the keepers connect to the monitor.
"""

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
"""The timeouts of the ``fast`` profile.

Shorter timeouts would not help, because each node's keeper (pg_autoctl) polls the monitor only once a second.
"""

BRING_UP: Final[Mapping[str, int]] = {"health_check_period": 200}
"""The settings that are overridden during deployment, in every profile.

Frequent health checks speed up the deployment, because a node joins only after a successful check.
"""

MONITOR_CONF: Final = "monitor.conf"
"""The file with the ``pgautofailover.*`` settings, next to the monitor's data directory.

It is rewritten without the ``BRING_UP`` overrides once the cluster is up.
"""

_PROMPT_S: Final = 10
"""The longest TCP timeouts in a monitor's URI that count as ``monitor_keepalives``."""

FAST_URI: Final = "&tcp_user_timeout=1000&keepalives_idle=1&keepalives_interval=1&keepalives_count=1"
"""Connection options with which a keeper notices within seconds that it is cut off from the monitor.

With the kernel's default timeouts, the keeper would block for about 15 minutes, and would not demote its
primary during that time. See ``TCP_USER_TIMEOUT`` in tcp(7).
"""

FAST_PARAMETERS: Final[Mapping[str, str]] = {"wal_sender_timeout": "5s"}
"""The server parameters of the ``fast`` profile. Do not shorten ``wal_sender_timeout``.

An isolated primary demotes itself once no standby is connected. But it does so only if a standby still counted as
connected when pg_autoctl first checked after losing the monitor, 2 to 3 s into the partition. With a shorter
``wal_sender_timeout``, the standbys are gone before that check, so the node stays primary forever. A small
``tcp_retries2`` has the same effect, because the standbys' connections then close as early as the connection to the
monitor.
"""


def monitor(spec: ClusterSpec) -> ServiceSpec:
    """Return the cluster's monitor."""
    return next(service for service in spec.services if service.kind == "monitor")


def has_keepalives(options: Mapping[str, str]) -> bool:
    """Return whether a connection to the monitor with these options soon notices a partition."""
    timeout_ms = as_number(options.get("tcp_user_timeout")) or 0
    idle_s = as_number(options.get("keepalives_idle")) or 0
    return 0 < timeout_ms / 1000 <= _PROMPT_S and 0 < idle_s <= _PROMPT_S


def pace(spec: ClusterSpec) -> dict[str, int]:
    """Return all monitor and keeper settings. User settings override the profile, which overrides the defaults."""
    own = {key: int(str(value)) for key, value in PG_AUTO_FAILOVER.of(spec).items()}
    return {
        **MONITOR_DEFAULTS,
        **KEEPER_DEFAULTS,
        **OUR_DEFAULTS,
        **({**FAST, "monitor_keepalives": 1} if spec.profile == "fast" else {}),
        **own,
    }


def illegal(spec: ClusterSpec) -> str:
    """Return why pg_auto_failover cannot run ``spec`` as written, or "" if it can."""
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
    """Return the nodes that can be synchronous standbys (``replication-quorum true``), including the primary."""
    return [] if spec.sync == "off" else [node for node in spec.nodes if node.role != "read-only"]


def number_sync_standbys(spec: ClusterSpec) -> int:
    """Return the formation's ``number-sync-standbys``.

    With 0, commits wait for one standby as long as one is healthy. With a higher number, commits always wait
    for that many standbys, and block if fewer are left. An acknowledgement from any standby in the quorum
    counts, so ``sync: quorum`` and ``sync: strict`` behave the same. With ``sync: off``, every node has
    ``replication-quorum false``, and commits do not wait.
    """
    return spec.sync_standbys if spec.sync in ("strict", "quorum") else 0


def priority(node: NodeSpec) -> int:
    """Return a node's candidate priority. A node with priority 0 is never promoted."""
    if node.role == "read-only":
        return 0
    return PRIORITY_DEFAULT if node.priority is None else node.priority


def detection_s(spec: ClusterSpec) -> float:
    """Return how long the monitor takes to declare an unresponsive primary unhealthy."""
    return time_to_detect_s(pace(spec))


def outage_model(spec: ClusterSpec) -> OutageModel:
    """Return the expected downtime: the detection time, ``primary_demote_timeout`` and a margin."""
    unhealthy_s, demote_s = detection_s(spec), pace(spec)["primary_demote_timeout"] / 1000
    return OutageModel(
        unhealthy_s + demote_s + MARGIN_S,
        f"{unhealthy_s:g} s to mark an unreachable node as unhealthy + primary_demote_timeout {demote_s:g} s + "
        f"{MARGIN_S:g} s",
    )


def node_parameters(spec: ClusterSpec) -> dict[str, str]:
    """Return the postgresql.conf parameters that all data nodes share. A base backup copies this file to a standby."""
    return {
        **_common(),
        **(FAST_PARAMETERS if spec.profile == "fast" else {}),
        **server_parameters(spec),
        "unix_socket_directories": SOCKET_DIR,
        "include_if_exists": f"../{NODE_CONF}",
    }


def node_conf(node: NodeSpec, parameters: Mapping[str, object] | None = None) -> str:
    """Return the contents of ``NODE_CONF``: the node's name, followed by ``parameters``."""
    told = {NODE_SETTING: node.name, **{key: text(value) for key, value in (parameters or {}).items()}}
    return "".join(f"{key} = {quote(value)}\n" for key, value in told.items())


def monitor_parameters(spec: ClusterSpec) -> dict[str, str]:
    """Return the monitor's postgresql.conf parameters. The ``pgautofailover.*`` settings are in ``MONITOR_CONF``."""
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
    """Return the contents of ``MONITOR_CONF``. The values in ``over`` override all others."""
    told = {**pace(spec), **(over or {})}
    return "".join(f"pgautofailover.{key} = {told[key]}\n" for key in MONITOR_DEFAULTS)


def _common() -> dict[str, str]:
    return {
        "log_line_prefix": "%m [%p] ",
        "log_checkpoints": "off",
        "logging_collector": "on",
        "log_directory": "../log",  # outside the data directory, so that the log survives a base backup
        "log_filename": "postgresql.log",
        "log_file_mode": "0600",
    }


def health_check_rules(spec: ClusterSpec) -> list[str]:
    """Return the pg_hba.conf lines that admit the health check's role only from the monitor's address.

    The restriction is needed because that role's password is public.
    """
    return [
        f"host all {HEALTH_USER} {monitor(spec).address}/32 scram-sha-256",
        f"host all {HEALTH_USER} all reject",
    ]


def hba_lines(spec: ClusterSpec) -> list[str]:
    """Return the data nodes' pg_hba.conf lines: the user's rules, then rules for logins from within the lab.

    The rules for the health check's role come first, so that a user's rule for all roles does not admit it. Only
    the user's rules for that role alone precede them.
    """
    stated = POSTGRESQL.of(spec).pg_hba
    for_health_check = [line for line in stated if line.replace('"', "").split()[2:3] == [HEALTH_USER]]
    return [
        *for_health_check,
        *([f"hostnossl all {HEALTH_USER} all reject"] if spec.tls else []),
        *health_check_rules(spec),
        *(line for line in stated if line not in for_health_check),
        *tls_rules(spec),
        "local all all scram-sha-256",
        "local replication all scram-sha-256",
        "host all all 127.0.0.1/32 scram-sha-256",
        # pg_rewind connects to the postgres database as the replication user. Without this line, pg_autoctl
        # falls back to a base backup.
        f"host all all {spec.subnet} scram-sha-256",
        f"host replication {REPLICATOR} {spec.subnet} scram-sha-256",
    ]


def rewind_grants() -> list[str]:
    """Return the GRANT statements that let the replication user run pg_rewind.

    pg_autoctl expects that user to be a superuser. Without the grants, every rewind fails and pg_autoctl
    falls back to a base backup.

    Source: the PostgreSQL manual, "pg_rewind".
    """
    functions = (
        "pg_ls_dir(text, boolean, boolean)",
        "pg_stat_file(text, boolean)",
        "pg_read_binary_file(text)",
        "pg_read_binary_file(text, bigint, bigint, boolean)",
    )
    return [f"GRANT EXECUTE ON FUNCTION pg_catalog.{function} TO {REPLICATOR}" for function in functions]


def monitor_hba_lines(spec: ClusterSpec) -> list[str]:
    """Return the monitor's pg_hba.conf lines, which allow password logins from within the lab only."""
    return [
        *tls_rules(spec),
        "local all all scram-sha-256",
        "host all all 127.0.0.1/32 scram-sha-256",
        f"host all all {spec.subnet} scram-sha-256",
    ]


def monitor_uri(spec: ClusterSpec) -> str:
    """Return the URI with which keepers connect to the monitor. The password comes from ``PGPASSFILE``."""
    more = FAST_URI if pace(spec)["monitor_keepalives"] else ""
    mode = "verify-full" if spec.tls else "disable"
    return f"postgres://{MONITOR_USER}@{monitor(spec).address}:5432/{MONITOR_DATABASE}?sslmode={mode}{more}"

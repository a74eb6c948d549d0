"""Builds and validates Patroni's configuration.

Source: Patroni documentation, "YAML Configuration Settings" and "Dynamic Configuration Settings".
"""

from __future__ import annotations

from collections.abc import Mapping
from copy import deepcopy
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.deployment.formats.patroni import parse_bool, parse_int
from outlast._internal.deployment.model.patroni_dynamic import effective_timing
from outlast._internal.deployment.patroni_values import tag_barring_promotion
from outlast._internal.lab.hosts import certificates
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.interfaces.base import HealthCheck, OutageModel, Role
from outlast._internal.lab.interfaces.credentials import Credentials
from outlast._internal.lab.interfaces.hostnames import advertised
from outlast._internal.postgres.builds.install import PostgresInstall
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.servers.server import NODE_SETTING, SOCKET_DIR, quote
from outlast._internal.postgres.servers.settings import (
    POSTGRES_PORT,
    REPLICATOR,
    listen_addresses,
    server_parameters,
    text,
)
from outlast._internal.systems.etcd.member import CLIENT_PORT
from outlast._internal.systems.patroni.rest import REST_PORT as REST_PORT
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.sites import site_of, sites
from outlast._internal.systems.patroni.umask import kept_umask

REST_USER: Final = "patroni"
SWITCH_TAGS: Final = ("nofailover", "noloadbalance", "clonefrom", "nosync", "nostream")
PRIORITY_TAGS: Final = ("failover_priority", "sync_priority")
FOLLOWING: Final = ("running", "streaming", "in archive recovery")
"""The states of a healthy standby. Source: Patroni documentation, "Patroni REST API"."""

FAILOVER_MARGIN_S: Final = 5.0
WATCHDOG_MARGIN_S: Final = 5
"""By Patroni's default, the watchdog fires this many seconds before the leader key expires."""
WATCHDOG_PIPE: Final = "watchdog"

NODE_CONF: Final = "node.conf"
"""The file that sets a custom PostgreSQL parameter to the node's name. The node's postgresql.conf includes it.

Patroni compares its parameters with pg_settings, which does not list custom parameters. If Patroni set this one, the
parameter would appear changed, and each node would reload and pause for a second at startup.
"""

STANDBY_SLOTS: Final = "synchronized_standby_slots"

Document = dict[str, object]


@dataclass(frozen=True, slots=True)
class PatroniTiming:
    """Patroni's timeouts, in seconds.

    Patroni enforces ttl ≥ 20, loop_wait ≥ 1, retry_timeout ≥ 3 and loop_wait + 2 × retry_timeout ≤ ttl.
    """

    ttl: int
    loop_wait: int
    retry_timeout: int


TIMINGS: Final[Mapping[str, PatroniTiming]] = {
    "default": PatroniTiming(30, 10, 10),
    "fast": PatroniTiming(20, 1, 3),
}

_FORMER_TIMEOUTS: Final = ("master_start_timeout", "master_stop_timeout")
"""Older names that Patroni still reads, but that its validator does not check."""

DYNAMIC_KEYS: Final = frozenset(
    (
        "ttl",
        "loop_wait",
        "retry_timeout",
        "maximum_lag_on_failover",
        "maximum_lag_on_syncnode",
        "max_timelines_history",
        "primary_race_backoff",
        "primary_start_timeout",
        "primary_stop_timeout",
        *_FORMER_TIMEOUTS,
        "synchronous_mode",
        "synchronous_mode_strict",
        "synchronous_node_count",
        "synchronous_cross_site",
        "manage_synchronized_standby_slots",
        "failsafe_mode",
        "check_timeline",
        "member_slots_ttl",
        "slots",
        "permanent_slots",
        "permanent_replication_slots",
        "ignore_slots",
        "standby_cluster",
    )
)
"""The ``patroni`` settings that Outlast puts in the DCS instead of in patroni.yml.

``postgresql`` is not listed, because it may be set in both places. For most of its keys, patroni.yml wins.
"""

_OTHER_STORES: Final = ("consul", "etcd", "exhibitor", "kubernetes", "raft", "zookeeper")
_PROBED: Final = {"etcd3": ("host", "hosts"), "postgresql": ("listen", "data_dir", "bin_dir", "bin_name")}
"""The settings that Outlast hides from Patroni's validator, which would open a connection or run a program for them.

The whole ``restapi`` section is skipped for the same reason.
"""

BRING_UP_TIMING: Final = TIMINGS["fast"]
"""The timeouts during startup, whatever the profile. A short loop_wait makes HA cycles more frequent."""


def health_check(role: Role) -> HealthCheck:
    """Return the health check of Patroni's REST API for a role."""
    return HealthCheck(REST_PORT, "/primary" if role is Role.PRIMARY else "/replica")


def outage_model(spec: ClusterSpec) -> OutageModel:
    """Return the longest expected outage: leader key expiry, one HA cycle and a margin for the promotion."""
    pace = timing(spec)
    return OutageModel(
        pace.ttl + pace.loop_wait + FAILOVER_MARGIN_S,
        f"ttl {pace.ttl} s + loop_wait {pace.loop_wait} s + {FAILOVER_MARGIN_S:g} s",
    )


def timing(spec: ClusterSpec) -> PatroniTiming:
    """Return a cluster's timeouts. The user's ``patroni`` settings override the profile's."""
    profile = asdict(TIMINGS[spec.profile])
    return PatroniTiming(
        **{key: int(str(PATRONI.of(spec).get(key, value))) for key, value in profile.items()}
    )


def illegal_timing(spec: ClusterSpec) -> str:
    """Return an error message if Patroni would adjust the timeouts, or "" if they are valid.

    The expected outage would be wrong if Patroni ran with different values.
    """
    try:
        pace = timing(spec)
    except ValueError:
        return "patroni.ttl, loop_wait and retry_timeout must be integers (seconds)"
    runs = effective_timing(asdict(pace))
    if runs == asdict(pace):
        return ""
    rule = "ttl ≥ 20, loop_wait ≥ 1, retry_timeout ≥ 3 and loop_wait + 2 × retry_timeout ≤ ttl"
    return f"Patroni requires {rule}, got {_words(asdict(pace))}; it would use {_words(runs)} instead"


def _words(timing: Mapping[str, int]) -> str:
    return ", ".join(f"{key} {seconds}" for key, seconds in timing.items())


def refused_settings(spec: ClusterSpec) -> str:
    """Return why the ``patroni`` section cannot be used, or "".

    The checks include the part of ``patroni --validate-config`` that neither opens connections nor runs programs.
    """
    if not PATRONI.of(spec):
        return ""
    for store in _OTHER_STORES:
        if store in PATRONI.of(spec):
            return f"patroni.{store} cannot be used, because this lab runs its own etcd3; remove the section"
    if parse_bool(PATRONI.of(spec).get("pause")):
        return (
            "patroni.pause cannot be set, because a paused Patroni does not set up a cluster; remove it, and run "
            "outlast pause once the lab is up"
        )
    for name in _FORMER_TIMEOUTS:
        if parse_int(PATRONI.of(spec).get(name, 0)) is None:
            return f"patroni.{name} must be an integer (seconds)"
    if parse_int(PATRONI.of(spec).get("synchronous_node_count", 1)) == 0:
        return "patroni.synchronous_node_count must be at least 1; for asynchronous replication, set sync=off"
    with kept_umask():  # the imports below are lazy, because they take 0.15 s
        import patroni.postgresql  # noqa: F401 - Patroni 5 imports its validator in a cycle unless this comes first
        from patroni.validator import schema

    dynamic = {key: value for key, value in PATRONI.of(spec).items() if key in DYNAMIC_KEYS}
    own = {key: value for key, value in PATRONI.of(spec).items() if key not in DYNAMIC_KEYS}
    asked = deepcopy(merge({"bootstrap": {"dcs": dynamic}}, own))  # the validator mutates its input
    asked.pop("restapi", None)
    for name, keys in _PROBED.items():
        if isinstance(section := asked.get(name), Mapping):
            asked[name] = {key: value for key, value in section.items() if key not in keys}
    unchecked = ("restapi", *(f"{name}.{key}" for name, keys in _PROBED.items() for key in keys))
    said = [
        f"patroni.{path} {result.error}"
        for result in schema.validate(asked)
        if not result.status
        and _is_set(PATRONI.of(spec), path := result.path.removeprefix("bootstrap.dcs."))
        and path not in unchecked
    ]
    return f"Patroni rejects the configuration: {'; '.join(said)}" if said else ""


def _is_set(settings: Mapping[str, object], path: str) -> bool:
    here: object = settings
    for part in path.split("."):
        if not isinstance(here, Mapping) or part not in here:
            return False
        here = here[part]
    return True


def illegal_tags(spec: ClusterSpec) -> str:
    """Return an error message for tags that Patroni would silently fail to honour, or "".

    Conflicting synchronous settings are reported too. Source: Patroni documentation, "YAML Configuration
    Settings", Tags.
    """
    names = {node.name for node in spec.nodes}
    for node in spec.nodes:
        for name, value in node.tags.items():
            if name in SWITCH_TAGS and not isinstance(value, bool):
                return f"nodes.{node.name}.tags.{name} must be true or false, got {value!r}"
            if name in PRIORITY_TAGS and (isinstance(value, bool) or not isinstance(value, int) or value < 0):
                return f"nodes.{node.name}.tags.{name} must be a non-negative integer, got {value!r}"
        upstream = node.tags.get("replicatefrom")
        if upstream is not None and (upstream not in names or upstream == node.name):
            others = ", ".join(sorted(names - {node.name}))
            return f"nodes.{node.name}.tags.replicatefrom must be the name of another node ({others}), got {upstream!r}"
        if node.tags.get("nostream") and not spec.backup:
            return f"nodes.{node.name}.tags.nostream requires a WAL archive to replicate from; set backup=on"
    for key, name, stated in (
        ("sync_strict", "synchronous_mode_strict", spec.sync_strict),
        ("sync_standbys", "synchronous_node_count", spec.sync_standbys if spec.sync_standbys > 1 else None),
    ):
        if stated is not None and PATRONI.of(spec).get(name, stated) != stated:
            return f"{key} conflicts with patroni.{name}; set only one of them"
    standbys = [node for node in spec.nodes if node.role != "primary"]
    if spec.sync != "off" and standbys and all(member_tags(node).get("nosync") for node in standbys):
        return (
            f"sync={spec.sync} requires a synchronous standby, but every standby is tagged nosync; remove a nosync "
            "tag or set sync=off"
        )
    return ""


def node_conf(node: NodeSpec) -> str:
    """Return the contents of ``NODE_CONF`` for a node."""
    return f"{NODE_SETTING} = {quote(node.name)}\n"


def dynamic_document(spec: ClusterSpec, pace: PatroniTiming) -> Document:
    """Return Patroni's dynamic configuration.

    The user's settings override the defaults, and the timeouts in ``pace`` override both.
    """
    parameters = server_parameters(spec)
    parameters.pop("cluster_name")  # Patroni sets cluster_name to the scope
    parameters.pop("unix_socket_directories")
    # Copy the user's use_slots into the dynamic configuration, because Patroni ignores it in patroni.yml.
    section = PATRONI.of(spec).get("postgresql")
    use_slots = section.get("use_slots", True) if isinstance(section, Mapping) else True
    document: Document = {
        "maximum_lag_on_failover": 1048576,
        "synchronous_mode": {"off": False, "on": True, "strict": True, "quorum": "quorum"}[spec.sync],
        "synchronous_mode_strict": spec.sync == "strict" or bool(spec.sync_strict),
        **({"synchronous_node_count": spec.sync_standbys} if spec.sync_standbys > 1 else {}),
        "postgresql": {"use_pg_rewind": True, "use_slots": use_slots, "parameters": parameters},
    }
    own = {key: value for key, value in PATRONI.of(spec).items() if key in DYNAMIC_KEYS}
    return {**merge(document, own), **asdict(pace)}


def may_lead(tags: Mapping[str, object]) -> bool:
    """Return whether Patroni would promote a node with these tags. Source: Patroni's Tags.nofailover."""
    return not tag_barring_promotion(dict(tags))


def member_tags(node: NodeSpec) -> Document:
    """Return a node's explicit tags, plus those that its role and priority imply."""
    tags: Document = dict(node.tags)
    if node.role == "read-only":
        tags = {"nofailover": True, "nosync": True, **tags}
    if node.priority is not None:
        tags.setdefault("failover_priority", node.priority)
        # Only a synchronous standby is promoted in synchronous mode, so the priority must also decide which
        # standby becomes synchronous.
        if "nosync" not in tags:
            # Use at least 1, because sync_priority 0 means "never synchronous". A node with priority 0 must not be
            # promoted, but it may still be the synchronous standby of last resort.
            tags.setdefault("sync_priority", max(1, node.priority))
    return tags


def member_document(
    spec: ClusterSpec,
    node: NodeSpec,
    install: PostgresInstall,
    credentials: Credentials,
    host: Host,
) -> Document:
    """Return one node's patroni.yml."""
    return node_document(spec, node, install.bin_dir, credentials, host.folder)


def node_document(
    spec: ClusterSpec, node: NodeSpec, bin_dir: Path, credentials: Credentials, folder: Path
) -> Document:
    """Return the patroni.yml of a node whose files are in the directory ``folder``."""
    site, first = site_of(spec, node.name), sites(spec)[0]
    upstream = {} if site == first else {"standby_cluster": first.as_upstream()}
    etcd_hosts = [f"{member.address}:{CLIENT_PORT}" for member in site.dcs]
    document: Document = {
        "scope": site.scope,
        "name": node.name,
        "log": {"level": "INFO"},
        "restapi": {
            "listen": f"{node.address}:{REST_PORT}",
            "connect_address": f"{advertised(spec, node)}:{REST_PORT}",
            "authentication": {"username": REST_USER, "password": credentials.password(REST_USER)},
        },
        "etcd3": {"hosts": etcd_hosts},
        "bootstrap": {"dcs": dynamic_document(spec, BRING_UP_TIMING) | upstream},
        "postgresql": {
            "listen": f"{listen_addresses(node)}:{POSTGRES_PORT}",
            "connect_address": f"{advertised(spec, node)}:{POSTGRES_PORT}",
            "data_dir": str(folder / "data"),
            "bin_dir": str(bin_dir),
            "pgpass": str(folder / "patroni.pgpass"),
            "use_unix_socket": True,
            "authentication": {
                "superuser": {"username": SUPERUSER, "password": credentials.password(SUPERUSER)},
                "replication": {"username": REPLICATOR, "password": credentials.password(REPLICATOR)},
            },
            "parameters": {"unix_socket_directories": SOCKET_DIR, **file_parameters(spec, node)},
            "custom_conf": str(folder / NODE_CONF),
            "basebackup": [{"checkpoint": "fast"}, *([] if spec.disks else ["no-sync"])],
        },
        "watchdog": watchdog_document(spec, folder),
        "tags": member_tags(node),
    }
    own = {key: value for key, value in PATRONI.of(spec).items() if key not in DYNAMIC_KEYS}
    return merge(merge(document, _tls_document(folder) if spec.tls else {}), own)


def file_parameters(spec: ClusterSpec, node: NodeSpec) -> dict[str, str]:
    """Return the PostgreSQL parameters that Patroni takes from a node's local file, overriding the DCS.

    Parameters that Patroni reads only from the DCS are left out. Source: Patroni documentation, "PostgreSQL
    parameters controlled by Patroni".
    """
    section = PATRONI.of(spec).get("postgresql")
    given = section.get("parameters") if isinstance(section, Mapping) else None
    if not isinstance(given, Mapping):
        return _standby_slots(spec, node)
    with kept_umask():  # imported lazily: most commands do not need Patroni
        from patroni.postgresql.config import ConfigHandler

    own = {name: text(value) for name, value in given.items() if name not in ConfigHandler.CMDLINE_OPTIONS}
    return _standby_slots(spec, node) | own


def as_run_on(spec: ClusterSpec, node: NodeSpec) -> ClusterSpec:
    """Return ``spec`` with a node's local parameters merged into its PostgreSQL parameters."""
    parameters = {**POSTGRESQL.of(spec).parameters, **file_parameters(spec, node)}
    return POSTGRESQL.replace(spec, replace(POSTGRESQL.of(spec), parameters=parameters))


def _standby_slots(spec: ClusterSpec, node: NodeSpec) -> dict[str, str]:
    """Expand ``synchronized_standby_slots: others`` into the slot names of the other nodes of the Patroni cluster."""
    if POSTGRESQL.of(spec).parameters.get(STANDBY_SLOTS) != "others":
        return {}
    from patroni.dcs import slot_name_from_member_name  # imported lazily: most commands do not need Patroni

    others = (other.name for other in site_of(spec, node.name).nodes if other.name != node.name)
    return {STANDBY_SLOTS: ",".join(map(slot_name_from_member_name, others))}


def backup_document(pgbackrest: str) -> Document:
    """Return the pgBackRest settings for patroni.yml.

    With these settings, a node reads WAL from the archive. A node without data restores the latest backup, both to join
    an existing cluster and to bootstrap a new one.
    """
    recovery = {"restore_command": f"{pgbackrest.replace('%', '%%')} archive-get %f %p"}
    restore = {"command": f"{pgbackrest} restore", "no_params": True}
    return {
        "bootstrap": {"method": "pgbackrest", "pgbackrest": {**restore, "recovery_conf": recovery}},
        "postgresql": {
            "recovery_conf": recovery,
            "create_replica_methods": ["pgbackrest", "basebackup"],
            "pgbackrest": restore,
        },
    }


def _tls_document(folder: Path) -> Document:
    """Return the TLS settings with which Patroni verifies etcd, other members and PostgreSQL.

    The REST API then requires a client certificate for every request that changes something.
    """
    own, trusted = str(folder / certificates.HOST_PEM), str(folder / certificates.TRUSTED)
    libpq = {**certificates.libpq_parameters(folder), "sslcert": own, "sslkey": own}
    return {
        "restapi": {"certfile": own, "keyfile": own, "cafile": trusted, "verify_client": "optional"},
        "ctl": {"certfile": own, "keyfile": own, "cacert": trusted},
        "etcd3": {"protocol": "https", "cert": own, "key": own, "cacert": trusted},
        "postgresql": {"authentication": {"superuser": libpq, "replication": libpq}},
    }


def watchdog_pipe(host: Host) -> Path:
    """Return the named pipe that emulates a host's watchdog device."""
    return host.folder / WATCHDOG_PIPE


def watchdog_document(spec: ClusterSpec, folder: Path) -> Document:
    """Return the watchdog settings. In ``required`` mode, a node without a working watchdog cannot be leader."""
    if not spec.watchdog:
        return {"mode": "off"}
    return {
        "mode": "required",
        "driver": "testing",
        "device": str(folder / WATCHDOG_PIPE),
        "safety_margin": WATCHDOG_MARGIN_S,
    }


def merge(base: Mapping[str, object], over: Mapping[str, object]) -> Document:
    """Return ``base`` updated with ``over``. Mappings are merged recursively, and other values are replaced."""
    merged: Document = dict(base)
    for key, value in over.items():
        below = merged.get(key)
        merged[key] = (
            merge(below, value) if isinstance(below, Mapping) and isinstance(value, Mapping) else value
        )
    return merged

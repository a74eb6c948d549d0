"""Docker Compose export of a Patroni cluster: its nodes, etcd and HAProxy."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from importlib.metadata import version
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast._internal.lab.clusters.export_coverage import ROLES, Coverage
from outlast._internal.monitoring.compose_export.parts import (
    CONFIG,
    DATA,
    DCS_DATA,
    POSTGRES_MAJOR,
    ComposeExport,
    Container,
    Parts,
    container,
    healthcheck,
    published,
    roles_sql,
    script,
    server,
)
from outlast._internal.postgres.routes.haproxy import HaproxyService
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.systems.etcd.export import ETCD_FILE
from outlast._internal.systems.etcd.member import CLIENT_PORT, PEER_PORT
from outlast._internal.systems.etcd.section import ETCD, etcd_options
from outlast._internal.systems.patroni.export import config_coverage, configurations
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.settings import REST_PORT, member_tags

PASSWORDS: Final = {
    "superuser": "PATRONI_SUPERUSER_PASSWORD",
    "replication": "PATRONI_REPLICATION_PASSWORD",
    "restapi": "PATRONI_RESTAPI_PASSWORD",
}
"""The environment variables from which Patroni reads each password."""

_DEBIAN_SETTINGS: Final = frozenset(
    (
        *("ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "maximum_lag_on_syncnode"),
        *("max_timelines_history", "primary_start_timeout", "primary_stop_timeout", "failsafe_mode"),
        *("check_timeline", "synchronous_mode_strict", "synchronous_node_count"),
    )
)
_DEBIAN_TAGS: Final = frozenset(("nofailover", "noloadbalance", "clonefrom", "nosync", "replicatefrom"))
"""The node tags that Debian 12's Patroni 3.0 is known to support.

Patroni 3.0 silently ignores newer tags and settings. ``_DEBIAN_SETTINGS`` is the same list for settings.
"""


def parts(spec: ClusterSpec, roles: Mapping[str, str]) -> Parts:
    """Return the containers, files and packages of a Patroni cluster.

    Args:
        roles: The environment variable that holds the password of each database role.
    """
    spec = dataclasses.replace(spec, version=POSTGRES_MAJOR)
    build_steps = _newer_patroni(spec)
    start = {
        "bootstrap": {"post_bootstrap": f"sh {CONFIG}/create-database.sh"},
        # Without a fast checkpoint, cloning each standby takes minutes.
        "postgresql": {"basebackup": [{"checkpoint": "fast"}]},
    }
    configs = configurations(spec, start, metrics=True)
    balancers = [service for service in spec.services if service.kind == "haproxy"]
    passwords = {**PASSWORDS, **roles}
    return Parts(
        containers={
            **{member.name: _dcs(spec, member) for member in spec.dcs},
            **{
                node.name: server(
                    node,
                    ["patroni", f"{CONFIG}/{node.name}.patroni.yml"],
                    _node_ports(spec, node),
                    passwords,
                    DATA,
                )
                for node in spec.nodes
            },
            **{service.name: _haproxy(spec, service, len(balancers)) for service in balancers},
        },
        files={
            "config/create-database.sh": script("create-database.sh", __package__),
            "config/server.sql": roles_sql(roles, (), spec),
            **{f"config/{name}": text for name, text in configs.items() if name != ETCD_FILE},
        },
        passwords=passwords,
        packages=(
            *(
                ("python3-venv", "python3-psycopg2", "ca-certificates")
                if build_steps
                else ("patroni", "python3-etcd")
            ),
            "etcd-server",
            "etcd-client",
            *(["haproxy"] if balancers else []),
        ),
        coverage=_coverage(spec, has_haproxy=bool(balancers)),
        build_steps=build_steps,
    )


def _newer_patroni(spec: ClusterSpec) -> tuple[str, ...]:
    """Return the Dockerfile lines that install the Patroni version that labs use.

    The result is empty if Debian's package is known to support all of the cluster's settings.
    """
    tags = {name for node in spec.nodes for name in member_tags(node)}
    if spec.sync != "quorum" and tags <= _DEBIAN_TAGS and PATRONI.of(spec).keys() <= _DEBIAN_SETTINGS:
        return ()
    return (
        "RUN python3 -m venv --system-site-packages /opt/patroni \\",
        f" && /opt/patroni/bin/pip install --no-cache-dir 'patroni[etcd3]=={version('patroni')}' \\",
        " && ln -s /opt/patroni/bin/patroni /opt/patroni/bin/patronictl /usr/local/bin",
    )


def _coverage(spec: ClusterSpec, *, has_haproxy: bool) -> Coverage:
    in_files = config_coverage(spec)
    gaps = (
        {ROLES: "the nodes start together, and any may become the primary"} if ROLES in in_files.gaps else {}
    )
    return in_files | Coverage(("haproxy", "prefer_zone") if has_haproxy else (), gaps)


def _node_ports(spec: ClusterSpec, node: NodeSpec) -> dict[int, int | None]:
    rest = {"rest": REST_PORT} if f"{node.name}/rest" in spec.ports else {}
    return published(spec, node.name, {"": POSTGRES_PORT, **rest})


def _dcs(spec: ClusterSpec, member: NodeSpec) -> Container:
    peers = ",".join(f"{peer.name}=http://{peer.address}:{PEER_PORT}" for peer in spec.dcs)
    client, own_peer = (f"http://{member.address}:{port}" for port in (CLIENT_PORT, PEER_PORT))
    options = {
        "name": member.name,
        "data-dir": DCS_DATA,
        "listen-client-urls": f"http://127.0.0.1:{CLIENT_PORT},{client}",
        "advertise-client-urls": client,
        "listen-peer-urls": own_peer,
        "initial-advertise-peer-urls": own_peer,
        "initial-cluster": peers,
        **etcd_options(ETCD.of(spec)),
    }
    command = ["etcd", *(f"--{option}={value}" for option, value in options.items())]
    return {
        **container(member, command, {CLIENT_PORT: member.port}, DCS_DATA),
        "healthcheck": healthcheck("etcdctl", "endpoint", "health"),
        "environment": {"ETCDCTL_API": "3"},
    }


def _haproxy(spec: ClusterSpec, service: ServiceSpec, count: int) -> Container:
    prefix = "" if count == 1 else f"{service.name}."
    ports = published(spec, service.name, HaproxyService.ports)
    return container(service, ["haproxy", "-db", "-f", f"{CONFIG}/{prefix}haproxy.cfg"], ports)


EXPORT: Final = ComposeExport(parts, "haproxy")

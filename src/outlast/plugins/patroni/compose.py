"""Patroni's nodes, their etcd, and HAProxy before them, as containers."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Final

from outlast.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast.plugins.compose.export.parts import (
    CONFIG,
    DATA,
    DCS_DATA,
    POSTGRES_MAJOR,
    ComposeExport,
    Container,
    Parts,
    container,
    healthcheck,
    roles_sql,
    script,
    server,
)
from outlast.plugins.etcd.export import ETCD_FILE
from outlast.plugins.etcd.member import CLIENT_PORT, PEER_PORT
from outlast.plugins.etcd.section import ETCD, etcd_options
from outlast.plugins.patroni.export import configurations
from outlast.plugins.postgres.routes.haproxy import HaproxyService
from outlast.plugins.postgres.servers.settings import POSTGRES_PORT

PASSWORDS: Final = {
    "superuser": "PATRONI_SUPERUSER_PASSWORD",
    "replication": "PATRONI_REPLICATION_PASSWORD",
    "restapi": "PATRONI_RESTAPI_PASSWORD",
}
"""Names that Patroni itself knows, by what they are for."""


def parts(spec: ClusterSpec, roles: Mapping[str, str]) -> Parts:
    """Return what a Patroni cluster brings. roles: passwords of the database's own roles."""
    start = {
        "bootstrap": {"post_bootstrap": f"sh {CONFIG}/create-database.sh"},
        "postgresql": {
            "basebackup": [{"checkpoint": "fast"}]
        },  # else each standby waits minutes for the next one
    }
    configs = configurations(dataclasses.replace(spec, version=POSTGRES_MAJOR), start, metrics=True)
    balancers = [service for service in spec.services if service.kind == "haproxy"]
    passwords = {**PASSWORDS, **roles}
    return Parts(
        containers={
            **{member.name: _dcs(spec, member) for member in spec.dcs},
            **{
                node.name: server(
                    node,
                    ["patroni", f"{CONFIG}/{node.name}.patroni.yml"],
                    {POSTGRES_PORT: node.port},
                    passwords,
                    DATA,
                )
                for node in spec.nodes
            },
            **{service.name: _haproxy(service, len(balancers)) for service in balancers},
        },
        files={
            "config/create-database.sh": script("create-database.sh", __package__),
            "config/server.sql": roles_sql(roles, (), spec),
            **{f"config/{name}": text for name, text in configs.items() if name != ETCD_FILE},
        },
        passwords=passwords,
        packages=(
            "patroni",
            "python3-etcd",
            "etcd-server",
            "etcd-client",
            *(["haproxy"] if balancers else []),
        ),
    )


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


def _haproxy(service: ServiceSpec, count: int) -> Container:
    prefix = "" if count == 1 else f"{service.name}."
    ports = {
        target: service.port if not purpose else None for purpose, target in HaproxyService.ports.items()
    }
    return container(service, ["haproxy", "-db", "-f", f"{CONFIG}/{prefix}haproxy.cfg"], ports)


EXPORT: Final = ComposeExport(parts, "haproxy")

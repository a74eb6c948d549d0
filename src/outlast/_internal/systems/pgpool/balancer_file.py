"""Reads a JSON file that describes balancers, each with a primary and its replicas.

The format is that of pgbalancer's pgbalancer_cluster_simple.json, which is accepted unchanged.
``BalancerCluster.clusters`` converts each balancer and its servers to a cluster specification.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import asdict, replace
from pathlib import Path as FilePath

from pydantic import Field
from pydantic.dataclasses import dataclass

from outlast._internal.base.config.addressing import check_address
from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast._internal.base.config.document import Document, read_document
from outlast._internal.base.config.fields import (
    STRICT,
    HostAddress,
    Name,
    NodeId,
    Parameter,
    Port,
    Size,
    Subnet,
    Switch,
    problem,
)
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.validate import validate
from outlast._internal.postgres.section import DATASET, POSTGRESQL, PostgresqlSpec
from outlast._internal.systems.pgpool.section import PGPOOL

BALANCERS_MAX = 16
REPLICAS_MAX = 16

_PARAMETERS: Mapping[str, Parameter] = {"wal_level": "replica", "max_wal_senders": 10, "max_connections": 200}
"""The parameters that pgbalancer's init script sets on the primary."""


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class BalancerNetwork:
    """The network of the cluster."""

    name: Name
    subnet: Subnet


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class PoolConfig:
    """Settings of one balancer, named as in pgpool.conf."""

    num_init_children: Size = 32
    max_pool: Size = 4
    load_balance_mode: Switch = True


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class BackendSpec:
    """A PostgreSQL server behind a balancer. ``port`` is its published port."""

    host: Name
    port: Port
    ip_address: HostAddress
    container_name: Name | None = None


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class ReplicaSpec(BackendSpec):
    """A replica. ``node_id`` is its backend number, and the primary has the number 0."""

    node_id: NodeId


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class BalancerSpec:
    """One balancer and the servers behind it. All ports are published ports."""

    name: Name
    ip_address: HostAddress
    port: Port
    pcp_port: Port
    rest_api_port: Port
    primary: BackendSpec
    replicas: tuple[ReplicaSpec, ...] = Field(max_length=REPLICAS_MAX)
    container_name: Name | None = None
    config: PoolConfig = Field(default_factory=PoolConfig)

    def __post_init__(self) -> None:
        if not self.replicas:
            raise problem("a balancer needs at least one replica for read load balancing", "replicas")
        seen: set[int] = set()
        for index, replica in enumerate(self.replicas):
            if replica.node_id in seen:
                raise problem(f"node_id {replica.node_id} is already in use", "replicas", index, "node_id")
            seen.add(replica.node_id)


@dataclass(frozen=True, slots=True, kw_only=True, config=STRICT)
class BalancerCluster:
    """The file's contents. Host names, addresses and ports must be unique, and addresses must be in the subnet."""

    cluster_name: Name
    network: BalancerNetwork
    balancers: tuple[BalancerSpec, ...] = Field(max_length=BALANCERS_MAX)

    def __post_init__(self) -> None:
        if not self.balancers:
            raise problem("a cluster needs at least one balancer", "balancers")
        if len(self.cluster_name) + max(len(balancer.name) for balancer in self.balancers) > 62:
            raise problem(
                "is too long: combined with a balancer's name, it must be shorter than 64 characters",
                "cluster_name",
            )
        taken: dict[str | int, str] = {}
        for path, owner, value in self._used():
            if path[-1] == "ip_address":
                check_address(self.network.subnet, str(value), path)
            if value in taken:
                raise problem(f"{value} is already used by {taken[value]}", *path)
            taken[value] = owner

    def _used(self) -> Iterator[tuple[Path, str, str | int]]:
        """Yield each value that must be unique, as (path in the file, owner, value)."""
        for index, balancer in enumerate(self.balancers):
            at: Path = ("balancers", index)
            yield (*at, "name"), balancer.name, balancer.name
            for key in ("ip_address", "port", "pcp_port", "rest_api_port"):
                yield (*at, key), balancer.name, getattr(balancer, key)
            servers: list[tuple[Path, BackendSpec]] = [((*at, "primary"), balancer.primary)]
            servers += [
                ((*at, "replicas", number), replica) for number, replica in enumerate(balancer.replicas)
            ]
            for where, server in servers:
                for key in ("host", "ip_address", "port"):
                    yield (*where, key), server.host, getattr(server, key)

    def clusters(self) -> tuple[ClusterSpec, ...]:
        """Return one Pgpool-II cluster per balancer. If there are several, each name ends with the balancer's name."""
        specs = tuple(self._cluster(balancer) for balancer in self.balancers)
        return specs if len(specs) > 1 else (replace(specs[0], name=self.cluster_name),)

    def _cluster(self, balancer: BalancerSpec) -> ClusterSpec:
        primary = NodeSpec(
            name=balancer.primary.host,
            address=balancer.primary.ip_address,
            role="primary",
            port=balancer.primary.port,
            tags={"node_id": 0},
        )
        replicas = (
            NodeSpec(
                name=replica.host,
                address=replica.ip_address,
                port=replica.port,
                tags={"node_id": replica.node_id},
            )
            for replica in balancer.replicas
        )
        containers = {server.host: server.container_name for server in (balancer.primary, *balancer.replicas)}
        containers[balancer.name] = balancer.container_name
        spec = ClusterSpec(
            name=f"{self.cluster_name}-{balancer.name}",
            system="pgpool",
            nodes=(primary, *replicas),
            services=(ServiceSpec(name=balancer.name, kind="pgpool", address=balancer.ip_address),),
            ports={
                balancer.name: balancer.port,
                f"{balancer.name}/pcp": balancer.pcp_port,
                f"{balancer.name}/rest": balancer.rest_api_port,
            },
            subnet=self.network.subnet,
            network=self.network.name,
            container_names={name: own for name, own in containers.items() if own and own != name},
            database="testdb",
        )
        spec = POSTGRESQL.replace(DATASET.replace(spec, "shop"), PostgresqlSpec(parameters=_PARAMETERS))
        return PGPOOL.replace(spec, asdict(balancer.config))


def load_balancers(path: str | FilePath) -> BalancerCluster:
    """Parse and validate a balancer JSON file without converting it. Raises ConfigError if it is invalid."""
    return validate(BalancerCluster, read_document(FilePath(path)))


def read_clusters(document: Document) -> tuple[ClusterSpec, ...]:
    """Return the clusters of a balancer JSON. Raises ConfigError."""
    return validate(BalancerCluster, document).clusters()

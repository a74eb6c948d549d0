"""Reads the hosts of an ``ssh://`` URL as ``outlast collect`` does, and identifies the cluster's services on them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import combinations
from pathlib import Path
from tempfile import TemporaryDirectory

from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.collect.host import CollectedHost
from outlast._internal.deployment.collect.output import collect_hosts
from outlast._internal.deployment.facts.model import ServerFact
from outlast._internal.deployment.facts.pg_auto_failover import monitor_login
from outlast._internal.deployment.facts.services import LiveHost
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.model.patroni_local import PatroniLocalConfig
from outlast._internal.deployment.services import HostService, services_at_boot, with_units
from outlast._internal.deployment.stack.directory import read_directory
from outlast._internal.deployment.stack.facts import host_facts
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.places.as_written.production.entry import virtual_addresses
from outlast._internal.places.attached.managers import NO_MANAGER
from outlast._internal.postgres.servers.remote_probe import is_local


@dataclass(eq=False)
class SiteHost:
    """One of the hosts that the user named in an ``ssh://`` URL.

    Attributes:
        files: The host's configuration files, with the passwords replaced.
        patroni: The Patroni of this cluster, if the host has one.
        port: The port of this cluster's server, or 0 if the host is not a node.
    """

    live: LiveHost
    files: StackHost
    patroni: HostService | None = None
    port: int = 0

    @property
    def name(self) -> str:
        """The host's member name in the cluster manager, or else its host name."""
        if self.patroni:
            return local_config(self.patroni).name.text or self.files.name
        is_member = self.port or self.is_witness
        return self.live.facts.member_name if is_member and self.live.facts.member_name else self.files.name

    @property
    def is_witness(self) -> bool:
        """Whether the host's PostgreSQL server is a repmgr witness or a monitor."""
        return self.live.facts.is_witness


@dataclass(eq=False)
class ObservedSite:
    """The hosts that the user named in an ``ssh://`` URL, in that order, with the deployment that they run."""

    hosts: list[SiteHost]
    stack: Stack

    @property
    def nodes(self) -> list[SiteHost]:
        """The hosts of the cluster's servers. There is at least one."""
        return [host for host in self.hosts if host.port]

    @property
    def patroni(self) -> PatroniLocalConfig | None:
        """The configuration of the first node's Patroni."""
        service = self.nodes[0].patroni
        return local_config(service) if service else None

    @property
    def manager(self) -> str:
        """The value of ``manager`` in the cluster's file."""
        if self.patroni:
            return "patroni"
        return "pg_auto_failover" if self.monitor else NO_MANAGER

    @cached_property
    def monitor(self) -> dict[str, str]:
        """libpq's options for pg_auto_failover's monitor, without secrets or files on the nodes, or else {}."""
        for node in self.nodes:
            if (keeper := node.live.service("pg_autoctl")) and (login := monitor_login(keeper)):
                options = {
                    key: login[key] for key in ("host", "port", "user", "dbname", "sslmode") if key in login
                }
                if is_local(options.get("host", "localhost")):
                    options["host"] = node.files.address
                return {"port": "5432"} | options
        return {}

    @property
    def monitor_hosts(self) -> list[SiteHost]:
        """The host of the monitor, if there is one and the user has named it."""
        return self.hosts_at(self.monitor["host"], self.nodes[0]) if self.monitor else []

    @property
    def primary(self) -> ServerFact | None:
        """The facts that were read from the primary's PostgreSQL server, or None if no node is the primary."""
        return next((node.live.facts.server for node in self.nodes if node.live.facts.is_primary), None)

    @cached_property
    def virtual_addresses(self) -> dict[str, list[str]]:
        """The virtual IP addresses, each with the names of the hosts that may hold it."""
        return virtual_addresses(self.stack)

    def hosts_at(self, name: str, seen_from: SiteHost) -> list[SiteHost]:
        """Return the hosts that a host name or address may refer to when it is used on the host ``seen_from``."""
        if is_local(name):
            return [seen_from]
        address = self.stack.address_of(name)
        holders = self.virtual_addresses.get(address, ())
        return [
            host
            for host in self.hosts
            if host.files.name in holders or address in host.live.facts.own_addresses
        ]

    def unnamed_members(self) -> list[str]:
        """Return the manager's members whose hosts are not in the ``ssh://`` URL."""
        managers = filter(None, (node.live.facts.manager for node in self.nodes))
        members = {name for manager in managers for name in (*manager.members, *manager.locations)}
        return sorted(members - {host.name for host in self.hosts})

    def unnamed(self) -> Iterator[str]:
        """Yield a description of each host that the cluster uses but the user did not name."""
        node = self.nodes[0]
        members = self.unnamed_members()
        yield from (f"the member {name}" for name in members)
        if not node.live.facts.manager and self.primary:
            if len(self.primary.standbys) >= len(self.nodes):
                yield f"one of the standbys {', '.join(standby.name for standby in self.primary.standbys)}"
        elif not members and not self.primary and all(host.live.facts.server for host in self.nodes):
            yield "the primary"
        if self.monitor and not self.monitor_hosts:
            yield f"the monitor {self.monitor['host']}"
        endpoints = self.patroni.dcs_endpoints if self.patroni else ()
        stores = [endpoint.host for endpoint in endpoints if not self.hosts_at(endpoint.host, node)]
        yield from (f"the DCS member {name}" for name in stores)
        quorums = [host.live.facts.quorum for host in self.hosts if host.live.facts.quorum]
        if quorums and not stores and (count := quorums[0].members - len(quorums)) > 0:
            yield f"{count} of etcd's {quorums[0].members} members"
        instances = Deployment.of(self.stack).vrrp_peers
        peers = {peer for instance in instances for peer in instance.unicast_peers}
        yield from (f"keepalived's peer {peer}" for peer in sorted(peers) if not self.hosts_at(peer, node))


async def read_site(accesses: Sequence[MachineAccess]) -> ObservedSite:
    """Observe the hosts. Raises HostError, ConfigError, or what ``site_of`` raises."""
    with TemporaryDirectory(prefix="outlast-attach-") as temporary:
        directory = Path(temporary, "hosts")
        collected, _notes = await collect_hosts(accesses, directory)
        return site_of(collected, directory, [str(access.via) for access in accesses])


def site_of(collected: Sequence[CollectedHost], directory: Path, vias: Sequence[str]) -> ObservedSite:
    """Work out which of the inspected hosts are the cluster's nodes, and return all hosts in the order of ``vias``.

    If the hosts run several clusters, the one with the most nodes is chosen. Raises ClusterError if there is a tie,
    or no cluster.
    """
    stack = with_units(read_directory(str(directory)))
    files = {host.name: host for host in stack.hosts}
    by_via = {str(host.live.access.via): SiteHost(host.live, files[host.name]) for host in collected}
    hosts = [by_via[via] for via in vias]
    if not _find_patroni_nodes(hosts):
        _find_plain_nodes(hosts)
    return ObservedSite(hosts, stack)


def _find_patroni_nodes(hosts: Sequence[SiteHost]) -> bool:
    """Mark the hosts whose Patroni has the most common scope as nodes. Return False if no host runs Patroni."""
    found = [
        (host, service, local_config(service).leader_key.removesuffix("/leader"))
        for host in hosts
        for service in services_at_boot(host.files)
        if service.program == "patroni" and service.config
    ]
    if not found:
        return False
    chosen = _commonest([scope for _, _, scope in found])
    for host, service, scope in found:
        if scope == chosen:
            if host.patroni:
                raise ClusterError(
                    f"{host.files.name} runs several nodes of the cluster", hint="attach it by its DSN"
                )
            host.patroni, host.port = service, local_config(service).port
    _require_one_cluster([host for host in hosts if host.patroni])
    return True


def _require_one_cluster(nodes: Sequence[SiteHost]) -> None:
    """Raise ClusterError if nodes with the same Patroni scope belong to different clusters.

    A playbook often gives staging and production the same scope, each in its own DCS.
    """
    for first, second in combinations(nodes, 2):
        managers = [node.live.facts.manager for node in (first, second)]
        members = [set(manager.members) for manager in managers if manager and manager.members]
        # If a host runs two servers, its facts may describe the server that is not this node. So compare only servers
        # on the node's port.
        servers = [node.live.facts.server for node in (first, second)]
        identifiers = {
            server.system_identifier
            for node, server in zip((first, second), servers, strict=True)
            if server and server.port == node.port
        }
        if len(identifiers) > 1 or (len(members) > 1 and members[0].isdisjoint(members[1])):
            raise ClusterError(
                f"{first.live.access.via} and {second.live.access.via} have the same Patroni scope, "
                "but belong to different clusters",
                hint="name only the hosts of one cluster",
            )


def _find_plain_nodes(hosts: Sequence[SiteHost]) -> None:
    """Mark the hosts whose server has the most common system identifier as nodes."""
    servers = {host: host.live.facts.server for host in hosts if not host.is_witness}
    identifiers = [server.system_identifier for server in servers.values() if server]
    if not identifiers:
        raise ClusterError(
            "none of these hosts runs a PostgreSQL server that Outlast can query",
            hint="name the database hosts too, and add --sudo unless you log in as root",
        )
    chosen = _commonest(identifiers)
    for host, server in servers.items():
        if server and server.system_identifier == chosen:
            host.port = server.port or host_facts(host.files)["port"]
    # A cluster that was restored from another's backup has the same system identifier.
    managers = filter(None, (host.live.facts.manager for host in hosts if host.port))
    if len(scopes := sorted({manager.scope for manager in managers})) > 1:
        raise ClusterError(
            f"these hosts run several clusters: {' and '.join(scopes)}",
            hint="name only the hosts of one cluster",
        )


def _commonest(clusters: Sequence[str]) -> str:
    (first, count), *others = Counter(clusters).most_common()
    if others and others[0][1] == count:
        raise ClusterError(
            f"these hosts run several clusters: {first} and {others[0][0]}",
            hint="name only the hosts of one cluster, or attach it by its DSN",
        )
    return first

"""Finds out what a cluster is that somebody points at: by a connection string, Patroni's URL, or both.

    postgresql://db1,db2/app    its servers, those that replication leads to, and Patroni where it listens beside them
    http://db1:8008             Patroni: its members, and where their servers are
    …/pg_auto_failover          pg_auto_failover's monitor: its nodes
    …/repmgr, or Pgpool-II      the nodes that they list
    k8s://NAMESPACE/CLUSTER     the pods of an operator's cluster

Where several are given, they are told of one cluster: servers are where the connection string finds them, and have the
names that their manager calls them. Nothing is written anywhere.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from pydantic import ValidationError

from outlast.config.cluster import ClusterSpec
from outlast.errors import ClusterError, ConfigError
from outlast.plugins.attached.kubernetes import KUBERNETES, server_pods
from outlast.plugins.attached.managers import LEADERS, OutsideMonitor, PatroniManager, members
from outlast.plugins.attached.spec import UNKNOWN_OUTAGE_S, AttachedNode, AttachedSpec, as_name
from outlast.plugins.patroni import settings as patroni
from outlast.plugins.pg_auto_failover import settings as pg_auto_failover
from outlast.plugins.pg_auto_failover.section import MONITOR_DATABASE
from outlast.plugins.postgres.servers.foreign_cluster import ForeignCluster, look
from outlast.plugins.postgres.servers.sighting import (
    CONNECT_TIMEOUT_S,
    LOOK_TIMEOUT_S,
    defaults,
    is_local,
    servers_of,
)
from outlast.plugins.postgres.servers.views import fetch_within
from outlast.systems.base import NodeView, Role

URL: Final = ("http://", "https://")
PATRONI_PORT: Final = 8008
_HAS_REPMGR: Final = "SELECT 1 FROM pg_extension WHERE extname = 'repmgr'"
_REPMGR_NODES: Final = """
SELECT node_name, conninfo, type = 'primary' FROM repmgr.nodes WHERE active AND type <> 'witness' ORDER BY node_id
"""
_PER_SERVER: Final = ("host", "hostaddr", "port", "dbname", "user", "options")


@dataclass(frozen=True, slots=True)
class ListedMember:
    """What a manager says of a node. leads: whether it is to take writes. api: its own REST API's URL, or ""."""

    name: str
    host: str
    port: int
    leads: bool
    api: str = ""
    via: tuple[str, ...] = ()


@dataclass(slots=True)
class _Findings:
    """What was found so far. params: of a connection string, for all servers."""

    name: str = ""
    manager: str = "none"
    monitor: str = ""
    clients: str = ""
    outage_s: float = UNKNOWN_OUTAGE_S
    members: list[ListedMember] = field(default_factory=list)
    cluster: ForeignCluster | None = None
    params: Mapping[str, str] = field(default_factory=dict)


async def discover(sources: Sequence[str], name: str | None) -> AttachedSpec:
    """Return what the sources lead to. name: of the lab, by default the manager's name of the cluster.

    Bounded: some seconds a server. Raises ConfigError for a source that is none, ClusterError when nobody answers.
    """
    found = _Findings()
    for source in sorted(sources, key=lambda source: source.startswith(URL), reverse=True):
        if source.startswith(URL):
            await _ask_patroni(source, found)
        elif source.startswith(KUBERNETES):
            await _ask_kubernetes(source, found)
        elif servers_of(source, "DSN")[0].get("dbname") == MONITOR_DATABASE:
            await _ask_monitor(source, found)
        else:
            found.params = servers_of(source, "DSN")[0]
            if not await _ask_for_listed(source, found):
                found.cluster = await look(source)
    if found.cluster is not None and found.manager == "none":
        await _look_for_patroni(found)
    await _prefer_listed(found)
    return _spec(found, name)


async def _ask_patroni(url: str, found: _Findings) -> None:
    """Take in what Patroni says at a URL. Raises ClusterError when none answers there."""
    url = url.rstrip("/").removesuffix("/cluster")
    asked = PatroniManager({"": url})
    try:
        cluster, own, config = [await asked.ask(path) for path in ("/cluster", "/patroni", "/config")]
    except OSError as error:
        raise ClusterError(str(error), hint="Patroni's REST API, as in http://HOST:8008") from error
    about = own.field("patroni")
    names = about if isinstance(about, Mapping) else {}
    found.members = [_member(name, said) for name, said in members(cluster).items()]
    if not found.members:
        raise ClusterError(f"{url} names no members, as Patroni's REST API does")
    # Behind a forwarded port its own address is not the one that Patroni tells.
    found.members = [
        replace(member, api=url) if member.name == names.get("name") else member for member in found.members
    ]
    found.manager, found.name = "patroni", str(names.get("scope") or cluster.field("scope") or "")
    pace = {key: config.field(key) for key in ("ttl", "loop_wait")}
    known = {key: value for key, value in pace.items() if isinstance(value, int)}
    found.outage_s = patroni.outage_model(ClusterSpec(system="patroni", patroni=known)).outage_s


def _member(name: str, said: Mapping[str, object]) -> ListedMember:
    api = str(said.get("api_url") or "").removesuffix("/patroni")
    port = said.get("port")
    return ListedMember(name, str(said.get("host") or name), port if isinstance(port, int) else 5432,
                  said.get("role") in LEADERS, api)  # fmt: skip


async def _look_for_patroni(found: _Findings) -> None:
    """Ask whether Patroni listens where it usually does, on the machines of servers that were found."""
    assert found.cluster is not None
    for node in found.cluster.nodes:
        if not node.port or is_local(node.address):
            continue
        asked = _Findings()
        try:
            await _ask_patroni(f"http://{node.address}:{PATRONI_PORT}", asked)
        except ClusterError:
            continue
        if any((member.host, member.port) == (node.address, node.port) or member.name == node.name
               for member in asked.members):  # fmt: skip
            found.manager, found.name, found.outage_s = asked.manager, asked.name, asked.outage_s
            found.members = asked.members
            return


async def _ask_monitor(dsn: str, found: _Findings) -> None:
    """Take in what pg_auto_failover's monitor says. Raises ClusterError when it does not answer."""
    try:
        rows, pace = await OutsideMonitor(dsn).places()
    except (psycopg.Error, OSError) as error:
        raise ClusterError(
            f"the monitor does not answer: {' '.join(str(error).split())}",
            hint=f"its database is {MONITOR_DATABASE}",
        ) from error
    found.members = [ListedMember(*row) for row in rows]
    found.manager, found.monitor, found.name = "pg_auto_failover", dsn, found.name or "pg-auto-failover"
    spec = ClusterSpec(system="pg_auto_failover", pg_auto_failover=pace)
    found.outage_s = pg_auto_failover.outage_model(spec).outage_s


async def _ask_kubernetes(source: str, found: _Findings) -> None:
    """Take in the pods of a cluster, and its Patroni if that speaks plain HTTP, as Zalando's does."""
    pods = await asyncio.to_thread(server_pods, source)
    found.name = source.rpartition("/")[2]
    with contextlib.suppress(ClusterError):
        await _ask_patroni(f"http://{pods[0].address}:{PATRONI_PORT}", found)
    known = {member.name: member for member in found.members}
    found.members = [
        replace(known.get(pod.name, ListedMember(pod.name, pod.address, 5432, False)), via=pod.via)
        for pod in pods
    ]


async def _ask_for_listed(dsn: str, found: _Findings) -> bool:
    """Take in the nodes that repmgr or Pgpool-II list. Returns whether dsn leads to Pgpool-II."""
    if found.members:
        return False
    with contextlib.suppress(
        psycopg.Error, OSError, ValueError
    ):  # a plain server; a dead one is reported later
        connecting = psycopg.AsyncConnection.connect(dsn, connect_timeout=CONNECT_TIMEOUT_S, autocommit=True)
        async with await connecting as connection:
            if await fetch_within(connection, _HAS_REPMGR, LOOK_TIMEOUT_S):
                for name, conninfo, leads in await fetch_within(connection, _REPMGR_NODES, LOOK_TIMEOUT_S):
                    place = conninfo_to_dict(conninfo)
                    found.members.append(
                        ListedMember(
                            name, str(place.get("host") or name), int(place.get("port") or 5432), leads
                        )
                    )
                return False
            backends = await fetch_within(connection, "SHOW pool_nodes", LOOK_TIMEOUT_S)
            found.members = [
                ListedMember(f"backend-{number}", host, int(port), False)
                for number, host, port, *_ in backends
            ]
            found.name, found.clients = "pgpool", dsn
    return bool(found.clients)


async def _prefer_listed(found: _Findings) -> None:
    """Prefer the members that are listed to the servers that were found, if at least as many of them answer.

    A standby does not lead to its siblings, and a virtual address or a balancer only looks like the primary.
    """
    seen = (
        {(node.address, node.port) for node in found.cluster.nodes if node.port} if found.cluster else set()
    )
    listed = {(member.host, member.port) for member in found.members}
    if not seen or not listed or seen == listed or any(is_local(host) for host, _port in seen | listed):
        return
    hosts = ",".join(member.host for member in found.members)
    ports = ",".join(str(member.port) for member in found.members)
    params = {**found.params, "require_auth": "!password", "host": hosts, "port": ports}
    params.pop("hostaddr", None)
    with contextlib.suppress(ClusterError):
        cluster = await look(make_conninfo("", **params))
        if len(cluster.versions) >= min(len(seen), len(listed)):
            found.cluster, found.params = cluster, params


def _spec(found: _Findings, name: str | None) -> AttachedSpec:
    params = found.params
    usual = defaults(params.get("service"))
    nodes = [_node(node, found.members) for node in found.cluster.nodes if node.port] if found.cluster else [
        AttachedNode(name=as_name(one.name), host=one.host, port=one.port, api=one.api, via=one.via or "")
        for one in found.members
    ]  # fmt: skip
    own = {key: value for key, value in params.items() if key not in _PER_SERVER}
    if found.cluster is None:
        own["require_auth"] = "!password"  # never in clear to an address that was only told
    waited_for = found.cluster is not None and found.cluster.settings.get("synchronous_standby_names")
    user = params.get("user") or usual.get("user", "")
    try:
        return AttachedSpec(
            name=name or as_name(found.name or nodes[0].name).lower(),
            manager=found.manager,  # type: ignore[arg-type]
            monitor=found.monitor,
            clients=found.clients,
            nodes=tuple(nodes),
            database=params.get("dbname")
            or usual.get("dbname")
            or ("postgres" if found.cluster is None else user),
            user=user,
            connection=own,
            sync="on" if waited_for else "off",
            outage_s=found.outage_s,
        )
    except ValidationError as error:
        said = error.errors()[0]["msg"].removeprefix("Value error, ")
        raise ConfigError(f"what was found cannot be written down: {said}") from error


def _node(node: NodeView, listed: Sequence[ListedMember]) -> AttachedNode:
    """Return a server that answered, by the name that its manager has for it, as far as it is known there."""
    for matches in (
        [member for member in listed if (member.host, member.port) == (node.address, node.port)],
        [member for member in listed if member.name == node.name],
        [member for member in listed if member.leads and node.role is Role.PRIMARY],
    ):
        if len(matches) == 1:
            return AttachedNode(
                name=as_name(matches[0].name),
                host=node.address,
                port=node.port,
                api=matches[0].api,
                via=matches[0].via or "",
            )
    return AttachedNode(name=as_name(node.name), host=node.address, port=node.port)

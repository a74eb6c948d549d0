"""Discovers the cluster that the user points at. Nothing is written anywhere.

    postgresql://db1,db2/app    its servers, those that replication leads to, and a manager that listens beside them
    a manager's own URL or DSN  the nodes that it lists (see ``ManagerAttachment``)
    k8s://NAMESPACE/CLUSTER     the pods of an operator's cluster

Several sources describe one cluster: its servers are where the connection string finds them, and have the names that
their manager gives them.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

import psycopg
from psycopg.conninfo import make_conninfo
from pydantic import ValidationError

from outlast.errors import ClusterError, ConfigError
from outlast.plugins.attached.kubernetes import KUBERNETES, server_pods
from outlast.plugins.attached.managers import ATTACHMENTS, NO_MANAGER, URL, Discovered, ListedMember
from outlast.plugins.attached.spec import AttachedNode, AttachedSpec, as_name
from outlast.plugins.postgres.servers.foreign_cluster import ForeignCluster, look
from outlast.plugins.postgres.servers.sighting import (
    CONNECT_TIMEOUT_S,
    defaults,
    is_local,
    servers_of,
)
from outlast.systems.base import NodeView, Role

_PER_SERVER: Final = ("host", "hostaddr", "port", "dbname", "user", "options")


@dataclass(slots=True)
class _Findings(Discovered):
    """Also the servers that answered. params: of a connection string, for all servers."""

    cluster: ForeignCluster | None = None
    params: Mapping[str, str] = field(default_factory=dict)


async def discover(sources: Sequence[str], name: str | None) -> AttachedSpec:
    """Return what the sources lead to. name: of the lab, by default the manager's name of the cluster.

    Bounded: some seconds a server. Raises ConfigError for a source that is none, ClusterError when nobody answers.
    """
    found = _Findings()
    for source in sorted(sources, key=lambda source: source.startswith(URL), reverse=True):
        if source.startswith(KUBERNETES):
            await _ask_kubernetes(source, found)
        elif manager := next((one for one in ATTACHMENTS.values() if one.recognises(source)), None):
            await manager.ask(source, found)
        else:
            found.params = servers_of(source, "DSN")[0]
            if not await _ask_for_listed(source, found):
                found.cluster = await look(source)
    if found.cluster is not None and found.manager == NO_MANAGER:
        await _ask_beside_servers(found)
    await _prefer_listed(found)
    return _spec(found, name)


async def _ask_host(address: str, found: Discovered) -> None:
    """Add what the first manager reports that listens on a server's machine."""
    for manager in ATTACHMENTS.values():
        with contextlib.suppress(ClusterError):
            await manager.ask_host(address, found)
        if found.manager == manager.name:
            return


async def _ask_beside_servers(found: _Findings) -> None:
    """Take the manager that listens on the machine of a server that was found, if it lists that server."""
    assert found.cluster is not None
    for node in found.cluster.nodes:
        if not node.port or is_local(node.address):
            continue
        asked = Discovered()
        await _ask_host(node.address, asked)
        if any((member.host, member.port) == (node.address, node.port) or member.name == node.name
               for member in asked.members):  # fmt: skip
            found.manager, found.name, found.outage_s = asked.manager, asked.name, asked.outage_s
            found.members = asked.members
            return


async def _ask_kubernetes(source: str, found: _Findings) -> None:
    """Add the pods of a cluster, and the manager that listens in them."""
    pods = await asyncio.to_thread(server_pods, source)
    found.name = source.rpartition("/")[2]
    await _ask_host(pods[0].address, found)
    known = {member.name: member for member in found.members}
    found.members = [
        replace(known.get(pod.name, ListedMember(pod.name, pod.address, 5432, False)), via=pod.via)
        for pod in pods
    ]


async def _ask_for_listed(dsn: str, found: _Findings) -> bool:
    """Add the nodes that the other end of dsn lists. Return whether that is a proxy and not a server."""
    if found.members:
        return False
    with contextlib.suppress(psycopg.Error, OSError):  # a dead server is reported later
        connecting = psycopg.AsyncConnection.connect(dsn, connect_timeout=CONNECT_TIMEOUT_S, autocommit=True)
        async with await connecting as connection:
            for manager in ATTACHMENTS.values():
                with contextlib.suppress(psycopg.Error, ValueError):  # it is not this manager's
                    await manager.ask_server(connection, dsn, found)
                if found.members:
                    break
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
            manager=found.manager,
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

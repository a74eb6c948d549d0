"""Discovers a user's cluster from connection strings or URLs, without writing anything.

Each kind of source leads to:

    postgresql://db1,db2/app    these servers, their replication peers, and a manager on their machines
    a manager's own URL or DSN  the nodes that it lists (see ``ManagerAttachment``)
    a platform's URL            what that platform finds (see ``Platform``)

Several sources may describe one cluster. The servers' addresses then come from the connection string, and
their names from the manager.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final
from urllib.parse import urlsplit

import psycopg
from psycopg.conninfo import make_conninfo
from pydantic import ValidationError

from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.lab.interfaces.base import NodeView, Role
from outlast._internal.places.attached.api_tls import ApiTls
from outlast._internal.places.attached.attachment import as_observed
from outlast._internal.places.attached.identity import identify_all
from outlast._internal.places.attached.manager_search import ask_beside_servers, report_missed_manager
from outlast._internal.places.attached.managers import ATTACHMENTS, NO_MANAGER, URL, Discovered, ListedMember
from outlast._internal.places.attached.platforms import PlatformRequest, platform_of
from outlast._internal.places.attached.scopes import matching_scopes, scopes_of
from outlast._internal.places.attached.spec import AttachedNode, AttachedSpec, as_name
from outlast._internal.places.attached.sync_mode import reading_of
from outlast._internal.postgres.servers.any_encoding import open_connection
from outlast._internal.postgres.servers.foreign_cluster import ForeignCluster, inspect_cluster
from outlast._internal.postgres.servers.remote_probe import (
    CONNECT_TIMEOUT_S,
    defaults,
    is_local,
    servers_of,
)

_PER_SERVER: Final = ("host", "hostaddr", "port", "dbname", "user", "options")


@dataclass(slots=True)
class _Findings(Discovered):
    """What the managers reported, plus the servers that responded.

    Attributes:
        params: The parameters of the user's connection string, which apply to all servers.
    """

    cluster: ForeignCluster | None = None
    params: Mapping[str, str] = field(default_factory=dict)
    system_id: str = ""
    scope: str = ""


async def discover(sources: Sequence[str], name: str | None, tls: ApiTls | None = None) -> AttachedSpec:
    """Discover the cluster that the sources describe.

    Args:
        name: The name of the lab. The default is the manager's name for the cluster.

    Raises:
        ConfigError: A source is invalid.
        ClusterError: Nothing responds.
    """
    found = _Findings(tls=tls or ApiTls())
    if located := await discover_on_platform(sources, PlatformRequest("", name, tls=found.tls)):
        return await as_observed(located)
    for source in sorted(sources, key=lambda source: source.startswith(URL), reverse=True):
        if manager := next(
            (attachment for attachment in ATTACHMENTS.values() if attachment.recognises(source)), None
        ):
            await manager.ask(source, found)
        else:
            found.params = servers_of(source, "DSN")[0]
            if not await _ask_for_listed(source, found):
                found.cluster = await inspect_cluster(source)
    if found.cluster is not None and found.manager == NO_MANAGER:
        await ask_beside_servers(found.cluster.nodes, found)
    if found.manager == NO_MANAGER:
        await report_missed_manager(next(iter(_server_dsns(found).values()), None), found)
    await _settle_identity(found)
    await _prefer_listed(found)
    return _spec(found, name)


async def discover_on_platform(sources: Sequence[str], request: PlatformRequest) -> AttachedSpec | None:
    """Discover the cluster at a platform URL such as ``k8s://``, or return None if no source is such a URL.

    Raises OutlastError.
    """
    for source in sources:
        if platform := platform_of(source):
            if len(sources) > 1:
                raise ConfigError(
                    f"a {platform.scheme} URL identifies the entire cluster, so it cannot be combined with other "
                    "sources",
                    hint="pass only that URL",
                )
            found: AttachedSpec = await platform.discover(replace(request, url=source))
            return found
    return None


def _server_dsns(found: _Findings) -> dict[str, str]:
    """Return the connection string of each server that answered."""
    common = {key: value for key, value in found.params.items() if key != "hostaddr"}
    nodes = found.cluster.nodes if found.cluster else ()
    return {
        node.name: make_conninfo("", **common | {"host": node.address, "port": str(node.port)})
        for node in nodes
        if node.port and node.state != "unreachable"
    }


async def _settle_identity(found: _Findings) -> None:
    """Keep only the members of the servers' own cluster, and record its identifiers. Raises ClusterError."""
    # If the user gave a proxy's address, read the cluster's identity through the proxy. The server addresses that the
    # proxy lists may lead to a different cluster when they are used from this machine.
    servers, _silent = await identify_all({"": found.clients} if found.clients else _server_dsns(found))
    system_ids = {server.system_id for server in servers.values()} - {""}
    if any(member.scope for member in found.members):
        nodes = found.cluster.nodes if found.cluster else ()
        scopes = matching_scopes(
            found.members,
            system_ids if any(member.system_id for member in found.members) else (),
            slots={slot for server in servers.values() for slot in server.slots},
            places=[(node.address, node.port) for node in nodes],
        )
        listed = ", ".join(scopes or scopes_of(found.members))
        if not scopes:
            raise ClusterError(
                f"the specified {found.manager} does not manage these servers: it manages {listed}, which has a "
                "different system identifier"
            )
        if len(scopes) > 1:
            raise ClusterError(
                f"the specified {found.manager} manages several clusters: {listed}",
                hint="add the connection string of the primary of the cluster that you want to attach",
            )
        found.scope = scopes[0]
        found.members = [member for member in found.members if member.scope == found.scope]
    system_ids = system_ids or {member.system_id for member in found.members} - {""}
    found.system_id = system_ids.pop() if len(system_ids) == 1 else ""


async def _ask_for_listed(dsn: str, found: _Findings) -> bool:
    """If ``found`` has no members yet, fill them in from a manager's node list at the endpoint ``dsn``.

    Return True if the endpoint turned out to be a proxy rather than a PostgreSQL server.
    """
    if found.members:
        return False
    with contextlib.suppress(psycopg.Error, OSError):  # a dead server is reported later
        connecting = open_connection(dsn, connect_timeout=CONNECT_TIMEOUT_S, autocommit=True)
        async with await connecting as connection:
            for manager in ATTACHMENTS.values():
                with contextlib.suppress(psycopg.Error, ValueError):  # the endpoint is not this manager's
                    await manager.ask_server(connection, dsn, found)
                if found.members:
                    break
    return bool(found.clients)


async def _prefer_listed(found: _Findings) -> None:
    """Use the manager's member list instead of the discovered servers, if enough of its members respond.

    The member list is more reliable: querying a standby does not reveal the other standbys, and a virtual IP or a
    load balancer can be mistaken for the primary.

    The list is used only if it includes one of the discovered servers. A cloned cluster has a copy of the manager's
    tables, and those still list the original cluster's nodes.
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
        cluster = await inspect_cluster(make_conninfo("", **params))
        preferred = replace(found, cluster=cluster, params=params)
        if len(cluster.versions) >= min(len(seen), len(listed)) and await _share_a_server(found, preferred):
            found.cluster, found.params = cluster, params


async def _share_a_server(given: _Findings, listed: _Findings) -> bool:
    (ours, _), (theirs, _) = await asyncio.gather(
        *(identify_all(_server_dsns(cluster)) for cluster in (given, listed))
    )
    return any(
        server.system_id == other.system_id and not server.started_otherwise(other.started)
        for server in ours.values()
        for other in theirs.values()
    )


def _spec(found: _Findings, name: str | None) -> AttachedSpec:
    params = found.params
    usual = defaults(params.get("service"))
    if found.cluster:
        nodes = [_node(node, found.members) for node in found.cluster.nodes if node.port]
    else:
        nodes = [
            AttachedNode(
                name=as_name(member.name),
                host=member.host,
                port=member.port,
                api=member.api,
                via=member.via or "",
            )
            for member in found.members
        ]
    own = {key: value for key, value in params.items() if key not in _PER_SERVER}
    if found.cluster is None:
        # never send a cleartext password to an address that the user did not give
        own["require_auth"] = "!password"
    settings = found.cluster.settings if found.cluster and found.cluster.primary else {}
    user = params.get("user") or usual.get("user", "")
    try:
        return AttachedSpec(
            name=name or as_name(found.name or nodes[0].name).lower(),
            manager=found.manager,
            monitor=found.monitor,
            clients=found.clients,
            nodes=tuple(nodes),
            system_id=found.system_id,
            scope=found.scope,
            api_ca=found.tls.ca,
            api_cert=found.tls.cert,
            api_key=found.tls.key,
            database=params.get("dbname")
            or usual.get("dbname")
            or ("postgres" if found.cluster is None else user),
            user=user,
            connection=own,
            sync=reading_of(settings, found.sync).mode,
            outage_s=found.outage_s,
        )
    except ValidationError as error:
        said = error.errors()[0]["msg"].removeprefix("Value error, ")
        raise ConfigError(f"the discovered configuration is not valid: {said}") from error


def _node(node: NodeView, listed: Sequence[ListedMember]) -> AttachedNode:
    """Return the node for a discovered server, with the manager's name for it if exactly one member matches."""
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
                api=_reachable_api(node, matches[0], listed),
                via=matches[0].via or "",
            )
    return AttachedNode(name=as_name(node.name), host=node.address, port=node.port)


def _reachable_api(node: NodeView, member: ListedMember, listed: Sequence[ListedMember]) -> str:
    """Return a member's API URL, or "" if that URL may not lead to the member from this machine.

    Ports are assumed to be forwarded if both the member's server and at least one API URL are on localhost. A
    non-local URL then belongs to the remote network. From this machine, that URL may lead to a different host.
    """
    forwarded = [
        member.api for member in listed if member.api and is_local(urlsplit(member.api).hostname or "")
    ]
    return "" if forwarded and is_local(node.address) and member.api not in forwarded else member.api

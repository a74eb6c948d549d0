"""Discovers the cluster on the hosts of an ``ssh://`` URL.

It also refreshes the record of which services on those hosts are shared with other clusters.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import re
import socket
from collections.abc import Sequence
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.collect.host import CollectedHost
from outlast._internal.deployment.facts.observe import together
from outlast._internal.deployment.formats.patroni import split_address
from outlast._internal.deployment.local import output_of
from outlast._internal.deployment.model.patroni import local_config
from outlast._internal.deployment.stack import facts
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.lab.hosts.attached.transport import SSH, MachineAccess
from outlast._internal.places.as_written.production.entry import entry_of
from outlast._internal.places.attached.api_tls import ApiTls
from outlast._internal.places.attached.attachment import amended, store
from outlast._internal.places.attached.managers import ATTACHMENTS, NO_MANAGER, UNKNOWN_OUTAGE_S
from outlast._internal.places.attached.spec import AttachedHost, AttachedNode, AttachedSpec, as_name
from outlast._internal.places.attached.ssh.logins import with_logins
from outlast._internal.places.attached.ssh.sharing import shared_services
from outlast._internal.places.attached.ssh.site import ObservedSite, SiteHost, read_site, site_of
from outlast._internal.postgres.servers.remote_probe import CONNECT_TIMEOUT_S, SERVERS_MAX, defaults, is_local

LOG: Final = logging.getLogger("outlast.plugins.attached")

_HOST: Final = re.compile(r"(\w[\w.-]*@)?(\w[\w.-]*|\[[0-9a-fA-F:]+\])(:\d{1,5})?", re.ASCII)
_CONSUL_SERVER_PORT: Final = 8300


def hosts_in(sources: Sequence[str]) -> list[str]:
    """Split ``ssh://`` URLs that list several hosts into one URL for each host. Raises ConfigError.

    The user name of a URL's first host is the default for its other hosts.
    """
    vias = []
    for source in sources:
        if not source.startswith(SSH):
            raise ConfigError(f"{SSH} cannot be combined with other sources", hint="pass only the hosts")
        usual_user = None
        for word in source.removeprefix(SSH).removesuffix("/").split(","):
            if not (found := _HOST.fullmatch(word)) or not 0 < int((found[3] or ":22")[1:]) < 1 << 16:
                raise ConfigError(  # The URL is not shown, because it may contain a password.
                    f"expected {SSH}USER@HOST:PORT,HOST,… without a password",
                    hint="the user and the port are optional; put an IPv6 address in brackets",
                )
            usual_user = (found[1] or "") if usual_user is None else usual_user
            vias.append(f"{SSH}{found[1] or usual_user}{found[2]}{found[3] or ''}")
    if len(vias) > SERVERS_MAX:
        raise ConfigError(f"too many hosts: got {len(vias)}, but the maximum is {SERVERS_MAX}")
    return list(dict.fromkeys(vias))


async def discover_hosts(accesses: Sequence[MachineAccess], name: str | None, tls: ApiTls) -> AttachedSpec:
    """Return the cluster on some hosts. Raises HostError, ConfigError or ClusterError."""
    site = await read_site(accesses)
    if unnamed := list(site.unnamed()):
        LOG.warning(
            "warning: the cluster also uses hosts that you did not name, so no fault can reach them: %s\n"
            "hint: attach it again with all of its hosts",
            "; ".join(unnamed),
        )
    hosts = await together(_host(site, host) for host in site.hosts)
    nodes = await together(map(_node, site.nodes))
    scope = site.patroni.settings["scope"].text if site.patroni else ""
    units = hosts[site.hosts.index(site.nodes[0])].units
    unit = units.get("postgres" if site.manager == NO_MANAGER else ATTACHMENTS[site.manager].process)
    has_manager = facts.manager_of(site.stack) != "streaming"
    # The servers' addresses were discovered, not given by the user, so refuse cleartext password authentication
    # unless the user has set require_auth.
    connection = {} if "require_auth" in defaults() else {"require_auth": "!password"}
    placeholder = AttachedSpec(name="cluster", nodes=(AttachedNode(name="node", host="localhost"),))
    found = amended(
        placeholder,  # amending a valid spec turns an invalid value into a ConfigError
        name=name or as_name(scope or nodes[0].name).lower(),
        manager=site.manager,
        monitor=await _monitor(site, connection),
        nodes=nodes,
        hosts=hosts,
        scope=scope,
        connection=connection,
        clients=await _entry(site),
        outage_s=sum(seconds for _, seconds in facts.delays(site.stack)) if has_manager else UNKNOWN_OUTAGE_S,
        dcs=_dcs(site),
        start=("systemctl", "start", unit) if unit else (),
        sudo=accesses[0].sudo,
        ssh_options=tuple(accesses[0].ssh_options),
        **tls.keys_given(),
    )
    return await with_logins(found, site)


async def refresh_shared(spec: AttachedSpec, collected: Sequence[CollectedHost], directory: Path) -> None:
    """Update a lab's record of the services that its hosts share with other clusters, from freshly collected files.

    Raises:
        ClusterError: The hosts no longer run one cluster.
        UnavailableError: The manager has a member that is not attached, and a failover to it could not be judged.
    """
    site = site_of(collected, directory, [str(host.via) for host in spec.hosts])
    if members := site.unnamed_members():
        raise UnavailableError(
            f"the cluster has members that are not attached: {', '.join(members)}",
            hint=f"run outlast attach {SSH}HOST,HOST,… again with all of its hosts",
        )
    observed = await together(shared_services(site, host) for host in site.hosts)
    hosts = [host.with_observed(shared) for host, shared in zip(spec.hosts, observed, strict=True)]
    store(lab_folder(spec.name), amended(spec, hosts=hosts))


async def _host(site: ObservedSite, host: SiteHost) -> AttachedHost:
    units = {service.fact.program: service.fact.unit for service in reversed(host.live.services)}
    if host.patroni:
        units |= {"patroni": host.patroni.unit.name, "postgres": ""}
    elif "pg_autoctl" in units:
        units.pop("postgres", None)  # it starts and stops with the unit of pg_autoctl
    moving = site.virtual_addresses
    return AttachedHost(
        name=as_name(host.name),
        via=str(host.live.access.via),
        address=host.files.address,
        units=units,
        virtual_addresses=tuple(address for address in moving if host.files.name in moving[address]),
        shared=await shared_services(site, host),
    )


async def _node(host: SiteHost) -> AttachedNode:
    """Describe a database node, with an address at which this machine can reach its server.

    Raises ClusterError if the server is running but cannot be reached.
    """
    name, via, address = as_name(host.name), str(host.live.access.via), host.files.address
    known_as = await _ssh_host_name(host.live.access)
    # Also try the address that SSH uses, because the address that the other nodes use may be on a private network.
    others = [other for other in await _resolve(known_as) if other in host.live.facts.own_addresses]
    candidates = list(dict.fromkeys([address, *others]))
    is_open = await asyncio.gather(*(_is_open(candidate, host.port) for candidate in candidates))
    if not any(is_open) and host.live.facts.server:
        raise ClusterError(
            f"PostgreSQL runs on {name}, but this machine cannot reach it at {address}:{host.port}",
            hint="run Outlast on a machine that reaches the servers as well as the clients' entry point",
        )
    reached = candidates[is_open.index(True)] if any(is_open) else address
    place = await _name_or_address([known_as, host.live.network_name], reached)
    api = ""
    if host.patroni:
        settings = local_config(host.patroni).settings.below("restapi")
        port = split_address(settings["connect_address"].text or settings["listen"].text, 8008)[1]
        api = f"{'https' if settings['certfile'].text else 'http'}://{place}:{port}"
    return AttachedNode(name=name, host=place, port=host.port, api=api, via=via, address=address)


async def _ssh_host_name(access: MachineAccess) -> str:
    """Return the host name or address that the user's SSH configuration resolves an alias to."""
    program, *arguments = access.command(["true"])
    settings = (await output_of([program, "-G", *arguments], CONNECT_TIMEOUT_S)).decode(errors="replace")
    return "".join(re.findall(r"(?m)^hostname (\S+)", settings)[:1])


async def _entry(site: ObservedSite) -> str:
    """Return the connection string of the clients' entry point, with only names that resolve on this machine."""
    entry = conninfo_to_dict(entry_of(site.stack))
    names = str(entry["host"]).split(",")
    places = [await _name_or_address([name], site.stack.address_of(name)) for name in names]
    several = {"target_session_attrs": "read-write"} if len(places) > 1 else {}
    return make_conninfo("", host=",".join(places), port=entry["port"], **several)


async def _monitor(site: ObservedSite, connection: dict[str, str]) -> str:
    """Return the connection string with which this machine reaches pg_auto_failover's monitor, or ""."""
    if not site.monitor:
        return ""
    name = site.monitor["host"]
    place = await _name_or_address([name], site.stack.address_of(name))
    return make_conninfo("", **connection | site.monitor | {"host": place})


def _dcs(site: ObservedSite) -> list[str]:
    """Return the addresses and ports at which the nodes reach the DCS or the monitor."""
    if site.patroni is None:
        port_text = site.monitor.get("port", "")
        places = [(site.monitor["host"], int(port_text))] if port_text.isdecimal() else []
    elif site.patroni.dcs_kind == "consul":  # Patroni talks to the agent on its own host
        places = [(name, _CONSUL_SERVER_PORT) for name in facts.dcs_members(site.stack)]
    else:
        endpoints = site.patroni.dcs_endpoints
        places = [(endpoint.host, endpoint.port or 0) for endpoint in endpoints]
        # Add the members that Patroni's file does not list: with etcd, Patroni can discover them and connect to them.
        places += [(name, port) for _, port in places[:1] for name in facts.dcs_members(site.stack)]
    members = []
    for name, port in places:
        # `dcs` lists only IPv4 addresses. A partition cuts the members' ports on IPv6 too.
        with contextlib.suppress(ValueError):
            address = str(IPv4Address(site.stack.address_of(name)))
            if port and not is_local(address):
                members.append(f"{address}:{port}")
    return list(dict.fromkeys(members))


async def _name_or_address(names: Sequence[str], address: str) -> str:
    """Return the first name that resolves to only ``address`` on this machine, or else the address itself.

    A name is preferred, because password files and certificates use names.
    """
    for name in names:
        if await _resolve(name) == [address]:
            return name
    return address


async def _resolve(name: str) -> list[str]:
    with contextlib.suppress(OSError, UnicodeError):
        lookup = asyncio.get_running_loop().getaddrinfo(
            name, None, family=socket.AF_INET, type=socket.SOCK_STREAM
        )
        return [str(entry[4][0]) for entry in await asyncio.wait_for(lookup, scaled(CONNECT_TIMEOUT_S))]
    return []


async def _is_open(address: str, port: int) -> bool:
    try:
        _, writer = await asyncio.wait_for(asyncio.open_connection(address, port), scaled(CONNECT_TIMEOUT_S))
    except OSError:
        return False
    writer.close()
    return True

"""Reads hosts and ports from HAProxy files that are not yet assigned to hosts.

It also recognises the files that are parts of one configuration, such as those in conf.d.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.haproxy.parser import parse
from outlast._internal.deployment.formats.haproxy.sections import OTHER_PORTS, Section, Server
from outlast._internal.deployment.loose.files import LooseFile
from outlast._internal.deployment.loose.site import LooseSite, extend_unit
from outlast._internal.deployment.model.addresses import AddressBook
from outlast._internal.deployment.model.haproxy import BoundPort, bound_ports
from outlast._internal.deployment.model.haproxy_cluster import ClusterEndpoints, NodeEndpoint
from outlast._internal.deployment.model.patroni_addresses import PatroniAddress
from outlast._internal.deployment.services import haproxy_arguments, services_of

_PART: Final = "haproxy part"
"""The `LooseFile.kind` of a file in a directory such as conf.d, beside HAProxy's main file."""


def mark_parts(site: LooseSite) -> None:
    """Mark the files in a directory such as conf.d as parts of the main HAProxy file beside that directory.

    Otherwise each would be taken for the configuration of a separate HAProxy.
    """
    directories = {file.path.absolute().parent for file in site.of("haproxy")}
    for file in site.of("haproxy"):
        parent = file.path.absolute().parent
        if parent.suffix == ".d" and parent.parent in directories and file.path.suffix == ".cfg":
            file.kind = _PART


def _parts_of(site: LooseSite, main: LooseFile) -> list[LooseFile]:
    return [
        file for file in site.of(_PART) if file.path.absolute().parent.parent == main.path.absolute().parent
    ]


def _sections(site: LooseSite, main: LooseFile) -> list[Section]:
    return parse([file.file.as_written for file in (main, *_parts_of(site, main))]).sections


def ports_of(site: LooseSite, main: LooseFile) -> list[BoundPort]:
    """Return the addresses and ports on which an HAProxy accepts clients."""
    return [
        port for section in _sections(site, main) for port in bound_ports(section) if "$" not in port.host
    ]


def server_lists(site: LooseSite) -> Iterator[list[Server]]:
    """Yield the list of servers of each HAProxy backend.

    Backends for other PostgreSQL clusters are skipped, as are servers on the well-known ports of other services.
    """
    names = site.stack.names
    addresses = AddressBook({name: [address] for name, address in names.items()}, {}, list(names))
    cluster = ClusterEndpoints(list(_nodes(site, addresses)), (), addresses)
    for file in site.of("haproxy"):
        sections = _sections(site, file)
        own = cluster.own_backends(sections)
        for section in sections:
            if section in own or section.leads_to != "postgresql":
                yield [server for server in section.servers if server.port not in OTHER_PORTS]


def _nodes(site: LooseSite, addresses: AddressBook) -> Iterator[NodeEndpoint]:
    for file in site.of("patroni"):
        server, api = (
            PatroniAddress(part, file.patroni.settings, [], addresses) for part in ("postgresql", "restapi")
        )
        yield NodeEndpoint(file.patroni.name.text, server.host, server.port, api.port)
    for file in site.of("repmgr"):
        node = file.repmgr
        yield NodeEndpoint(node.value("node_name"), addresses.machine(node.login["host"]), node.port)


def place_parts(site: LooseSite) -> None:
    """Put the parts of each HAProxy configuration into the directory that HAProxy's unit loads.

    If the user gave no unit file, the lab's unit loads conf.d.
    """
    for program, host, main, path in site.started:
        if program != "haproxy" or not (parts := _parts_of(site, main)):
            continue
        own = [service for service in services_of(host) if service.program == "haproxy"]
        if own:
            arguments = haproxy_arguments(own[0].unit, own[0].argv)
            directories = [
                argument for argument in arguments if argument != path and not argument.endswith(".cfg")
            ]
        else:
            directories = [posixpath.join(posixpath.dirname(path), "conf.d")]
            command = f"/usr/sbin/haproxy -W -db -f {path} -f {directories[0]} -p /run/haproxy.pid"
            extend_unit(host, "haproxy", "ExecStart=", f"ExecStart={command}")
            site.note(
                parts[0], "no unit says how HAProxy loads this file", "the lab loads it after the main one"
            )
        if directories:
            for part in parts:
                site.put(host, f"{directories[0]}/{part.path.name}", part)

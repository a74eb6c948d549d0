"""Finds what is sure to keep a cluster from starting, without starting a lab."""

from __future__ import annotations

import re
from collections.abc import Sequence

from psycopg.conninfo import conninfo_to_dict

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.addresses import machine_of
from outlast._internal.deployment.formats.host_names import addresses_by_name
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import HostService, services_of
from outlast._internal.places.as_written.production.entry import listeners_of, virtual_addresses
from outlast._internal.places.as_written.startup.file_checks import may_change_before_start


def require_current_repmgr(stack: Stack) -> None:
    """Raise ConfigError for the files of repmgr 2 or 3, which the lab's repmgr cannot load."""
    for node in Deployment.of(stack).repmgr_nodes:
        if node.is_before_4:
            raise ConfigError(
                "this file is for repmgr 3 or older, which no lab can run",
                file=node.settings.root.file,
                hint="add --review-only, or convert a copy as in the chapter on upgrading in repmgr's manual",
            )


def require_dcs(stack: Stack) -> None:
    """Raise ConfigError if none of the DCS addresses of a Patroni node leads to a host of the lab."""
    patroni = Deployment.of(stack).patroni
    for service in patroni.services:
        host, local = service.host, patroni.members[service.host.name]
        names = [endpoint.host for endpoint in local.dcs_endpoints]
        if local.dcs_kind == "raft" or not _reaches_nothing(stack, service, names):
            continue
        at = local.dcs_endpoints[0].at
        raise ConfigError(
            f"Patroni on {host.name} needs {local.dcs_kind.rstrip('3')} at {', '.join(names)}, "
            "but the files put none there",
            file=at.file or host.source(service.config).file,
            line=at.line,
            hint="correct the address, or add the files of the DCS's hosts. If you pass only Patroni's and the "
            "proxies' files, the lab supplies a DCS at that address",
        )


def require_backends(stack: Stack, entry: str) -> None:
    """Raise ConfigError if the proxies at the clients' port cannot lead to a server."""
    ports = str(conninfo_to_dict(entry).get("port", "5432")).split(",")
    proxies = [listener for listener in listeners_of(stack) if str(listener.port) in ports]
    for haproxy in Deployment.of(stack).haproxy if len(proxies) == 1 else ():
        mode = haproxy.write_backend.section.last("mode") if haproxy.write_backend else None
        if haproxy.service == proxies[0].service and mode and mode.is_certain and mode.words[-1] == "http":
            raise ConfigError(
                f"HAProxy's port {proxies[0].port} is in HTTP mode, so no client can reach PostgreSQL",
                file=mode.at.file,
                line=mode.at.line,
                hint="add 'mode tcp' to the section of that port",
            )
    # A callback, or a service such as confd in a directory of hosts, may point the proxy at the new cluster.
    deployment = Deployment.of(stack)
    may_be_rewritten = (
        any(node.postgresql["callbacks"] for node in deployment.patroni.nodes) or stack.is_by_host
    )
    if not proxies or may_be_rewritten or proxies[0].port in (node.port for node in deployment.nodes):
        return
    if all(_reaches_nothing(stack, proxy.service, [name for name, _ in proxy.targets]) for proxy in proxies):
        service, names = proxies[0].service, dict.fromkeys(name for name, _ in proxies[0].targets)
        raise ConfigError(
            f"{service.program} sends the clients to {', '.join(names)}, but the files put no host there",
            file=service.host.source(service.config).file,
            hint="correct that, or give your nodes' names and addresses in a file named hosts, as in /etc/hosts",
        )


def _reaches_nothing(stack: Stack, service: HostService, names: Sequence[str]) -> bool:
    """Return whether it is certain that none of the hosts in a service's file is in the lab."""
    is_literal = all(re.fullmatch(r"[\w.-]+", name) for name in names)
    if not names or not is_literal or may_change_before_start(service):
        return False
    own_names = addresses_by_name(service.host.text("/etc/hosts"))
    addresses = {own_names.get(name) or stack.address_of(name) for name in (*names, *map(str.lower, names))}
    present = {str(own.ip) for host in stack.hosts for own in host.addresses} | set(virtual_addresses(stack))
    is_local = "localhost" in map(machine_of, addresses) and len(services_of(service.host)) > 1
    return not is_local and not addresses & present

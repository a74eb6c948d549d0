"""Finds what is sure to keep a cluster from starting, but would only make its programs wait."""

from __future__ import annotations

from outlast._internal.base.config.formats.templates import ANY_PLACEHOLDER
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.addresses import machine_of
from outlast._internal.deployment.formats.host_names import addresses_by_name
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.places.as_written.production.entry import virtual_addresses


def require_dcs(stack: Stack) -> None:
    """Raise ConfigError if none of the DCS addresses of a Patroni node leads to a host of the lab."""
    deployment = Deployment.of(stack)
    present = {str(own.ip) for host in stack.hosts for own in host.addresses} | set(virtual_addresses(stack))
    for service in deployment.patroni.services:
        host = service.host
        local = deployment.patroni.members[host.name]
        names = [endpoint.host for endpoint in local.dcs_endpoints]
        # A wrapper script may fill in a placeholder, or set a variable that overrides the file.
        scripts = (file.text for file in host.files.values() if file.origin and file.is_executable)
        if not names or ANY_PLACEHOLDER.search(" ".join(names)) or any(map(_may_configure, scripts)):
            continue
        own_names = addresses_by_name(host.text("/etc/hosts"))
        addresses = {
            own_names.get(name) or stack.address_of(name) for name in (*names, *map(str.lower, names))
        }
        has_neighbour = any(other.host is host and other is not service for other in deployment.services)
        if addresses & present or (has_neighbour and "localhost" in map(machine_of, addresses)):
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


def _may_configure(script: str) -> bool:
    return "PATRONI_" in script or "sed " in script

"""Implements the ``hostnames`` setting, with which members advertise and resolve names instead of IP addresses."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.agent import resolver
from outlast._internal.lab.hosts.base import Host, Program

DNS: Final = "dns"
"""The kind of the service that resolves the members' host names."""
MOUNT_TIMEOUT_S: Final = 10.0


def advertised(spec: ClusterSpec, node: NodeSpec) -> str:
    """Return the address or host name that a node advertises to the other members."""
    return node.address if spec.hostnames == "off" else node.name


def illegal_hostnames(spec: ClusterSpec) -> str:
    """Return why the cluster's ``hostnames`` setting is invalid, or "" if it is valid or off."""
    if spec.hostnames == "off":
        return ""
    if spec.tls:
        return "hostnames requires tls=off, because the certificates are issued for IP addresses"
    if not any(service.kind == DNS for service in spec.services):
        return "hostnames requires a DNS service; add services: [{name: dns, kind: dns}]"
    return ""


def resolver_files(spec: ClusterSpec) -> dict[str, bytes]:
    """Return a node's hosts file and resolv.conf, keyed by path in its directory, or {} if ``hostnames`` is off."""
    if spec.hostnames == "off":
        return {}
    listed = spec.nodes if spec.hostnames == "files" else ()
    hosts = ["127.0.0.1 localhost\n", *(f"{node.address} {node.name}\n" for node in listed)]
    servers = [f"nameserver {service.address}\n" for service in spec.services if service.kind == DNS]
    return {resolver.HOSTS: "".join(hosts).encode(), resolver.RESOLV_CONF: "".join(servers).encode()}


async def use_resolver_files(spec: ClusterSpec, host: Host) -> None:
    """Mount the ``resolver_files`` on a running host. It is safe to call this again. Raises HostError."""
    if spec.hostnames == "off":
        return
    program = Program("resolver", [f"{resolver.__name__}:main"], "log/resolver.log", module=True)
    done = await host.run(program, timeout_s=MOUNT_TIMEOUT_S)
    if done.code != 0:
        raise HostError(f"cannot mount a private resolv.conf on {host.name}: {done.stderr.strip()}")

"""Finds what HAProxy's files need and the lab lacks: other hosts, a name server and file descriptors."""

from __future__ import annotations

import re
import resource
from collections.abc import Callable
from dataclasses import replace

from outlast._internal.deployment.formats.addresses import DOCKER_DNS, is_address
from outlast._internal.deployment.formats.haproxy.editor import set_arguments
from outlast._internal.deployment.formats.haproxy.sections import Section
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.model.haproxy import HaproxyConfig
from outlast._internal.deployment.model.patroni_local import DCS_PORTS
from outlast._internal.places.as_written.differences.lone_gaps import NO_ANSWER


def note_haproxy_gaps(stack: Stack, haproxy: HaproxyConfig, is_absent: Callable[[str], bool]) -> None:
    """Record the servers, bind addresses and name servers that HAProxy's files name but that the lab lacks.

    Each is added to ``stack.differences``, the list of ways in which the lab differs from the user's files.

    `is_absent` returns whether the lab has no host with a given name or address.
    """
    own = [backend.section for backend in haproxy.backends]
    for section in haproxy.sections:
        is_foreign = section not in own and section.leads_to == "postgresql"
        for server in section.servers:
            if "resolvers" in server.options and not _has_name_server(haproxy):
                at = server.options["resolvers"][1]
                stack.differ(at.file, "HAProxy asks a DNS server", "the lab has none", line=at.line)
            for host in (server.host, server.option("addr")):
                if _is_literal(host) and is_absent(host):
                    # HAProxy does not start if a host name does not resolve. A missing host name therefore matters
                    # even if it belongs to another cluster. A missing IP address of another cluster does not matter.
                    matters = not is_foreign or not is_address(host)
                    if host in stack.names and section not in own and server.port not in DCS_PORTS.values():
                        matters = False  # an application whose name resolves, but which the lab leaves out
                    stack.differ(
                        server.at.file, f"no host is {host}", NO_ANSWER, line=server.at.line, decisive=matters
                    )
    for port in haproxy.ports:
        if is_address(port.host) and is_absent(port.host):
            at = port.line.at
            stack.differ(at.file, f"no host is {port.host}", NO_ANSWER, line=at.line)


def _is_literal(host: str) -> bool:
    """Return whether a host is a plain name or IPv4 address, not a variable or a ``server-template`` placeholder."""
    return bool(host) and not set(host) & set("$#:*")


def _has_name_server(haproxy: HaproxyConfig) -> bool:
    """Return whether HAProxy uses a name server that the lab has: Consul, or the stand-in for Docker's DNS."""
    lines = [line for section in haproxy.sections for line in section.all("nameserver")]
    servers = ["".join(line.words[2:3]) for line in lines] or [f"{DOCKER_DNS}:53"]
    is_container = DOCKER_DNS in haproxy.service.host.text("/etc/resolv.conf")
    return any(
        server.endswith(":8600") or (is_container and server == f"{DOCKER_DNS}:53") for server in servers
    )


def fit_connections(stack: Stack, host: StackHost, sections: list[Section]) -> None:
    """Lower the global maxconn in the lab's copy of haproxy.cfg, if this machine's open-file limit is too low."""
    # HAProxy needs two file descriptors for each connection. Reserve another 1000 for listeners and checks.
    most = max(100, min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 1 << 20) // 2 - 500)
    paths = {file.origin: path for path, file in host.files.items()}
    for line in (line for section in sections if section.kind == "global" for line in section.all("maxconn")):
        stated = line.word_after("maxconn")
        if stated.isdecimal() and float(stated) > most:
            file = host.files[paths[line.at.file]]
            text = set_arguments(line.at, 1, str(most))(file.content.decode("latin-1"))
            yours = "maxconn exceeds this machine's limit on open files"
            lab = f"the lab lowers it to {most}"
            lowered = stack.differ(line.at.file, yours, lab, line=line.at.line, decisive=False)
            host.change(paths[line.at.file], replace(file, content=text.encode("latin-1")), lowered)


def supply_error_pages(stack: Stack, host: StackHost, sections: list[Section]) -> None:
    """Supply the missing files that ``errorfile`` names. HAProxy's packages and images include such pages."""
    for line in (line for section in sections for line in section.all("errorfile")):
        if re.fullmatch(r"/.*/haproxy/errors/\d+\.http", path := line.words[-1]) and path not in host.files:
            host.supply(path, f"HTTP/1.0 {line.words[1]} Error\r\nConnection: close\r\n\r\n")
            stack.differ(
                line.at.file,
                "HAProxy's error pages are missing",
                "the lab supplies empty ones",
                decisive=False,
            )

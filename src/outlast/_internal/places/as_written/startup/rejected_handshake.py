"""Notices that HAProxy cannot complete a TLS handshake with the primary's health check, so that no client gets in."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import CheckTiming
from outlast._internal.places.as_written.guest.journal import unit_log

_REJECTED: Final = re.compile(r"is DOWN, reason: Layer6 invalid response.*SSL handshake failure")
"""Matches a handshake that got an answer. A slow machine's ends in "Layer6 timeout" instead."""


def rejected_handshake(
    stack: Stack, primary: StackHost, read_log: Callable[[StackHost, str], str], waited_s: float
) -> str:
    """Return the log line with which every HAProxy has marked the primary down for good, or "".

    Args:
        read_log: Returns a log, given its host and its name.
        waited_s: How long the cluster has been healthy. HAProxy gets twice its usual time to mark the primary up.
    """
    line = ""
    for haproxy in Deployment.of(stack).haproxy:
        backend = haproxy.entry_backend
        if backend is None:
            continue
        servers = [server for server in backend.servers if server.host in (primary.address, primary.name)]
        if len(servers) != 1 or waited_s < scaled(2 * CheckTiming.of(servers[0]).time_to_mark_up_s):
            return ""
        log = read_log(haproxy.service.host, unit_log(haproxy.service.unit))
        name = re.escape(f"{backend.name}/{servers[0].name}")
        states = re.findall(rf"Server {name} is (?:UP|DOWN).*", log)
        if not states or not _REJECTED.search(states[-1]):
            return ""
        line = states[-1]
    return line

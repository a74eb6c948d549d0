"""The cluster of an assessment, as its labs run it and as its report names it."""

from __future__ import annotations

from dataclasses import replace

from outlast.config import ClusterSpec
from outlast.systems.registry import system


def on_free_ports(spec: ClusterSpec) -> ClusterSpec:
    """Return the cluster without its pinned ports, which labs that run side by side cannot share."""
    return replace(
        spec,
        nodes=tuple(replace(node, port=None) for node in spec.nodes),
        dcs=tuple(replace(member, port=None) for member in spec.dcs),
        services=tuple(replace(service, port=None) for service in spec.services),
        ports={},
        ports_if_free=(),
    )


def described(spec: ClusterSpec) -> str:
    """Return the cluster in one line."""
    versions = system(spec.system).installed_versions(spec)
    programs = ", ".join(f"{name} {version}" for name, version in versions.items())
    parts = [
        f"{spec.system} ({programs})" if programs else spec.system,
        f"{len(spec.nodes)} node{'s' * (len(spec.nodes) != 1)}",
        f"sync={spec.sync}",
        *(["watchdog"] if spec.watchdog else []),
    ]
    return f"{spec.name}: {', '.join(parts)}"

"""The check of a cluster's services that ``outlast doctor --lab`` runs."""

from __future__ import annotations

from outlast._internal.base.files import last_lines
from outlast._internal.lab.clusters import service_registry
from outlast._internal.lab.clusters.diagnosis import CheckState, Problem
from outlast._internal.lab.interfaces.base import Cluster, ClusterView, Role


async def beside(cluster: Cluster, view: ClusterView) -> list[Problem]:
    """Report each proxy, load balancer or exporter that has a host but is not serving, with the end of its logs."""
    shown = {view.name: view for view in await service_registry.service_views(cluster)}
    shown |= {node.name: node for node in view.nodes if node.role is Role.BALANCER}
    wrong: list[Problem] = []
    for name, service in shown.items():
        if service.healthy:
            continue
        if not cluster.lab.hosts[name].is_on:
            wrong.append((CheckState.BAD, f"host {name} is powered off", "outlast heal"))
            continue
        logs = service_registry.log_files(cluster, name)
        log_ends = "".join(f"\n--- {log} on {name}\n{last_lines(path, 4)}" for log, path in logs.items())
        wrong.append(
            (
                CheckState.BAD,
                f"{name} is not responding{log_ends}",
                "if it has stopped, run outlast heal to restart it",
            )
        )
    return wrong

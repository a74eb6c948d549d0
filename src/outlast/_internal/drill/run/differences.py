"""Lists the settings in which a run's lab and clients differ from the programs' upstream defaults."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from outlast._internal.base.config import ClusterSpec
from outlast._internal.drill.run.prepare import PreparedDrill
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.defaults import RenderedSettings
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.results.history.differences import SettingDifference


def differences(cluster: Cluster, prepared: PreparedDrill) -> list[SettingDifference]:
    """Return a run's non-default settings, by program.

    For an attached cluster, Outlast knows only the clients' settings.
    """
    rendered = rendered_cluster(cluster.spec, cluster.lab.hosts)
    for workload in prepared.drill.workloads():
        rendered += WORKLOADS[workload.name].client_settings(cluster, workload, prepared.route)
    return all_differences(rendered)


def all_differences(rendered: Iterable[RenderedSettings]) -> list[SettingDifference]:
    """Return the non-default settings of several programs, deduplicated across services of the same kind."""
    return list(dict.fromkeys(found for settings in rendered for found in settings.differences()))


def rendered_cluster(spec: ClusterSpec, running: Collection[str]) -> list[RenderedSettings]:
    """Return the settings that a lab gives to each of its programs, such as PostgreSQL or HAProxy.

    Args:
        running: The names of the lab's hosts. A service that has no host is left out.
    """
    rendered = list(system(spec.system).rendered_settings(spec))
    for service in spec.services:
        rendered += SERVICES[service.kind].rendered_settings(spec, service) if service.name in running else []
    return sorted(rendered, key=lambda settings: settings.table.rank)

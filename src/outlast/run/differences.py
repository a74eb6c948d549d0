"""Every setting in which a run's lab and clients differ from the defaults of the real programs."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from importlib import import_module
from typing import TYPE_CHECKING

from outlast.clusters.system_registry import is_external
from outlast.clusters.versions import postgres_version
from outlast.config import ClusterSpec
from outlast.history.differences import SettingDifference
from outlast.moved import moved_names
from outlast.plugins.postgres.routes.defaults import rendered_service
from outlast.plugins.postgres.servers.defaults import rendered_backup
from outlast.run.prepare import PreparedDrill
from outlast.systems.base import Cluster
from outlast.systems.defaults import RenderedSettings
from outlast.workloads import WORKLOADS


def differences(cluster: Cluster, prepared: PreparedDrill) -> list[SettingDifference]:
    """Return the differences of a run, program by program. Of an attached cluster, only the clients' are known."""
    rendered = [] if is_external(cluster.spec) else rendered_cluster(cluster.spec, cluster.lab.hosts)
    for workload in prepared.drill.workloads():
        rendered += WORKLOADS[workload.name].client_settings(cluster, workload, prepared.route)
    return all_differences(rendered)


def all_differences(rendered: Iterable[RenderedSettings]) -> list[SettingDifference]:
    """Return the differences of several programs; those that two services of one kind share come once."""
    return list(dict.fromkeys(found for settings in rendered for found in settings.differences()))


def rendered_cluster(spec: ClusterSpec, running: Collection[str]) -> list[RenderedSettings]:
    """Return what a lab tells each of its programs. running: the members that have a host."""
    major = int(re.split(r"\D", postgres_version(spec) or "0")[0])
    rendered: list[RenderedSettings] = import_module(f"outlast.plugins.{spec.system}.defaults").rendered(
        spec, major
    )
    for service in spec.services:
        rendered += rendered_service(spec, service) if service.name in running else []
    return [*rendered, rendered_backup(spec)] if spec.backup else rendered


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)

"""Lets a system add its members to the scrape jobs and to the exporter's configuration."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol, runtime_checkable

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.monitoring.exporter.config import ExporterConfig
from outlast._internal.monitoring.prometheus import ScrapeJob


@dataclass(frozen=True, slots=True)
class SystemMonitoring:
    """How a system is monitored.

    Attributes:
        jobs: Returns scrape jobs for the members that serve their own metrics.
        exporter_config: Adds the members that the system's probes query to the exporter's configuration.
    """

    jobs: Callable[[ClusterSpec], Sequence[ScrapeJob]] = lambda _spec: ()
    exporter_config: Callable[[ClusterSpec, ExporterConfig], ExporterConfig] = lambda _spec, config: config


@runtime_checkable
class Monitored(Protocol):
    """The interface of a system that has monitoring targets other than its PostgreSQL servers."""

    monitoring: SystemMonitoring


def monitoring_of(spec: ClusterSpec) -> SystemMonitoring:
    """Return the additional monitoring of a cluster's system, which is empty if the system defines none."""
    kind = system(spec.system)
    return kind.monitoring if isinstance(kind, Monitored) else SystemMonitoring()

"""The ``outlast doctor --lab`` check of Prometheus: whether the dashboards receive data."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config.cluster import ServiceSpec
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.lab.clusters.diagnosis import CheckState, Problem
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.base import Cluster, ClusterView
from outlast._internal.monitoring import prometheus

LOOK_TIMEOUT_S: Final = 3.0
_DISCOVERY_TIMEOUT_S: Final = 12.0
"""Prometheus discovers targets, and applies them, at intervals of 5 s."""
_SAMPLES: Final = 'count by (job) ({job!="", __name__!~"up|scrape_.*"})'
"""A PromQL query for the number of series in each job.

It excludes the series that Prometheus generates even for a failed scrape.
"""


async def dashboards(cluster: Cluster, _view: ClusterView) -> list[Problem]:
    """Return the problems that leave dashboards empty: Prometheus is down, or its scrapes fail or are empty."""
    if not any(
        service.kind == "prometheus" and service.name in cluster.lab.hosts
        for service in cluster.spec.services
    ):
        return [(CheckState.OK, "does not apply: this lab has no monitoring", None)]
    wrong: list[Problem] = []
    for service in cluster.spec.services:
        host = cluster.lab.hosts.get(service.name)
        if service.kind != "prometheus" or host is None:
            continue
        if host.is_on:
            wrong += await _prometheus(cluster, service)
        else:
            said = f"the host of {service.name} is powered off, so the dashboards have no data"
            wrong.append((CheckState.BAD, said, "outlast heal"))
    return wrong


async def _prometheus(cluster: Cluster, service: ServiceSpec) -> list[Problem]:
    logs = f"outlast logs {service.name}"
    try:
        asked = await _targets(cluster, service)
        samples = await _ask(cluster, service, f"/api/v1/query?query={quote(_SAMPLES)}")
    except (OSError, ValueError) as error:
        return [
            (
                CheckState.BAD,
                f"{service.name} is unreachable, so the dashboards have no data: {error}",
                "outlast heal",
            )
        ]
    wrong: list[Problem] = []
    jobs: dict[str, bool] = {}
    for target in asked.get("activeTargets", ()):
        job, place = target["labels"].get("job", ""), target.get("scrapeUrl", "")
        waits = target["health"] == "unknown"  # the target has not been scraped yet
        jobs[job] = jobs.get(job, False) or waits
        if target["health"] == "down":
            said = f"{service.name} cannot scrape {place}: {target.get('lastError', '')}"
            wrong.append(
                (CheckState.BAD, f"{said}; the panels for this target have no data", f"{logs}; outlast heal")
            )
    if not jobs:
        wrong.append(
            (CheckState.BAD, f"{service.name} has no scrape targets, so the dashboards have no data", logs)
        )
    filled = {row["metric"].get("job") for row in samples.get("result", ())}
    for job, waits in jobs.items():
        if job not in filled and not waits and not wrong:
            wrong.append(
                (
                    CheckState.BAD,
                    f"{service.name} has no samples for job {job}, so its panels have no data",
                    logs,
                )
            )
    return wrong


async def _targets(cluster: Cluster, service: ServiceSpec) -> Mapping[str, Any]:
    """Return Prometheus's targets. If it has none, wait for them, because it may have just started."""
    deadline = scaled_deadline_ns(_DISCOVERY_TIMEOUT_S)
    while True:
        targets = await _ask(cluster, service, "/api/v1/targets?state=active")
        if targets.get("activeTargets") or now_ns() > deadline:
            return targets
        await asyncio.sleep(0.5)


async def _ask(cluster: Cluster, service: ServiceSpec, path: str) -> Mapping[str, Any]:
    """Return the ``data`` of a Prometheus API response. Raises OSError, or ValueError for an invalid response."""
    answer = await http.request(
        cluster.lab, (service.address, prometheus.PORT), "GET", path, timeout_s=LOOK_TIMEOUT_S
    )
    data = answer.field("data")
    if answer.status != 200 or not isinstance(data, Mapping):
        raise ValueError(f"it returned HTTP {answer.status}")
    return data


EXAMINATIONS: Final = {"dashboard empty": dashboards}

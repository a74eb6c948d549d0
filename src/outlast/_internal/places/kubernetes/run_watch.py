"""Tracks pods during a run, even as they are replaced: their addresses, their logs and their Events."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path
from typing import Final, Protocol

import psycopg

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import OutlastError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.remote import CollectedLogs
from outlast._internal.lab.interfaces.supervisor import lab_task
from outlast._internal.places.kubernetes.cloudnative.section import SYSTEM as CLOUDNATIVE
from outlast._internal.places.kubernetes.events import events_since
from outlast._internal.places.kubernetes.kubectl import Kubectl, KubectlError, KubectlFailure
from outlast._internal.places.kubernetes.log_file import PodLogFile
from outlast._internal.places.kubernetes.pod import Pod
from outlast._internal.places.kubernetes.pod_logs import PodLogs
from outlast._internal.places.kubernetes.spec import KubernetesSection, KubernetesSpec
from outlast._internal.postgres.servers.views import Connection, fetch_within

EVERY_S: Final = 0.2
CLOCK_TIMEOUT_S: Final = 2.0
EVENTS_TIMEOUT_S: Final = 8.0
PATRONI: Final = "patroni"

WATCHES: Final[dict[Path, RunWatch]] = {}
"""The active ``RunWatch`` of each lab, by the lab's directory.

This is global because one command may create several ``KubernetesCluster`` objects for the same lab.
"""


class WatchedCluster(Protocol):
    """The part of ``KubernetesCluster`` that ``RunWatch`` uses."""

    lab: Lab
    attached: KubernetesSpec
    section: KubernetesSection
    kubectl: Kubectl

    async def pods(self) -> dict[str, Pod]:
        """Return the pods that exist now, keyed by the name of the PostgreSQL node that each runs."""
        ...

    async def connect(self, node: str, *, timeout_s: float = ...) -> Connection:
        """Connect to a node's server."""
        ...


class RunWatch:
    """Watches a cluster's pods for as long as one command has reserved the cluster.

    Args:
        cluster: The cluster whose pods are watched.
        ahead_ns: How far the cluster's clock is ahead of this machine's.
        secrets: Strings to redact in logs and Events.
    """

    def __init__(self, cluster: WatchedCluster, ahead_ns: int, secrets: Sequence[str]) -> None:
        self._cluster, self._ahead_ns, self._secrets = cluster, ahead_ns, secrets
        folder = cluster.lab.folder / "pods"
        folder.mkdir(mode=0o700, exist_ok=True)
        self.addresses_file = folder / "addresses.json"
        """A JSON file that maps each server's ``ADDRESS/PORT`` to the name of the node that last had that address.

        The workers read it to find out which node served an operation. See ``WorkerConfig.nodes_file``.
        """
        self._addresses: dict[str, str] = {}
        self._owners: dict[str, str] = {}
        nodes = cluster.attached.nodes
        files = {node.name: PodLogFile(folder / f"{node.name}.log", ahead_ns, secrets) for node in nodes}
        self._logs = PodLogs(cluster.kubectl, cluster.section.container, files, ahead_ns)
        runs_patroni = cluster.attached.manager == PATRONI or cluster.section.operator in (
            "zalando",
            "crunchy",
            "percona",
        )
        is_cloudnative = cluster.section.operator == CLOUDNATIVE
        self._system = PATRONI if runs_patroni else CLOUDNATIVE if is_cloudnative else ""

    @classmethod
    @contextlib.asynccontextmanager
    async def running(cls, cluster: WatchedCluster, password: str) -> AsyncIterator[None]:
        """Watch for the duration of a with block. ``password`` is the database password to redact, or ""."""
        secrets = (password, os.environ.get("PGPASSWORD", ""))
        watch = cls(cluster, await _clock_ahead_ns(cluster), secrets)
        watch._update(await cluster.pods())
        try:
            WATCHES[cluster.lab.folder] = watch
            async with lab_task("tracker of pods", watch._follow(), cluster.lab.folder):
                yield
        finally:
            del WATCHES[cluster.lab.folder]
            await watch._logs.close()

    def log_files(self, node: str) -> Mapping[str, Path]:
        """Return the path of the local copy of a node's pod log, in a mapping that is keyed by the log's name."""
        return {self._system or "pod": self._logs.files[node].path}

    async def collect(self, since_ns: int) -> CollectedLogs:
        """Return the Kubernetes Events since ``since_ns``, a monotonic time, with notes for the report.

        The notes say, for example, which logs or Events could not be collected.
        """
        cluster, notes = self._cluster, self._route_notes() + self._logs.notes()
        try:
            listed = await cluster.kubectl.run("get", "events", "--output=json", timeout_s=EVENTS_TIMEOUT_S)
            ahead_ns = self._ahead_ns + time.time_ns() - now_ns()
            found = events_since(
                json.loads(listed)["items"], self._names(), since_ns, ahead_ns, self._secrets
            )
            events = sorted(found, key=lambda event: event.at_ns)
        except KubectlError as error:
            why = (
                "you do not have permission to list events"
                if error.failure is KubectlFailure.FORBIDDEN
                else "they could not be read"
            )
            events, notes = (
                [],
                [
                    *notes,
                    f"Kubernetes Events were not collected, because {why}: {error.detail or error.message}",
                ],
            )
        except (ValueError, LookupError, TypeError) as error:
            events, notes = (
                [],
                [*notes, f"Kubernetes Events were not collected, because they could not be read: {error!r}"],
            )
        return CollectedLogs(tuple(events), tuple(notes), self._system)

    def _route_notes(self) -> list[str]:
        if self._cluster.section.service or self._cluster.attached.clients:
            return []
        return [
            "no Service routes to the primary, so clients tried each pod; an application that uses a Service may "
            "see a longer outage"
        ]

    def _names(self) -> dict[str, str]:
        """Return the display names of the objects whose Events are kept.

        These are the pods, their owners, the Service with its Endpoints, and the operator's resource.
        """
        section = self._cluster.section
        others = {"Service": section.service, "Endpoints": section.service} | dict.fromkeys(
            ("Cluster", "postgresql", "PostgresCluster"), section.resource
        )
        names = {f"{kind}/{name}": f"{kind.lower()}/{name}" for kind, name in others.items() if name}
        return names | self._owners | {f"Pod/{node.host}": node.name for node in self._cluster.attached.nodes}

    async def _follow(self) -> None:
        while True:
            await asyncio.sleep(EVERY_S)
            # Ignore errors and poll again. Reporting an unreachable Kubernetes API server is left to the code that
            # runs the drill.
            with contextlib.suppress(OutlastError, OSError):
                self._update(await self._cluster.pods())

    def _update(self, pods: Mapping[str, Pod]) -> None:
        self._logs.update(pods)
        for owner in (
            owner for pod in pods.values() for owner in pod.document["metadata"].get("ownerReferences", ())
        ):
            self._owners[f"{owner['kind']}/{owner['name']}"] = f"{owner['kind'].lower()}/{owner['name']}"
        # Keep an address after its pod is gone, because a force-deleted pod may keep running and commit writes.
        attached = self._cluster.attached
        now = {f"{pod.address}/{attached.node(node).port}": node for node, pod in pods.items() if pod.address}
        if not now.items() <= self._addresses.items():
            write_atomic(self.addresses_file, json.dumps(self._addresses | now))
            self._addresses |= now


async def _clock_ahead_ns(cluster: WatchedCluster) -> int:
    """Return how far the clock of the first server that answers is ahead of this machine's; 0 if none answers."""
    for node in cluster.attached.nodes:
        with contextlib.suppress(psycopg.Error, OSError):
            async with await cluster.connect(node.name, timeout_s=scaled(CLOCK_TIMEOUT_S)) as connection:
                before_ns = time.time_ns()
                query = "SELECT extract(epoch FROM clock_timestamp())::float8"
                ((theirs_s,),) = await fetch_within(connection, query, scaled(CLOCK_TIMEOUT_S))
                return int(theirs_s * NS_PER_S) - (before_ns + time.time_ns()) // 2
    return 0

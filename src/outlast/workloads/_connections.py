"""The capability of a workload to measure new connections beside its own clients."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, runtime_checkable

from outlast.config import WorkloadSpec
from outlast.workloads.base import LoadContext
from outlast.workloads.config import WorkerConfig


@runtime_checkable
class ProbesConnections(Protocol):
    """A workload whose worker can run the connection probe. A run has at most one such probe."""

    async def _with_connection_probe(
        self, context: LoadContext, spec: WorkloadSpec, writers: Sequence[WorkerConfig]
    ) -> WorkerConfig:
        """Prepare the probe, and return the first of the workers that write through the route, set to run it."""
        ...

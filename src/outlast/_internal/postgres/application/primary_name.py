"""Keeps the primary's host name pointing at the current primary, in the /etc/hosts of the user's program.

The connection probe, a client that keeps testing whether new connections can commit, uses the same file.
"""

from __future__ import annotations

import asyncio
import contextlib
from abc import ABC, abstractmethod
from concurrent.futures import Future
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ClusterError, OutlastError
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.hooks import HasHostNames
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.application import environment
from outlast._internal.postgres.endpoint import EndpointSpec, endpoint_of
from outlast._internal.postgres.faults.sql_fault import rows

_RETURN_TIMEOUT_S: Final = 20.0


class MovingName(ABC):
    """A name for the primary.

    After a promotion, the name moves to the new primary immediately, or after a delay if the cluster file's
    ``endpoint`` section sets one.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._loop = asyncio.get_running_loop()
        self._primary = ""
        self._moves: list[Future[None]] = []

    def follow(self, primary: str) -> None:
        """Point the name at ``primary``, immediately or after the configured delay. Any thread may call this."""
        old, self._primary = self._primary, primary
        endpoint = endpoint_of(self._cluster.spec)
        if not old or endpoint is None:
            self._point_at(primary)
        elif primary != old:
            self._moves.append(
                asyncio.run_coroutine_threadsafe(self._move(endpoint, old, primary), self._loop)
            )

    def stop(self) -> None:
        """Cancel the delayed updates of the name that are still pending."""
        for move in self._moves:
            move.cancel()

    async def _move(self, endpoint: EndpointSpec, old: str, new: str) -> None:
        async def absence() -> str:
            try:
                await rows(self._cluster, old, "SELECT 1")
            except OutlastError as error:
                return error.message
            return ""

        if endpoint.awaits_old_primary and self._cluster.lab.hosts[old].is_on:
            with contextlib.suppress(ClusterError):  # the name must move even if the old primary stays down
                await wait_for(absence, _RETURN_TIMEOUT_S, f"{old} to return")
        await asyncio.sleep(endpoint.stale_s)
        self._point_at(new)

    @abstractmethod
    def _point_at(self, node: str) -> None:
        """Send new connections to ``node``."""


class PrimaryName(MovingName):
    """The primary's entry in the /etc/hosts file that the user's program sees.

    With ``is_fixed``, the file has only the names in the user's files.
    """

    def __init__(
        self, cluster: Cluster, config: WorkerConfig, hosts_file: Path, *, is_fixed: bool = False
    ) -> None:
        super().__init__(cluster)
        self._config = config
        self._file = hosts_file
        self._is_fixed = is_fixed

    def _point_at(self, node: str) -> None:
        variables = environment.connection_variables(self._config, is_lab=True)
        known = self._cluster.host_addresses if isinstance(self._cluster, HasHostNames) else {}
        address = None if self._is_fixed else self._cluster.lab.hosts[node].address
        self._file.touch()
        with self._file.open("r+") as file:  # write in place, because the file is bind-mounted
            file.write(environment.hosts_file(variables, address, known))
            file.truncate()

"""The tour's marker writes on an attached cluster. Their table is in the workload's schema, and is dropped with it."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

from outlast._internal.places.attached import write_guard
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.postgres.servers.markers import TableMarkers


class GuardedMarkers(TableMarkers):
    """Tells the safety checks when the workload is paused, and ends no connection without a permission."""

    def __init__(self, cluster: AttachedServers) -> None:
        super().__init__(cluster, cluster.spec)
        self._cluster = cluster

    @contextlib.asynccontextmanager
    async def clients_paused(self, primary: str) -> AsyncIterator[None]:
        async with super().clients_paused(primary):
            self._cluster.is_load_paused = True
            try:
                yield
            finally:
                self._cluster.is_load_paused = False

    async def disconnect_lagging(self, primary: str, marker: int, *, only_synchronous: bool = True) -> None:
        if self._cluster.attached.allows("faults=backend_terminate"):
            await super().disconnect_lagging(primary, marker, only_synchronous=only_synchronous)

    def _table_sql(self, schema: str) -> str:
        create = super()._table_sql(schema)
        return f"{create}; {write_guard.GUARD_TABLES}" if self._cluster.has_write_guard else create

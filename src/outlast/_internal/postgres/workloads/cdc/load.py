"""Runs the ``cdc`` workload's consumer, which starts streaming before the first write and catches up after the last."""

from __future__ import annotations

import contextlib
import sys
from dataclasses import replace
from pathlib import Path
from typing import Final, Protocol, runtime_checkable

from outlast._internal.base.config import NodeSpec
from outlast._internal.base.errors import ClusterError, HarnessError
from outlast._internal.base.files import last_lines
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.worker_process import WorkerProcess
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.base import Cluster, HasCandidates, Role
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.lab.routes.registry import route
from outlast._internal.postgres.faults.sql_fault import SqlError, rows
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.settings import text
from outlast._internal.postgres.workloads.cdc.follower import THE_SLOT
from outlast._internal.postgres.workloads.cdc.names import SLOT
from outlast._internal.postgres.workloads.cdc.subscriber_server import SubscriberServer
from outlast._internal.results.history.changes import StreamBroke, StreamStarted, read_changes

START_TIMEOUT_S: Final = 20.0
COPY_TIMEOUT_S: Final = 60.0
DRAIN_TIMEOUT_S: Final = 15.0
DROP_TIMEOUT_S: Final = 2.0
_NAME: Final = "cdc-consumer"
_LOG: Final = f"log/{_NAME}.log"
_LOG_SNAPSHOT: Final = "SELECT pg_log_standby_snapshot() WHERE NOT pg_is_in_recovery()"


@runtime_checkable
class CopiesSlots(Protocol):
    """A cluster whose manager can maintain a copy of a logical replication slot on every node that may be promoted."""

    def copies_slot(self, slot: str) -> bool:
        """Return whether the cluster manager is configured to maintain copies of this slot."""
        ...


class CdcLoad:
    """Manages the consumer's process on a client host. The consumer records its events in ``folder``."""

    def __init__(self, cluster: Cluster, host: Host, folder: Path) -> None:
        self._cluster = cluster
        self._host = host
        self._folder = folder
        self._process: WorkerProcess | None = None
        self._subscriber: SubscriberServer | None = None
        self._is_permanent = isinstance(cluster, CopiesSlots) and cluster.copies_slot(SLOT)

    async def start(self, module: str, writers: WorkerConfig) -> None:
        """Start the consumer with the writers' settings, and wait until it streams.

        Raises ClusterError or HarnessError.
        """
        cluster, host = self._cluster, self._host
        # The manager restarts each standby to copy the slot. Wait for those restarts, so that they do not affect
        # the drill.
        if self._is_permanent:
            await wait_for(
                self._without_slot, COPY_TIMEOUT_S, f"{cluster.spec.system.title()} to copy the slot {SLOT}"
            )
            await wait_until_ready(cluster, COPY_TIMEOUT_S)
        path = host.folder / f"{_NAME}.json"
        nodes = {node.address: node.name for node in cluster.spec.nodes}
        dsn = route(cluster, "libpq", Role.PRIMARY).dsn  # Not every pooler supports replication connections.
        config = replace(writers, name=_NAME, dsn=dsn, nodes=nodes, folder=str(self._folder))
        if config.params["subscriber"]:
            self._subscriber = SubscriberServer(cluster, host)
            config = replace(config, target=await self._subscriber.start())
        config.write(path)
        argv = [sys.executable, "-m", module, str(path)]
        spawned = await host.spawn(Program(f"load:{_NAME}", argv, _LOG))
        self._process = WorkerProcess("CDC consumer", host, spawned, _LOG)
        try:
            await wait_for(self._not_streaming, START_TIMEOUT_S, "the CDC consumer to start streaming")
        except ClusterError as error:
            raise HarnessError(error.message) from error
        is_synced = text(POSTGRESQL.of(cluster.spec).parameters.get("sync_replication_slots")) == "on"
        if config.params["failover"] and is_synced:
            await wait_for(self._not_synced, COPY_TIMEOUT_S, f"PostgreSQL to copy the slot {SLOT}")

    async def stop(self) -> None:
        """Give the consumer a limited time to catch up, then stop it.

        The slot is then dropped so that it does not retain WAL, unless the manager maintains it.
        """
        process, self._process = self._process, None
        if process is None:
            return
        await process.ask_to_stop()
        await process.wait_or_kill(scaled(DRAIN_TIMEOUT_S))
        if self._subscriber is not None:
            await self._subscriber.remove()
        if not self._is_permanent:
            with contextlib.suppress(ClusterError):  # The checkers report a node that is down.
                await wait_for(self._not_dropped, DROP_TIMEOUT_S, f"the slot {SLOT} to be dropped")

    async def _not_streaming(self) -> str:
        events = read_changes(self._folder)
        if any(isinstance(event, StreamStarted) for event in events):
            return ""
        assert self._process is not None
        if self._process.has_ended_early:
            raise HarnessError(
                f"the CDC consumer exited before it started streaming:\n{last_lines(self._host.folder / _LOG)}"
            )
        errors = [event.message for event in events if isinstance(event, StreamBroke)]
        return errors[-1] if errors else "the consumer has not connected"

    async def _without_slot(self) -> str:
        for node in self._cluster.spec.nodes:
            try:
                if await self._is_candidate(node) and not await rows(
                    self._cluster, node.name, f"SELECT 1 {THE_SLOT} AND NOT temporary"
                ):
                    return f"the slot does not exist on {node.name}"
            except (SqlError, ClusterError) as error:
                return error.message
        return ""

    async def _is_candidate(self, node: NodeSpec) -> bool:
        if isinstance(self._cluster, HasCandidates):
            return await self._cluster.is_candidate(node.name)
        return node.role != "read-only" and node.priority != 0

    async def _not_synced(self) -> str:
        """Advance slot synchronization, and return why it is incomplete, or "" if it is complete.

        It is complete when every node that may be promoted has a persistent copy of the slot.

        A standby's copy stays temporary until the primary's slot has advanced past a snapshot that the standby has. A
        promotion would lose a temporary copy.
        """
        for node in self._cluster.spec.nodes:
            with contextlib.suppress(SqlError):
                await rows(self._cluster, node.name, _LOG_SNAPSHOT)
        return await self._without_slot()

    async def _not_dropped(self) -> str:
        trouble = ""
        for node in self._cluster.spec.nodes:
            try:
                await rows(self._cluster, node.name, f"SELECT pg_drop_replication_slot(slot_name) {THE_SLOT}")
            except SqlError as error:
                trouble = error.message
        return trouble

"""Workload ``cdc``: inserts rows into a published table, and checks what a logical replication consumer receives."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, ClassVar, Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.workloads.base import Companion, LoadContext
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.parameters import Parameter, small_int
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.workloads.append import AppendWorkload
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.cdc import CDC
from outlast._internal.postgres.workloads.cdc.names import PUBLICATION
from outlast._internal.postgres.workloads.sql import SERVED_BY

if TYPE_CHECKING:
    from outlast._internal.base.config.cluster import ClusterSpec

FAILOVER_SLOTS_MAJOR: Final = 17


class ConsumedWorkload(SqlWorkload):
    """A workload whose writes are streamed by a logical replication consumer."""

    def consumer(self, params: Mapping[str, int]) -> str:
        """Return the name of the Python module that runs the consumer."""
        return (
            f"outlast._internal.postgres.workloads.cdc.{'subscriber' if params['subscriber'] else 'consumer'}"
        )

    def timeout_refusal(self, name: str, seconds: float | None) -> str:
        """Return why the user cannot set a client timeout. This workload accepts none."""
        return "this workload's consumer has fixed timeouts; to test a writer's timeouts, add the append workload"

    def companion(self, context: LoadContext, first: WorkerConfig) -> Companion:
        """Return the functions that start and stop the replication consumer, which runs alongside the writers."""
        # Imported late: workers do not need it.
        from outlast._internal.postgres.workloads.cdc.load import CdcLoad

        consumer = CdcLoad(context.cluster, context.host, context.folder)
        return Companion(partial(consumer.start, self.consumer(first.params), first), consumer.stop)


@dataclass(frozen=True, slots=True)
class CdcWorkload(ConsumedWorkload, AppendWorkload):
    """Inserts unique numbers while a pgoutput consumer streams them. Requires ``wal_level=logical``."""

    name: ClassVar[str] = CDC
    example_cluster = "{postgresql: {parameters: {wal_level: logical}}}"
    tables: ClassVar[tuple[str, ...]] = ("outlast_cdc",)
    setup: ClassVar[tuple[str, ...]] = (
        f"DROP PUBLICATION IF EXISTS {PUBLICATION}",
        "DROP TABLE IF EXISTS outlast_cdc",
        "CREATE TABLE outlast_cdc (id bigint PRIMARY KEY)",
        f"CREATE PUBLICATION {PUBLICATION} FOR TABLE outlast_cdc",
    )
    statement: ClassVar[str] = f"INSERT INTO outlast_cdc (id) VALUES ($1::bigint) RETURNING {SERVED_BY}"
    values_sql: ClassVar[str] = "SELECT id FROM outlast_cdc ORDER BY id"
    parameters: ClassVar[tuple[Parameter, ...]] = (
        small_int(
            "restart_s", 5, "seconds that the consumer waits before resuming once a primary is available"
        ),
        small_int(
            "offsets",
            1,
            "set to 1 to resume from the consumer's stored offset, or 0 to resume from the slot's position",
        ),
        small_int("subscriber", 0, "set to 1 to use a PostgreSQL logical subscriber as the consumer"),
        small_int("failover", 0, "set to 1 to create a failover slot (PostgreSQL 17 or newer)"),
    )
    checkers: ClassVar[tuple[str, ...]] = (*AppendWorkload.checkers, "change_stream")

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, int]) -> None:
        """Raise UnavailableError when the cluster cannot serve the consumer."""
        from outlast._internal.lab.interfaces.registry import (
            is_external,  # Imported late: workers do not need these.
        )
        from outlast._internal.postgres.builds.chosen import postgres_of

        if is_external(spec):
            raise UnavailableError(
                "the cdc workload cannot run on an attached cluster, because it creates a replication slot"
            )
        if POSTGRESQL.of(spec).parameters.get("wal_level") != "logical":
            raise UnavailableError(
                "the cdc workload requires logical decoding",
                hint="start the lab with --set postgresql.parameters.wal_level=logical",
            )
        if params["failover"] and (spec.version or postgres_of(spec).major) < FAILOVER_SLOTS_MAJOR:
            raise UnavailableError(
                f"failover slots require PostgreSQL {FAILOVER_SLOTS_MAJOR} or newer",
                hint=f"use --set version={FAILOVER_SLOTS_MAJOR}",
            )
        if params["subscriber"] and not params["offsets"]:
            raise UnavailableError(
                "a subscriber always resumes from its replication origin", hint="remove the offsets setting"
            )

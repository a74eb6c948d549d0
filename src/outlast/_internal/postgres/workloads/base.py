"""The base class of workloads that send SQL.

Worker processes import this module, so the methods that only the main process needs use late imports.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, ClassVar, Final

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.drill.workloads.base import FinishedLoad, LoadContext, Worker, Workload
from outlast._internal.drill.workloads.parameters import small_int

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec, DrillSpec, WorkloadSpec
    from outlast._internal.drill.workloads.config import WorkerConfig
    from outlast._internal.lab.interfaces.base import Cluster, Progress
    from outlast._internal.lab.interfaces.defaults import RenderedSettings
    from outlast._internal.results.history.history import FaultRecord, FinalRead, RestoredRead

READERS: Final = small_int(
    "readers", 0, "number of additional read-only clients, which may connect to any node"
)
"""The ``readers`` parameter. A workload that declares it can have additional read-only clients."""


class SqlWorkload(Workload):
    """A workload whose clients connect to PostgreSQL with libpq.

    If ``statement`` is set, each operation runs that statement in one round trip and in its own transaction.
    Otherwise, by default, each operation is a ``Txn`` that consists of ``TxnStep`` statements.
    """

    setup: ClassVar[tuple[str, ...]] = ()
    """Statements that run in order on the primary before the clients start. They must remove earlier runs' data."""
    statement: ClassVar[str] = ""
    """The SQL of each operation, or "" if the operations do not all run the same single statement.

    The statement's first two result columns must identify the WAL position, timeline and node that served it. Use
    the SQL fragment ``SERVED_BY`` for a write, and ``READ_BY`` for a read.
    """
    tables: ClassVar[tuple[str, ...]] = ()
    """The tables that replicas must agree on."""
    values_sql: ClassVar[str] = ""
    """The query that reads the written values back at the end of a run, or "" if they are not read back.

    It returns one sorted bigint column without nulls.
    """
    names_timelines: ClassVar[bool] = True
    compares_all_tables: ClassVar[bool] = False
    """Whether the replicas are compared by every table in the database, instead of by ``tables``."""
    uses_libpq = True
    worker_imports: ClassVar[tuple[str, ...]] = (__name__, "outlast._internal.postgres.clients.sql_worker")

    @property
    def is_read_back(self) -> bool:
        """Whether the written values are read back at the end of a run, so that lost writes can be counted."""
        return bool(self.values_sql)

    def timeout_refusal(self, name: str, seconds: float | None) -> str:
        """Return why the workload's clients cannot honour a configured timeout, or "" if they can."""
        return ""

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, Any]) -> None:
        """Raise UnavailableError if the workload cannot run on a PostgreSQL cluster with this spec."""

    def ignores_isolation_level(self) -> bool:
        return bool(self.statement) or self.is_kit

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Raise ConfigError for a configured timeout that the clients would not honour."""
        for name, seconds in spec.timeouts.items():
            if reason := self.timeout_refusal(name, seconds):
                raise ConfigError(f"cannot be set: {reason}", key=f"workload.{self.name}.timeouts.{name}")

    def check_system(self, spec: ClusterSpec, params: Mapping[str, Any]) -> None:
        """Raise UnavailableError for a system without PostgreSQL servers, then call ``check_cluster``."""
        from outlast._internal.postgres.clients.sql_load import check_servers

        check_servers(self, spec)
        self.check_cluster(spec, params)

    def check_access(self, cluster: Cluster, route: str) -> None:
        """Raise UnavailableError if the cluster has no PostgreSQL servers, or clients cannot connect by ``route``."""
        from outlast._internal.postgres.clients.sql_load import check_access

        check_access(self, cluster, route)

    async def set_up(self, context: LoadContext) -> None:
        """Run ``setup`` on the primary."""
        from outlast._internal.postgres.clients.sql_load import create_tables

        await create_tables(self, context.cluster)

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Return worker configurations for the primary's clients, read-only clients and clients tied to one node."""
        from outlast._internal.postgres.clients.sql_load import sql_configs

        return await sql_configs(self, context, spec, base)

    async def with_connection_probe(
        self, context: LoadContext, spec: WorkloadSpec, writers: Sequence[WorkerConfig]
    ) -> WorkerConfig:
        """Return the first writer's configuration, changed so that its worker also tests new connections.

        The test opens a connection periodically and commits one row. This method also creates the table for those
        rows.
        """
        from outlast._internal.postgres.clients.connection_probe import SETUP
        from outlast._internal.postgres.clients.sql_load import create_tables

        await create_tables(self, context.cluster, SETUP)
        dsns = list(dict.fromkeys(writer.dsn for writer in writers))
        return replace(writers[0], probe_dsns=dsns, probe_timeout_s=spec.timeouts.get("connect") or 0.0)

    def worker(self, config: WorkerConfig) -> Worker:
        """Return a worker for single statements or for transactions."""
        if self.statement:
            from outlast._internal.postgres.clients.sql_worker import SqlWorker

            return SqlWorker(config)
        from outlast._internal.postgres.clients.transaction_worker import TransactionWorker

        return TransactionWorker(config)

    @staticmethod
    async def read_back(load: FinishedLoad) -> FinalRead:
        """Read the values from the primary, and a hash of each table from every node."""
        from outlast._internal.postgres.clients.sql_final_read import SqlFinalRead

        workloads = [workload for workload in load.workloads if isinstance(workload, SqlWorkload)]
        return await SqlFinalRead(
            load.cluster, workloads, recovered=load.recovered, excused=load.excused
        ).read()

    def client_settings(self, cluster: Cluster, spec: WorkloadSpec, route: str) -> list[RenderedSettings]:
        """Return the settings of the workload's libpq connections."""
        from outlast._internal.postgres.clients.defaults import rendered_on_route

        return [rendered_on_route(cluster, spec, route)]

    def check_restorable(self, drill: DrillSpec, cluster: Cluster) -> None:
        """Raise UnavailableError or ConfigError if the drill has a restore check that could not work."""
        from outlast._internal.postgres.backups.restored_final_read import check_restorable

        check_restorable(drill, cluster)

    async def read_restored(
        self, cluster: Cluster, drill: DrillSpec, faults: Sequence[FaultRecord], progress: Progress
    ) -> RestoredRead | None:
        """Return the workloads' rows from a restored backup, or None if the drill has no restore check."""
        from outlast._internal.postgres.backups.restored_final_read import restored_final_read

        return await restored_final_read(cluster, drill, faults, progress)


def refuse_tls(workload: Workload, spec: ClusterSpec) -> None:
    """Raise UnavailableError if the cluster uses TLS.

    A workload calls this function if its client program does not receive the lab's CA certificate.
    """
    if spec.tls:
        raise UnavailableError(f"the workload {workload.name} does not support TLS", hint="use --set tls=off")

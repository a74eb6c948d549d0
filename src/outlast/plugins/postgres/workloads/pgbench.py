"""Workload ``pgbench``: runs pgbench's TPC-B-like transactions through the route.

It ends at the first connection that it loses, so it is started again until the time is over. It reports its
transactions once a second, so the outage is measured to a second. Its tables are made first, with
100,000 accounts. https://www.postgresql.org/docs/current/pgbench.html
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar, Final

from outlast.errors import ConfigError
from outlast.history.op import Outcome
from outlast.plugins.postgres.workloads.base import refuse_tls
from outlast.plugins.postgres.workloads.program import ProgramWorkload

if TYPE_CHECKING:
    from outlast.config import ClusterSpec, WorkloadSpec
    from outlast.workloads.base import LoadContext, Worker
    from outlast.workloads.config import WorkerConfig

FOREVER_S: Final = 864000
_RATE_PER_S_MIN: Final = 5

# pgbench's own tables, made in SQL so that they are made where and as whom all others are.
_TABLES: Final = (
    "DROP TABLE IF EXISTS pgbench_accounts, pgbench_branches, pgbench_history, pgbench_tellers",
    "CREATE TABLE pgbench_history (tid int, bid int, aid int, delta int, mtime timestamp, filler char(22))",
    "CREATE TABLE pgbench_tellers (tid int PRIMARY KEY, bid int, tbalance int, filler char(84))",
    "CREATE TABLE pgbench_accounts (aid int PRIMARY KEY, bid int, abalance int, filler char(84))",
    "CREATE TABLE pgbench_branches (bid int PRIMARY KEY, bbalance int, filler char(88))",
    "INSERT INTO pgbench_branches SELECT 1, 0",
    "INSERT INTO pgbench_tellers SELECT n, 1, 0 FROM generate_series(1, 10) AS n",
    "INSERT INTO pgbench_accounts SELECT n, 1, 0, '' FROM generate_series(1, 100000) AS n",
)


@dataclass(frozen=True, slots=True)
class PgbenchWorkload(ProgramWorkload):
    """Runs pgbench."""

    name: ClassVar[str] = "pgbench"
    tables: ClassVar[tuple[str, ...]] = (
        "pgbench_accounts",
        "pgbench_branches",
        "pgbench_history",
        "pgbench_tellers",
    )
    setup: ClassVar[tuple[str, ...]] = _TABLES
    checkers: ClassVar[tuple[str, ...]] = ("command_ended", "command_outage")
    restarts: ClassVar[bool] = True
    worker_module: ClassVar[str] = "outlast.workloads.worker"
    takes_rate: ClassVar[bool] = True

    def check_settings(self, spec: WorkloadSpec) -> None:
        """Also raise ConfigError for a rate that is too low to measure downtime."""
        ProgramWorkload.check_settings(self, spec)
        if spec.rate_per_s is not None and spec.rate_per_s < _RATE_PER_S_MIN:
            raise ConfigError(
                f"must be at least {_RATE_PER_S_MIN}/s, because pgbench's random pauses would count as downtime",
                key="workload.pgbench.rate",
                hint="use the append workload for lower rates",
            )

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Return its one worker, with the rate among pgbench's arguments."""
        (config,) = await ProgramWorkload.configs(self, context, spec, base)
        rate = ("-R", f"{spec.rate_per_s:f}") if spec.rate_per_s else ()
        return [replace(config, argv=(*config.argv, *rate))]

    def worker(self, config: WorkerConfig) -> Worker:
        """Return a worker that counts pgbench's transactions."""
        from outlast.plugins.postgres.clients._pgbench_worker import PgbenchWorker

        return PgbenchWorker(config)

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, int]) -> None:
        """Raise UnavailableError for a cluster with TLS."""
        refuse_tls(self, spec)

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return pgbench with its arguments. Raises ConfigError for settings, of which it has none."""
        for key in given:
            raise ConfigError(
                "unknown setting for this workload",
                key=f"workload.pgbench.{key}",
                hint="choose one of: clients, rate",
            )
        from outlast.plugins.postgres.builds.install import (
            find,  # here: it brings the hosts, which no worker needs
        )

        program = find(None).program("pgbench")
        return (program, "-n", "-c", str(max(1, clients)), "-T", str(FOREVER_S), "-P", "1", "-s", "1")

    def heard(self, line: str) -> Outcome | None:
        """A line of progress is a second with transactions, or one without."""
        from outlast.plugins.postgres.clients._pgbench_worker import _PROGRESS

        progress = _PROGRESS.match(line)
        if progress is None:
            return None
        return Outcome.OK if float(progress[2]) > 0 else Outcome.FAIL

"""Workload ``drivers``: runs several client drivers at once, to compare how they handle the same fault.

    workload: {drivers: {clients: 2, only: [pgx, pgjdbc-hardened], argv: [./my-program]}}

Each program inserts orders. An order is one transaction that inserts two rows. The table accepts duplicate rows,
unless the program sets the ``keyed`` column to true.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.drill.workloads.base import LoadContext
from outlast._internal.drill.workloads.parameters import Parameter
from outlast._internal.postgres.workloads.base import refuse_tls
from outlast._internal.postgres.workloads.drivers.orders import DRIVERS
from outlast._internal.postgres.workloads.drivers.settings import (
    ARGV,
    ONLY,
    chosen_setups,
    named_setups,
    own_program,
)
from outlast._internal.postgres.workloads.program import ProgramWorkload

if TYPE_CHECKING:
    from pathlib import Path

    from outlast._internal.base.config import ClusterSpec, WorkloadSpec
    from outlast._internal.drill.workloads.config import WorkerConfig
    from outlast._internal.lab.interfaces.base import Cluster
    from outlast._internal.lab.interfaces.defaults import RenderedSettings
    from outlast._internal.results.checkers.base import Checker
    from outlast._internal.results.checkers.definition import Terms
    from outlast._internal.results.history.history import History
    from outlast._internal.results.history.op import Mask


@dataclass(frozen=True, slots=True)
class DriversWorkload(ProgramWorkload):
    """Runs Outlast's bundled client programs in Java, Go, JavaScript, Python and C, one for each database driver."""

    name: ClassVar[str] = DRIVERS
    example_settings = "{clients: 2}"
    tables: ClassVar[tuple[str, ...]] = ("outlast_orders",)
    setup: ClassVar[tuple[str, ...]] = (
        "DROP TABLE IF EXISTS outlast_orders",
        "CREATE TABLE outlast_orders (id bigint NOT NULL, item int NOT NULL CHECK (item IN (1, 2)), keyed boolean)",
        "CREATE UNIQUE INDEX ON outlast_orders (id, item) WHERE keyed",
    )
    values_sql: ClassVar[str] = "SELECT id * 2 + item - 1 FROM outlast_orders ORDER BY 1"
    parameters: ClassVar[tuple[Parameter, ...]] = (ONLY, ARGV)
    checkers: ClassVar[tuple[str, ...]] = ("exactly_once", "reconnect")
    is_kit: ClassVar[bool] = True
    first_ack_timeout_s: ClassVar[float] = 90.0

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, int]) -> None:
        """Raise UnavailableError for a cluster with TLS, or for an attached cluster.

        On an attached cluster, a workload must stay in its own schema and within safety limits, and these programs
        would do neither.
        """
        from outlast._internal.lab.interfaces.registry import (
            is_external,  # Imported late: workers do not need it.
        )

        refuse_tls(self, spec)
        if is_external(spec):
            raise UnavailableError(
                "the drivers workload does not support attached clusters",
                hint="use `outlast import` to copy the configuration into a lab, or the command workload to run your "
                "own program",
            )

    def argv(self, given: Mapping[str, object], clients: int) -> tuple[str, ...]:
        """Return the user's own program, or () if there is none. Raises ConfigError for any invalid setting."""
        for key in given.keys() - {"only", "argv"}:
            raise ConfigError(
                "unknown setting for this workload",
                key=f"workload.drivers.{key}",
                hint="choose one of: clients, only, argv",
            )
        chosen_setups(given)
        return own_program(given)

    def runs_user_program(self, spec: WorkloadSpec) -> bool:
        """Return whether the user's own program runs beside the drivers."""
        return bool(own_program(spec.params))

    def user_files(self, spec: WorkloadSpec) -> list[Path]:
        """Return []: the drivers' programs are part of Outlast."""
        return []

    def lost_writes_checker(self, terms: Terms) -> Checker:
        """Return the checker for lost writes (``acked_lost``). It counts lost orders, each of which is two rows."""
        from outlast._internal.postgres.workloads.drivers.checker import (
            LostOrders,  # Imported late: workers do not need it.
        )

        return LostOrders(terms.count("acked_lost"), named_setups(terms.params))

    def lost_ops(self, history: History) -> Mask:
        """Return the mask of the operations whose order (a pair of rows) is missing at the end of the run."""
        from outlast._internal.postgres.workloads.drivers.checker import missing_orders

        return missing_orders(history)

    def checker_on_requests(self, terms: Terms, checker: Checker, add_up: bool) -> Checker:
        """Wrap ``checker`` so that it checks separately each driver configuration that affects the verdict."""
        from outlast._internal.postgres.workloads.drivers.checker import EachSetup

        return EachSetup(checker, named_setups(terms.params), add_up)

    def timeout_refusal(self, name: str, seconds: float | None) -> str:
        """Return why the user cannot set a timeout. This workload accepts none."""
        return "this workload tests each driver's own timeouts; choose a driver configuration with `only`"

    async def configs(
        self, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
    ) -> list[WorkerConfig]:
        """Build the programs, and return one ``WorkerConfig`` for each selected driver configuration that can run."""
        # Imported late: workers do not need it.
        from outlast._internal.postgres.clients.own_program import CLIENTS
        from outlast._internal.postgres.clients.sql_load import connected
        from outlast._internal.postgres.workloads.drivers.load import driver_configs

        base = replace(connected(context, spec, base), clients=CLIENTS)
        return await driver_configs(context.cluster, spec, base, context.host)

    def client_settings(self, cluster: Cluster, spec: WorkloadSpec, route: str) -> list[RenderedSettings]:
        """Return nothing: the programs choose their own settings."""
        return []

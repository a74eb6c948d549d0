"""Workload ``cdc``: the inserts of ``append`` into a published table, which a consumer follows (cdc_follower.py)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar, Final

from outlast.errors import UnavailableError
from outlast.history.changes import CDC
from outlast.plugins.postgres.workloads.append import AppendWorkload
from outlast.workloads.base import SERVED_BY

if TYPE_CHECKING:
    from outlast.config.cluster import ClusterSpec

SLOT: Final = "outlast_cdc"
PUBLICATION: Final = "outlast_cdc"
FAILOVER_SLOTS_MAJOR: Final = 17


@dataclass(frozen=True, slots=True)
class CdcWorkload(AppendWorkload):
    """Inserts unique numbers while a pgoutput consumer streams them; needs wal_level=logical.

    restart_s: how long the consumer takes to resume once a primary is back. offsets: 1 to resume from its own last
    commit, 0 to rely on the slot. subscriber: 1 for a PostgreSQL server with a subscription as the consumer. failover:
    1 to create the slot as a failover slot, from PostgreSQL 17 on.
    """

    name: ClassVar[str] = CDC
    tables: ClassVar[tuple[str, ...]] = ("outlast_cdc",)
    setup: ClassVar[tuple[str, ...]] = (
        f"DROP PUBLICATION IF EXISTS {PUBLICATION}",
        "DROP TABLE IF EXISTS outlast_cdc",
        "CREATE TABLE outlast_cdc (id bigint PRIMARY KEY)",
        f"CREATE PUBLICATION {PUBLICATION} FOR TABLE outlast_cdc",
    )
    statement: ClassVar[str] = f"INSERT INTO outlast_cdc (id) VALUES ($1::bigint) RETURNING {SERVED_BY}"
    values_sql: ClassVar[str] = "SELECT id FROM outlast_cdc ORDER BY id"
    params: ClassVar[Mapping[str, int]] = {"restart_s": 5, "offsets": 1, "subscriber": 0, "failover": 0}
    checkers: ClassVar[tuple[str, ...]] = (*AppendWorkload.checkers, "change_stream")

    def consumer(self, params: Mapping[str, int]) -> str:
        """Return the module that is the consumer's program."""
        return f"outlast.workloads.{'cdc_subscriber' if params['subscriber'] else 'cdc_consumer'}"

    def check_cluster(self, spec: ClusterSpec, params: Mapping[str, int]) -> None:
        """Raise UnavailableError when the cluster cannot serve the consumer."""
        from outlast.plugins.postgres.builds.chosen import postgres_of  # here: no worker needs it

        if spec.system == "attached":
            raise UnavailableError("the workload cdc would create a replication slot on an attached cluster")
        if spec.postgresql.parameters.get("wal_level") != "logical":
            raise UnavailableError(
                "the workload cdc needs logical decoding",
                hint="bring the cluster up with --set postgresql.parameters.wal_level=logical",
            )
        if params["failover"] and (spec.version or postgres_of(spec).major) < FAILOVER_SLOTS_MAJOR:
            raise UnavailableError(
                f"failover slots need PostgreSQL {FAILOVER_SLOTS_MAJOR}", hint="--set version=…"
            )
        if params["subscriber"] and not params["offsets"]:
            raise UnavailableError("a subscriber always resumes from its origin", hint="leave offsets out")

"""Compares what a program acknowledged, in its output or in its responses, with what ``stored_ids`` returns."""

from __future__ import annotations

import contextlib
from collections.abc import Collection
from dataclasses import replace

import psycopg

from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.application import sql_checks
from outlast._internal.postgres.application.commits import Transaction
from outlast._internal.postgres.application.request_numbers import NumberedRequests, StoredRows
from outlast._internal.postgres.application.settings import ProgramSettings
from outlast._internal.postgres.application.tables import Author
from outlast._internal.results.history.programs import IdComparison


class IdCheck:
    """The ``stored_ids`` query of one run."""

    def __init__(self, cluster: Cluster, settings: ProgramSettings) -> None:
        self._cluster, self._settings = cluster, settings
        self._earlier: Collection[str] = ()

    async def note_earlier_ids(self, node: str) -> None:
        """Remember the IDs that exist before the first request. They prove nothing about a request."""
        if self._settings.stored_ids and self._settings.http:
            with contextlib.suppress(psycopg.Error, OSError):  # the program may create its tables later
                self._earlier = await sql_checks.read_ids(self._cluster, node, self._settings.stored_ids)

    async def outstanding(
        self, node: str, own_ids: Collection[str], requests: NumberedRequests
    ) -> tuple[int, str]:
        """Return how many reported IDs and successful requests may still get their rows, and any error of the query."""
        try:
            stored = await sql_checks.read_ids(self._cluster, node, self._settings.stored_ids)
        except (psycopg.Error, OSError) as error:
            return 0, sql_checks.reason_of(error)
        own = sql_checks.compare_with(stored, own_ids)
        return own.missing + requests.count_awaited(StoredRows(stored, self._earlier)), own.error

    async def read(
        self,
        node: str,
        own_ids: Collection[str],
        commits: list[Transaction] | None,
        unlogged: Collection[str],
    ) -> tuple[IdComparison, StoredRows | None]:
        """Return the comparison of the IDs that the program reported, and the rows, unless that failed.

        Args:
            commits: The commits that were seen on the servers, or None on an attached cluster.
            unlogged: The names of the unlogged tables.
        """
        query = self._settings.stored_ids
        try:
            stored = await sql_checks.read_ids(self._cluster, node, query)
            plan = await sql_checks.read_plan(self._cluster, node, query) if self._settings.http else None
        except (psycopg.Error, OSError) as error:
            return IdComparison(error=sql_checks.reason_of(error)), None
        own = sql_checks.compare_with(stored, own_ids)
        if plan is None or own.error or (self._settings.acked_ids and not own_ids):
            return own, None
        rows = StoredRows(stored, self._earlier, is_filtered=True, is_limited=plan.is_limited)
        if commits is None:
            return own, rows
        of_program = [commit for commit in commits if commit.written.author is Author.PROGRAM]
        changes = {change.partition(" ") for commit in of_program for change in commit.written.changes}
        return own, replace(
            rows,
            is_filtered=plan.is_filtered,
            changes={kind for kind, _, table in changes if plan.may_read(table)},
            is_unlogged=any(map(plan.may_read, unlogged)),
            discarded=sum(not commit.survived for commit in of_program),
        )

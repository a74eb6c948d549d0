"""Workloads ``patients`` and ``patients-read``: single-row inserts of patients, and searches by name prefix.

Both use the ``healthcare`` dataset. If the cluster was started without it, an empty ``patients`` table is
created. Setup deletes only the rows that an earlier run inserted.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random
from typing import ClassVar, Final

from outlast._internal.drill.workloads.base import PROCESS_SHIFT, Invocation, Options, numbered_invocations
from outlast._internal.postgres.datasets.healthcare import HealthcareDataset
from outlast._internal.postgres.workloads.base import SqlWorkload
from outlast._internal.postgres.workloads.sql import READ_BY, SERVED_BY

_PREFIX: Final = "BENCH-"
_OURS: Final = f"medical_record_number LIKE '{_PREFIX}%'"
_TABLE: Final = next(
    table for table in HealthcareDataset.schema if table.startswith("CREATE TABLE patients ")
)
_SETUP: Final = (
    _TABLE.replace("CREATE TABLE ", "CREATE TABLE IF NOT EXISTS "),
    f"DELETE FROM patients WHERE {_OURS}",
)


@dataclass(frozen=True, slots=True)
class PatientsWorkload(SqlWorkload):
    """Inserts one patient per operation.

    The medical record number contains the operation's number, so that lost rows can be identified.
    """

    name: ClassVar[str] = "patients"
    catalog_description = "inserts one patient at a time into the healthcare dataset."
    tables: ClassVar[tuple[str, ...]] = ("patients",)
    setup: ClassVar[tuple[str, ...]] = _SETUP
    statement: ClassVar[str] = (
        "INSERT INTO patients (medical_record_number, first_name, last_name) "
        f"VALUES ('{_PREFIX}' || $1::bigint, 'Bench', 'Mark') RETURNING {SERVED_BY}"
    )
    values_sql: ClassVar[str] = (
        f"SELECT substr(medical_record_number, {len(_PREFIX) + 1})::bigint FROM patients WHERE {_OURS} ORDER BY 1"
    )
    checkers: ClassVar[tuple[str, ...]] = ("lost_writes", "outage", "split_brain")

    def generator(self, process: int, rng: Random, options: Options = Options()) -> Iterator[Invocation]:  # noqa: B008
        """Return inserts of patients numbered ``process << 40``, ``process << 40 | 1``, and so on."""
        return numbered_invocations(process)


@dataclass(frozen=True, slots=True)
class PatientsReadWorkload(SqlWorkload):
    """Reads every column of the patients whose last name starts with S. An operation's value is its number."""

    name: ClassVar[str] = "patients-read"
    catalog_description = "searches the healthcare dataset for patients by the start of their last name."
    tables: ClassVar[tuple[str, ...]] = ("patients",)
    setup: ClassVar[tuple[str, ...]] = _SETUP
    statement: ClassVar[str] = (
        f"WITH served AS MATERIALIZED (SELECT {READ_BY}) "
        "SELECT served.*, p.* FROM served LEFT JOIN patients AS p ON p.last_name LIKE 'S%'"
    )
    checkers: ClassVar[tuple[str, ...]] = ("outage",)
    read_function: ClassVar[str] = name

    def generator(self, process: int, rng: Random, options: Options = Options()) -> Iterator[Invocation]:  # noqa: B008
        """Yield the same read endlessly."""
        number = process << PROCESS_SHIFT
        while True:
            yield Invocation(number, [])
            number += 1

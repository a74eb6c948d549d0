"""Checks for lost writes by comparing the values that an application committed with those in the database."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, Final

import psycopg
from psycopg import sql

from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.base.wording import plural
from outlast._internal.postgres.servers.views import Connection

NAMED_MAX: Final = 10
READ_TIMEOUT_S: Final = 60.0


def values_query(query: str | None, table: str | None, column: str | None) -> sql.SQL | sql.Composed:
    """Return the query that lists the stored values.

    Raises:
        ConfigError: Neither ``query`` nor ``table`` is given, or ``query`` is combined with ``table`` or
            ``column``.
    """
    if query is not None and table is None and column is None:
        return sql.SQL(query)  # the user's own SQL, which runs unchanged
    if query is None and table is not None:
        columns = sql.SQL("*") if column is None else sql.Identifier(column)
        return sql.SQL("SELECT {} FROM {}").format(columns, sql.Identifier(*table.split(".")))
    raise ConfigError(
        "missing argument: specify the table or query that contains the committed values",
        hint='pass table="orders" and column="id", or query="SELECT ..."',
    )


async def read_values(connection: Connection, query: sql.SQL | sql.Composed) -> list[Any]:
    """Return a query's rows as tuples, or as plain values if it has one column. Raises ClusterError."""
    try:
        rows = await (await connection.execute(query)).fetchall()
    except psycopg.Error as error:
        raise ClusterError(f"cannot read the committed values back: {str(error).strip()}") from error
    return [row[0] if len(row) == 1 else row for row in rows]


def describe_missing(acknowledged: Iterable[Any], held: Sequence[Any], *, exactly_once: bool) -> str:
    """Describe the lost or duplicated values, or return "" if there are none. O(n) time and memory.

    Values are compared as text, because their types may differ: an application may keep a UUID as a string. An
    empty ``acknowledged`` is also reported as a problem, because it proves nothing.

    Args:
        acknowledged: The values that the application committed.
        held: The values that are in the database.
        exactly_once: Also report values that are stored more than once.
    """
    wanted = list(acknowledged)
    if not wanted:
        return "no writes were acknowledged, so data loss cannot be checked"
    there = Counter(_text(value) for value in held)
    lost = [value for value in wanted if not there[_text(value)]]
    if lost:
        return f"{len(lost)} of {len(wanted)} acknowledged writes are lost: {_named(lost)}"
    if exactly_once:
        twice = [value for value, count in there.items() if count > 1]
        if twice:
            return f"{plural(len(twice), 'value appears', 'values appear')} more than once: {_named(twice)}"
    return ""


def _text(value: object) -> str:
    if isinstance(value, tuple | list):
        return repr([_text(part) for part in value])
    return str(value)


def _named(values: Sequence[object]) -> str:
    shown = ", ".join(str(value) for value in values[:NAMED_MAX])
    return shown + (f" and {len(values) - NAMED_MAX} more" if len(values) > NAMED_MAX else "")

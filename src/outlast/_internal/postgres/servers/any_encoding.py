"""Connections that work regardless of the database's encoding, its DateStyle and PGCLIENTENCODING.

The server is never asked to convert text, because one failed conversion fails the whole query. Role names, database
names and settings may fail to convert. All databases share them, so their bytes need not be valid in the current
database's encoding.
"""

from __future__ import annotations

import json
from typing import Any, Final

import psycopg
from psycopg import sql
from psycopg.abc import Buffer
from psycopg.adapt import Loader

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.postgres.servers.views import Connection, within

_SET_TIMEOUT_S: Final = 3.0
_WITHOUT_CODEC: Final = ("EUC_TW", "MULE_INTERNAL")
_UNKNOWN_TYPE: Final = 0


class _TextLoader(Loader):
    def load(self, data: Buffer) -> Any:
        try:
            return str(data, "utf-8")
        except UnicodeDecodeError:
            return str(data, self.connection.info.encoding if self.connection else "ascii", "replace")


class _JsonLoader(_TextLoader):
    def load(self, data: Buffer) -> Any:
        return json.loads(super().load(data))


async def open_connection(dsn: str, *, autocommit: bool = False, **params: Any) -> Connection:
    """Open a psycopg connection that returns text as str in any database encoding. Raises psycopg.Error."""
    # An empty value overrides PGCLIENTENCODING and selects the database's encoding.
    connection = await psycopg.AsyncConnection.connect(dsn, autocommit=True, client_encoding="", **params)
    if _reported(connection, b"client_encoding") in _WITHOUT_CODEC:
        await connection.close()
        connection = await psycopg.AsyncConnection.connect(
            dsn, autocommit=True, client_encoding="SQL_ASCII", **params
        )
    for name in (_UNKNOWN_TYPE, "text", "name", "varchar", "bpchar", '"char"'):
        connection.adapters.register_loader(name, _TextLoader)
    for name in ("json", "jsonb"):
        connection.adapters.register_loader(name, _JsonLoader)
    try:
        await within(connection, _adjust(connection), scaled(_SET_TIMEOUT_S))
        await connection.set_autocommit(autocommit)
    except BaseException as error:
        await connection.close()
        if isinstance(error, TimeoutError):
            raise psycopg.OperationalError(str(error)) from error
        raise
    return connection


async def _adjust(connection: Connection) -> None:
    """Select the ISO DateStyle and the server's encoding. No statement is sent if both are already selected.

    This also works through PgBouncer, which tracks both settings for each client.
    """
    encoding = _reported(connection, b"server_encoding")
    if not (_reported(connection, b"DateStyle") or "ISO").startswith("ISO"):
        await connection.execute("SET DateStyle = ISO")  # psycopg can parse timestamps only in the ISO style.
    if encoding not in ("", _reported(connection, b"client_encoding"), *_WITHOUT_CODEC):
        await connection.execute(sql.SQL("SET client_encoding = {}").format(encoding))


def _reported(connection: Connection, name: bytes) -> str:
    return (connection.pgconn.parameter_status(name) or b"").decode()

"""Logs in from the lab's client host, as an application would. It runs in a fork of that host's agent."""

from __future__ import annotations

import json
import sys
from typing import Final

import psycopg
from psycopg import pq

_IS_STANDBY: Final = "SELECT pg_is_in_recovery()"
_AS_A_WRITE: Final = "/*NO LOAD BALANCE*/ "
"""Makes Pgpool-II send a query to the server that gets the writes."""


def main() -> int:
    """Open new connections one after another, and write the result to stdout as JSON.

    The arguments are the connection string, the number of connections, and "write" or "read". The result has the
    number of connections that reached a standby, the first error, and whether no server or pooler answered at all.
    """
    dsn, count, purpose = sys.argv[1:]
    query = _AS_A_WRITE + _IS_STANDBY if purpose == "write" else _IS_STANDBY
    standbys, message, is_dead = 0, "", False
    try:
        for _ in range(int(count)):
            with psycopg.connect(dsn, autocommit=True, client_encoding="utf8") as connection:
                standbys += connection.execute(query).fetchone() == (True,)
    except psycopg.Error as error:
        message = str(error).partition("\n")[0].rpartition("failed: ")[2] or type(error).__name__
        if not isinstance(error, psycopg.errors.ConnectionTimeout):
            is_dead = pq.PGconn.ping(dsn.encode()) == pq.Ping.NO_RESPONSE
    json.dump([standbys, message, is_dead], sys.stdout)
    sys.stdout.flush()
    return 0

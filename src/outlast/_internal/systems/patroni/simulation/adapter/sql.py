"""The SQL adapter. It replaces ``patroni.psycopg`` and answers the statements that Patroni sends."""

from __future__ import annotations

import functools
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, Final, Self

from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.systems.patroni.simulation.adapter.context import Context
from outlast._internal.systems.patroni.simulation.adapter.sandbox import Sandbox, stand_in
from outlast._internal.systems.patroni.simulation.model.postgres import VirtualServer

Row = tuple[Any, ...]

SYSTEM_ID: Final = "7000000000000000001"
SERVER_VERSION: Final = 170000
_LOGIN_S: Final = 0.012
_QUERY_S: Final = 0.002


class DriverError(Exception):
    """The simulated driver's only error class. It is raised for a lost, refused or timed-out connection."""

    diag = SimpleNamespace(sqlstate=None)


class SqlConnection:
    """A simulated database connection, which also acts as its own cursor."""

    server_version = SERVER_VERSION

    def __init__(self, context: Context, host: str = "", connect_timeout: float = 0, **options: Any) -> None:
        self._context = context
        world, node = context.world, context.node
        server = self._server = world.servers[context.hosts[host] if host else node]
        context.spend(_LOGIN_S)
        if not world.changes.until(
            lambda: server.answers and world.network.connects(node, server.name, POSTGRES_PORT),
            connect_timeout or None,
        ):
            raise DriverError(f"connection to {server.name} timed out")
        if not server.accepts or (server.in_recovery and options.get("target_session_attrs") == "read-write"):
            raise DriverError(f"{server.name} refused the connection")
        self._backend = server.process
        self._rows: list[Row] = []
        self.connection = self
        self.closed = self.rowcount = 0

    def cursor(self) -> Self:
        return self

    __enter__ = cursor

    def __exit__(self, *_error: object) -> None:
        pass

    def execute(self, statement: str | bytes, _params: object = None) -> None:
        """Run a statement. It blocks while the backend is paused, because statement_timeout cannot fire."""
        context, backend = self._context, self._backend
        context.spend(_QUERY_S)
        if not backend.is_running:
            context.world.changes.until(lambda: backend.is_running or not backend.is_alive)
        if not backend.is_alive or self._server.phase != "up":
            self.closed = 2
            raise DriverError("server closed the connection unexpectedly")
        try:
            context.world.advance()
            self._rows = [_answer_to(statement)(context, self._server)]
        except Exception as error:
            context.check(error)
            raise
        self.rowcount = 1

    def fetchall(self) -> list[Row]:
        return self._rows

    def fetchone(self) -> Row:
        return self._rows[0]

    def close(self) -> None:
        self.closed = 1

    def get_parameter_status(self, name: str) -> str:
        """Return a parameter that the server reports."""
        return {"in_hot_standby": "on" if self._server.in_recovery else "off"}[name]


def _positions(server: VirtualServer) -> Row:
    """Return the timeline, the flushed, replayed and received positions, and whether replay is paused."""
    if server.in_recovery:
        return 0, 0, server.lsn, server.lsn, False
    return server.branch.timeline, server.lsn, None, 0, False


def _cluster_info(context: Context, server: VirtualServer, *, has_written: bool, has_senders: bool) -> Row:
    """Answer the query that Patroni runs in each HA cycle."""
    replication = context.world.replication
    is_streaming = server.in_recovery and replication.receiver(server)
    timeline, state = (server.branch.timeline, "streaming") if is_streaming else (None, None)
    written = (server.lsn if is_streaming else None,) if has_written else ()
    synchronous: Row = ("on", "", None)
    if has_senders:
        senders = [
            {"pid": 1, "application_name": stream.standby.name, "sync_state": sync_state}
            | dict.fromkeys(("write_lsn", "flush_lsn", "replay_lsn"), stream.confirmed_lsn)
            for stream, sync_state in replication.sync_states(server).items()
        ]
        commit = context.world.cluster.synchronous_commit[server.name]
        synchronous = (commit, server.settings.synchronous_standby_names, senders)
    return *_positions(server), 0, timeline, *written, None, None, state, "", None, *synchronous


def _api_status(context: Context, server: VirtualServer, *, has_end: bool, has_written: bool) -> Row:
    """Answer the query behind GET /patroni."""
    state = "streaming" if context.world.replication.receiver(server) else None
    return None, *_positions(server), None, *(None,) * has_end, state, "", *(None,) * has_written, None


def _checkpoint(context: Context, server: VirtualServer) -> Row:
    backend = server.process
    context.spend(0.06)
    if not backend.is_alive or server.phase != "up":
        raise DriverError("server closed the connection unexpectedly")
    server.checkpoint()
    return ()


def _empty_transaction(context: Context, server: VirtualServer) -> Row:
    if not server.in_recovery:
        server.write(40)
        context.world.replication.propagate()
    return ()


def _reload(_context: Context, server: VirtualServer) -> Row:
    """Answer the reload with which Patroni 5 makes sure that commits wait for a first synchronous standby."""
    if not server.in_recovery:
        server.reload()
    return None, None, not server.in_recovery


def _is_synchronous_primary(_context: Context, server: VirtualServer) -> Row:
    return (not server.in_recovery and bool(server.settings.synchronous_standby_names),)


@functools.lru_cache(maxsize=64)
def _answer_to(statement: str | bytes) -> Callable[[Context, VirtualServer], Row]:
    """Return the function that answers a statement. A few columns differ between Patroni releases."""
    text = statement if isinstance(statement, str) else statement.decode()
    has_written = "written_lsn" in text
    if text.startswith("SELECT CASE WHEN pg_catalog.pg_is_in_recovery()"):
        return functools.partial(_cluster_info, has_written=has_written, has_senders="sync_state" in text)
    if text.startswith("SELECT pg_catalog.pg_postmaster_start_time(), CASE"):
        return functools.partial(_api_status, has_end="latest_end_lsn" in text, has_written=has_written)
    answers: dict[str, Callable[[Context, VirtualServer], Row]] = {
        "IDENTIFY_SYSTEM": lambda _, server: (SYSTEM_ID, server.branch.timeline),
        "TIMELINE_HISTORY ": lambda _, server: ("", server.branch.history()),
        "CHECKPOINT": _checkpoint,
        "DO $$": _empty_transaction,
        "SELECT pg_catalog.pg_conf_load_time(), ": _reload,
        "SELECT pg_catalog.pg_conf_load_time() <> ": lambda _, _server: (True,),
        "SELECT pg_catalog.pg_postmaster_start_time() = ": _is_synchronous_primary,
        "SELECT 1": lambda _, _server: (1,),
        "SET statement_timeout = 0": lambda _, _server: (),
        "SELECT pg_catalog.pg_is_in_recovery()": lambda _, server: (server.in_recovery,),
        "SELECT NOT pg_catalog.pg_is_in_recovery() AND": lambda _, server: (
            not server.in_recovery and server.checkpoint_timeline == server.branch.timeline,
        ),
    }
    for beginning, answer in answers.items():
        if text.startswith(beginning):
            return answer
    raise NotImplementedError(f"this SQL statement is not simulated: {text}")


def install(sandbox: Sandbox, context: Context) -> None:
    """Replace Patroni's database driver."""
    sandbox.modules["patroni.psycopg"] = stand_in(
        connect=context.checked(lambda **options: SqlConnection(context, **options)),
        quote_ident=lambda name: '"' + name.replace('"', '""') + '"',
        **dict.fromkeys(("Error", "DatabaseError", "OperationalError"), DriverError),
    )
    context.expected += (DriverError,)

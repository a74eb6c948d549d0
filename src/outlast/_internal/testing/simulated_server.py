"""A fake PostgreSQL server for testing faults. It answers the SQL that faults run, and tracks its effects."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Final

import psycopg

Rows = list[tuple[Any, ...]]


class SimulatedServer:
    """The fake PostgreSQL server of one host, with its settings, sessions, replication slots and WAL replay state."""

    def __init__(self, host: Any) -> None:
        self.host = host
        self.in_recovery = False
        self.written: dict[str, str] = {}  # the settings that ALTER SYSTEM wrote
        self.settings: dict[str, str] = {}  # the settings in effect since the last reload
        self.sessions: list[str] = []  # the application names of long-lived sessions
        self.clients = [9001, 9002]
        self.slots = {"standby": 9101}
        self.is_paused = False
        self.histories = ["00000002.history"]
        self.rows = 5

    @property
    def in_force(self) -> dict[str, object]:
        """The state that a fault could have left behind on this server."""
        return {
            "written": dict(self.written),
            "settings": dict(self.settings),
            "sessions": list(self.sessions),
            "paused": self.is_paused,
            "slots": sorted(self.slots),
        }

    def crash(self) -> None:
        """Drop all sessions. A pause of WAL replay does not survive the crash either."""
        self.sessions.clear()
        self.is_paused = False

    def check(self) -> None:
        """Raise a connection error if the server is not running."""
        if not self.host.is_on or not self.host.pids_of("postgres"):
            raise psycopg.OperationalError("connection refused")

    def end_sessions(self, application: str) -> Rows:
        """End the sessions of an application, and return one row for each."""
        ended = [name for name in self.sessions if name == application]
        self.sessions = [name for name in self.sessions if name != application]
        return [(True,) for _ in ended]

    def drop_slot(self, name: str) -> Rows:
        if self.slots.pop(name, None) is None:
            raise psycopg.errors.UndefinedObject(f'replication slot "{name}" does not exist')
        return [("",)]

    def next_segment(self) -> Rows:
        """Switch to a new WAL segment, or crash if the disk is full."""
        if (self.host.folder / ".ballast").exists():
            for pid in self.host.pids_of("postgres"):
                self.host.end(pid)
            raise psycopg.OperationalError("server closed the connection unexpectedly")
        return [("", "")]

    def grow(self) -> Rows:
        """Simulate a query that exceeds the memory limit: record an OOM kill, and raise a connection error."""
        self.host.real_memory.kills = 1
        raise psycopg.OperationalError("server closed the connection unexpectedly")

    def write_setting(self, name: str, value: str | None) -> Rows:
        """Simulate ALTER SYSTEM SET, or ALTER SYSTEM RESET if ``value`` is None."""
        if value is None:
            self.written.pop(name, None)
        else:
            self.written[name] = value
        return []

    def reload(self) -> Rows:
        """Apply the settings that ALTER SYSTEM wrote."""
        self.settings = dict(self.written)
        return [(True,)]

    def resume(self) -> Rows:
        """Resume WAL replay, unless a fault's session keeps it paused."""
        self.is_paused = any(name.startswith("fault:pause") for name in self.sessions)
        return [("",)]

    def promote(self) -> Rows:
        """Start a new timeline."""
        self.histories.append("00000003.history")
        return [(True,)]

    def delete_rows(self) -> Rows:
        self.rows = 0
        return []


Answer = Callable[[SimulatedServer, Sequence[Any]], Rows]

# The canned responses, as (text, handler) pairs. A statement uses the first entry whose text it contains.
ANSWERS: Final[tuple[tuple[str, Answer], ...]] = (
    ("RESET archive_command", lambda server, _: server.write_setting("archive_command", None)),
    ("SET archive_command", lambda server, _: server.write_setting("archive_command", "/bin/true")),
    ("pg_reload_conf", lambda server, _: server.reload()),
    ("pg_current_wal_insert_lsn", lambda _server, _: [("000000010000000000000002",)]),
    ("NOT r.rolsuper", lambda server, _: [(pid,) for pid in server.clients]),
    ("unnest(%s::int[])", lambda server, _: [(True,) for _ in server.clients]),
    ("max_connections", lambda _server, _: [(100,)]),
    ("'checkpointer'", lambda server, _: [(server.in_recovery, 9201)]),
    ("'archiver'", lambda server, _: [(pid,) for pid in server.host.pids_of("postgres")]),
    ("pg_control_checkpoint", lambda _server, _: [(2,)]),
    ("CHECKPOINT", lambda _server, _: []),
    ("LOCK TABLE", lambda _server, _: []),
    ("PgSleep", lambda server, values: [(9301,)] * (values[0] in server.sessions)),
    ("pg_switch_wal", lambda server, _: server.next_segment()),
    ("pg_terminate_backend(pid, 2000)", lambda server, values: server.end_sessions(str(values[0]))),
    (
        "pg_terminate_backend(pid) FROM pg_stat_activity",
        lambda server, values: server.end_sessions(str(values[0])),
    ),
    ("pg_terminate_backend(active_pid", lambda _server, _: []),
    ("pg_drop_replication_slot", lambda server, values: server.drop_slot(str(values[0]))),
    ("SELECT 1 FROM pg_replication_slots", lambda server, values: [(1,)] * (values[0] in server.slots)),
    (
        "pg_create_physical_replication_slot",
        lambda server, values: [(server.slots.setdefault(str(values[0]), 9102),)],
    ),
    ("FROM pg_replication_slots", lambda server, _: list(server.slots.items())),
    ("pg_relation_filepath", lambda _server, _: [("base/1/2608",)]),
    ("pg_snapshot_xmin", lambda _server, _: [(datetime.now(UTC), 700)]),
    ("to_regclass", lambda _server, _: [(True,)]),
    ("SELECT count(*) FROM", lambda server, _: [(server.rows,)]),
    ("DELETE FROM", lambda server, _: server.delete_rows()),
    ("pg_get_wal_replay_pause_state", lambda server, _: [("paused" if server.is_paused else "not paused",)]),
    ("pg_last_wal_replay_lsn", lambda server, _: [("0/3000060", server.host.pids_of("postgres")[0])]),
    ("pg_wal_replay_resume", lambda server, _: server.resume()),
    ("pg_is_in_recovery()", lambda server, _: [(server.in_recovery,)]),
    (".history", lambda server, _: [(name,) for name in server.histories]),
    ("pg_promote", lambda server, _: server.promote()),
    ("pg_stat_wal_receiver", lambda server, _: [(pid,) for pid in server.host.pids_of("walreceiver")]),
    ("pg_cancel_backend", lambda _server, _: [(True,)] * 5),
    ("wait_event = 'SyncRep'", lambda _server, _: [(1,)]),
    ("repeat('x'", lambda server, _: server.grow()),
)


@dataclass
class SimulatedCursor:
    """The result of a statement."""

    rows: Rows

    @property
    def description(self) -> bool:
        """Whether there is anything to fetch."""
        return bool(self.rows)

    async def fetchall(self) -> Rows:
        return self.rows

    async def fetchone(self) -> tuple[Any, ...] | None:
        return self.rows[0] if self.rows else None


@dataclass
class SimulatedConnection:
    """A connection to a simulated server. It also stands in for psycopg's low-level ``pgconn`` object."""

    server: SimulatedServer
    application: str = ""
    sent: list[bytes] = field(default_factory=list)

    @property
    def pgconn(self) -> SimulatedConnection:
        """The low-level connection, which can send a statement without waiting for the result."""
        return self

    async def execute(self, query: str | bytes, values: Sequence[Any] | None = None) -> SimulatedCursor:
        """Run a statement. Raises psycopg.Error as a server would, and AssertionError for an unsupported statement."""
        self.server.check()
        text = query.decode() if isinstance(query, bytes) else query
        if "set_config('application_name'" in text:
            self.application = str((values or [""])[0])
            return SimulatedCursor([])
        for part, answer in ANSWERS:
            if part in text:
                return SimulatedCursor(answer(self.server, values or ()))
        raise AssertionError(f"the simulated server does not support this statement: {text}")

    def send_query(self, query: bytes) -> None:
        """Simulate the statement that pauses WAL replay, which runs until its session is ended."""
        self.server.check()
        self.sent.append(query)
        self.server.sessions.append(self.application)
        self.server.is_paused = True

    def flush(self) -> int:
        """Return 0, which means that nothing is left to send."""
        return 0

    async def close(self) -> None:
        """Do nothing: a statement from ``send_query`` keeps running after the client disconnects."""

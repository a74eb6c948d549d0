"""The logic that the two change data capture (CDC) consumers of the ``cdc`` workload share.

A consumer connects to the current primary, finds or creates its logical replication slot, and records each
streaming session.

The consumers filter nothing, so the checker sees exactly what the servers sent. On SIGTERM, they catch up and
exit.
Source: PostgreSQL manual, "Streaming Replication Protocol" and "Logical Replication Failover".
"""

from __future__ import annotations

import contextlib
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import psycopg

from outlast._internal.base.units import parse_lsn
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.servers.seed import SUPERUSER
from outlast._internal.postgres.workloads.cdc.names import SLOT
from outlast._internal.results.history.changes import (
    CHANGES_FILE,
    StreamBroke,
    StreamEvent,
    StreamStarted,
    event_line,
)
from outlast._internal.results.history.heartbeat import Heartbeat, handle_signals

STATUS_EVERY_S: Final = 0.25
SILENCE_MAX_S: Final = 15.0
THE_SLOT: Final = f"FROM pg_replication_slots WHERE slot_name = '{SLOT}'"
_SLOT_LSN: Final = f"SELECT confirmed_flush_lsn {THE_SLOT}"
_MARK: Final = "SELECT pg_logical_emit_message(true, 'outlast', '')"
"""SQL that writes a marker to the WAL and returns the marker's LSN, which is higher than that of any earlier commit.

The statement's own commit flushes the WAL, so that logical decoding can reach that LSN.
"""

Session = psycopg.Connection[Any]


class CdcFollower(ABC):
    """Streams from whichever node is the primary, and passes every event to ``record``."""

    has_origin = False
    """Whether the consumer's offset is stored in a replication origin."""

    def __init__(self, config: WorkerConfig, record: Callable[[StreamEvent], object]) -> None:
        self._config = config
        self._record = record
        self._offset_lsn = self._confirmed_lsn = 0
        self._is_stopping = self._has_streamed = self._is_slot_new = False

    @abstractmethod
    def _begin(self, primary: Session) -> None:
        """Start streaming from a primary at the stored offset. Raises psycopg.Error."""

    @abstractmethod
    def _stream(self, primary: Session) -> None:
        """Record rows until stopped and caught up. Raises psycopg.Error when the stream breaks."""

    def stop(self) -> None:
        """Ask ``run`` to return once it has caught up with all writes so far."""
        self._is_stopping = True

    def run(self) -> None:
        """Stream until stopped and caught up, however often the stream breaks."""
        last = None
        while True:
            try:
                with contextlib.closing(self._connect(replication="database")) as primary:
                    resume_at = time.monotonic() + self._config.params["restart_s"]
                    while self._has_streamed and not self._is_stopping and time.monotonic() < resume_at:
                        time.sleep(STATUS_EVERY_S)
                    self._start(primary)
                    last = None
                    self._stream(primary)
                return
            except psycopg.Error as error:
                broke = StreamBroke(error.sqlstate or "", " ".join(str(error).split()))
                if broke != last:
                    self._record(last := broke)
                time.sleep(self._config.retry_max_s)

    def _connect(self, **more: Any) -> Session:
        return psycopg.connect(
            self._config.dsn,
            autocommit=True,
            prepare_threshold=None,
            user=SUPERUSER,
            passfile=self._config.passfile,
            application_name="outlast-cdc",
            options="-c synchronous_commit=local",
            keepalives_idle=1,
            keepalives_interval=1,
            **more,
        )

    def _end_lsn(self, primary: Session) -> int:
        """Return an LSN that is after every commit that the primary has made so far."""
        with self._connect(host=primary.info.host, port=primary.info.port) as connection:
            return _lsn(connection, _MARK)

    def _start(self, primary: Session) -> None:
        # On the first connection, start at the current WAL position instead of the slot's. The slot may be older
        # than the publication, and decoding fails at positions where the publication does not exist yet.
        if not self._offset_lsn:
            self._offset_lsn = self._confirmed_lsn = _lsn(primary, _MARK)
        if not primary.execute(_SLOT_LSN).fetchall():
            options = (
                "(SNAPSHOT 'nothing', FAILOVER)" if self._config.params["failover"] else "NOEXPORT_SNAPSHOT"
            )
            primary.execute(f"CREATE_REPLICATION_SLOT {SLOT} LOGICAL pgoutput {options}")
            self._is_slot_new = True
        ((_system, timeline, *_rest),) = primary.execute("IDENTIFY_SYSTEM").fetchall()
        slot_lsn = _lsn(primary, _SLOT_LSN)
        self._begin(primary)
        node = self._config.nodes.get(primary.info.host, primary.info.host)
        positions = (self._offset_lsn, self._confirmed_lsn, slot_lsn)
        self._record(StreamStarted(node, int(timeline), *positions, self._is_slot_new, self.has_origin))
        self._has_streamed, self._is_slot_new = True, False


def _lsn(connection: Session, query: str) -> int:
    row = connection.execute(query.encode()).fetchone()
    if row is None or row[0] is None:
        raise psycopg.OperationalError(f"the slot {SLOT} is being created or dropped by another session")
    return parse_lsn(row[0])


def follow(kind: type[CdcFollower], path: Path) -> None:
    """Run a consumer with the configuration file ``path``, and write its events to the configured directory."""
    config = WorkerConfig.read(path)
    with (Path(config.folder) / CHANGES_FILE).open("a", buffering=1, encoding="utf-8") as file:
        consumer = kind(config, lambda event: file.write(event_line(event)))
        handle_signals(config.ops_folder, "CDC consumer", consumer.stop)
        with Heartbeat(config.ops_folder, "CDC consumer").from_thread():
            consumer.run()

"""The ``cdc`` workload's default consumer, which behaves like a CDC connector.

It decodes pgoutput itself, and by default remembers the position of the last commit that it received. It runs as:

    python -m outlast._internal.postgres.workloads.cdc.consumer CONFIG.json

Source: PostgreSQL manual, "Logical Replication Message Formats".
"""

from __future__ import annotations

import select
import struct
import sys
import time
from pathlib import Path
from typing import Final

import psycopg
from psycopg import pq

from outlast._internal.base.units import format_lsn
from outlast._internal.postgres.workloads.cdc.follower import (
    SILENCE_MAX_S,
    STATUS_EVERY_S,
    CdcFollower,
    Session,
    follow,
)
from outlast._internal.postgres.workloads.cdc.names import PUBLICATION, SLOT
from outlast._internal.results.history.changes import RowDelivered, StreamDrained

_POSTGRES_EPOCH_S: Final = 946_684_800
_XLOG_HEADER_BYTES: Final = 25


class PgoutputDecoder:
    """Decodes the pgoutput messages of one replication stream into rows.

    ``safe_lsn`` is the position up to which all rows have been returned, and which is therefore safe to confirm.
    """

    def __init__(self) -> None:
        self.safe_lsn = 0
        self._open: list[int] | None = None

    def feed(self, message: bytes) -> list[RowDelivered]:
        """Decode one CopyData message. If it is a commit, return the transaction's rows."""
        if message[:1] == b"k":
            if self._open is None:
                self.safe_lsn = max(self.safe_lsn, *struct.unpack_from(">Q", message, 1))
            return []
        body = message[_XLOG_HEADER_BYTES:]
        if body[:1] == b"B":
            self._open = []
        elif body[:1] == b"I" and self._open is not None:
            (length,) = struct.unpack_from(">I", body, 9)  # Skip the header, up to the first value's length.
            self._open.append(int(body[13 : 13 + length]))
        elif body[:1] == b"C":
            (end_lsn,) = struct.unpack_from(">Q", body, 10)  # Skip the flags and the commit LSN.
            values, self._open = self._open or [], None
            self.safe_lsn = max(self.safe_lsn, end_lsn)
            return [RowDelivered(value, end_lsn) for value in values]
        return []


class CdcConsumer(CdcFollower):
    """A consumer that records each row before it confirms the row's position to the server."""

    def _begin(self, primary: Session) -> None:
        options = f"proto_version '1', publication_names '{PUBLICATION}'"
        command = f"START_REPLICATION SLOT {SLOT} LOGICAL {format_lsn(self._offset_lsn)} ({options})"
        result = primary.pgconn.exec_(command.encode())
        if result.status != pq.ExecStatus.COPY_BOTH:
            raise psycopg.errors.error_from_result(result)

    def _stream(self, primary: Session) -> None:
        stream, decoder, end_lsn = primary.pgconn, PgoutputDecoder(), None
        heard_at = status_at = time.monotonic()
        while end_lsn is None or decoder.safe_lsn < end_lsn:
            if self._is_stopping and end_lsn is None:
                end_lsn = self._end_lsn(primary)
            if message := _receive(stream):
                heard_at = time.monotonic()
                for row in decoder.feed(message):
                    self._record(row)
                    if self._config.params["offsets"]:
                        self._offset_lsn = row.lsn
            elif time.monotonic() - heard_at > SILENCE_MAX_S:
                raise psycopg.OperationalError(f"no data from the server for {SILENCE_MAX_S:g} s")
            if time.monotonic() >= status_at:
                status_at = time.monotonic() + STATUS_EVERY_S
                self._confirm(stream, decoder.safe_lsn)
        self._record(StreamDrained(end_lsn))

    def _confirm(self, stream: pq.abc.PGconn, lsn: int) -> None:
        """Confirm ``lsn``, and request a keepalive.

        WAL that contains no rows must be confirmed too, because a clean shutdown of the server waits until the
        consumer has confirmed all WAL that was sent.
        """
        self._confirmed_lsn = max(self._confirmed_lsn, lsn)
        now_us = int((time.time() - _POSTGRES_EPOCH_S) * 1e6)
        stream.put_copy_data(struct.pack(">cQQQq?", b"r", lsn, lsn, lsn, now_us, True))
        stream.flush()


def _receive(stream: pq.abc.PGconn) -> bytes:
    """Return the next message, or b"" if none arrives soon. Raises psycopg.Error when the stream ends."""
    size, data = stream.get_copy_data(1)
    if size == 0:
        select.select([stream.socket], [], [], STATUS_EVERY_S)
        stream.consume_input()
        size, data = stream.get_copy_data(1)
    if size >= 0:
        return bytes(data)
    result = stream.get_result()
    if result is not None and result.status == pq.ExecStatus.FATAL_ERROR:
        raise psycopg.errors.error_from_result(result)
    raise psycopg.OperationalError("the server closed the replication stream")


if __name__ == "__main__":
    follow(CdcConsumer, Path(sys.argv[1]))

"""The log of what a logical replication consumer received.

The consumer appends one JSON object per line, so killing the consumer loses no complete line.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HistoryError

CHANGES_FILE: Final = "changes.jsonl"


@dataclass(frozen=True, slots=True)
class StreamStarted:
    """The event that the consumer began to stream from a node.

    The server starts at the later of ``offset_lsn`` and ``slot_lsn``.

    Attributes:
        offset_lsn: The position at which the consumer asked to start.
        confirmed_lsn: The highest position that the consumer had confirmed to any server.
        slot_lsn: The slot's ``confirmed_flush_lsn``.
        created: Whether the slot was missing, so that the consumer created it.
        origin: Whether the consumer is a PostgreSQL server with a subscription. If so, ``offset_lsn`` comes from
            that server's replication origin.
    """

    node: str
    timeline: int
    offset_lsn: int
    confirmed_lsn: int
    slot_lsn: int
    created: bool
    origin: bool = False


@dataclass(frozen=True, slots=True)
class RowDelivered:
    """The event that the consumer received a committed insert. ``lsn`` is the end of the commit record."""

    value: int
    lsn: int


@dataclass(frozen=True, slots=True)
class StreamBroke:
    """The event that the stream ended or could not start. ``sqlstate`` is "" unless the server sent one."""

    sqlstate: str
    message: str


@dataclass(frozen=True, slots=True)
class StreamDrained:
    """The event that the consumer caught up with the primary's WAL at ``lsn``, after the writers had stopped."""

    lsn: int


StreamEvent = StreamStarted | RowDelivered | StreamBroke | StreamDrained

_KINDS: Final[dict[str, type[StreamEvent]]] = {
    "started": StreamStarted,
    "row": RowDelivered,
    "broke": StreamBroke,
    "drained": StreamDrained,
}
_NAMES: Final = {kind: name for name, kind in _KINDS.items()}


def event_line(event: StreamEvent) -> str:
    """Return an event as a line of the file."""
    return json.dumps({"event": _NAMES[type(event)], **asdict(event)}) + "\n"


def read_changes(folder: Path) -> tuple[StreamEvent, ...]:
    """Return the events in a run's directory, or () if the run had no consumer. Raises HistoryError."""
    path = folder / CHANGES_FILE
    try:
        *lines, _unfinished = path.read_bytes().split(b"\n")
        return tuple(_KINDS[fields.pop("event")](**fields) for fields in map(json.loads, lines))
    except FileNotFoundError:
        return ()
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise HistoryError(f"cannot read the change stream: {error}", file=str(path)) from error

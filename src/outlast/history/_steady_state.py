"""What a user's program was seen to do besides its commits, so that before and after a fault can be compared."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import ClassVar


class PartKind(StrEnum):
    """The kinds of thing that a program keeps doing, from the most specific to the least."""

    PROCESSES = "processes"
    LISTEN = "listen"
    LOCK = "lock"
    QUERIES = "queries"
    WORKERS = "workers"
    CONNECTIONS = "connections"
    WRITES = "writes"
    READS = "reads"
    NOTIFICATIONS = "notifications"


@dataclass(frozen=True, slots=True)
class ProgramPart:
    """One thing that a program does, with the times at which it was seen to do that.

    Attributes:
        name: A process, a table with or without the kind of its change, some channels, or the keys of some locks.
        times_ns: For the kinds that are counted, the samples that had as many as there were before the fault.
        count: That number.
    """

    kind: PartKind
    name: str
    times_ns: tuple[int, ...]
    count: int = 0


@dataclass(frozen=True, slots=True)
class SocketWait:
    """A period in which one of the program's connections waited for a reply.

    Attributes:
        host: The lab host at the other end.
        opened_ns: When the connection was first seen.
        until_ns: When it was last seen waiting.
        is_unanswered: Whether the host's kernel did not acknowledge the request either.
    """

    process: str
    host: str
    opened_ns: int
    since_ns: int
    until_ns: int
    is_unanswered: bool


@dataclass(frozen=True, slots=True)
class ErrorSeries:
    """A period in which a server kept logging an error that the program did not get before the fault.

    Attributes:
        samples: How many readings of the logs, a second apart, had the error.
        over_ns: When it could be taken to have stopped.
    """

    REPEATED: ClassVar[int] = 3
    """With fewer samples, the error may just be how the program noticed the fault."""

    node: str
    message: str
    since_ns: int
    until_ns: int
    samples: int
    over_ns: int


@dataclass(frozen=True, slots=True)
class SteadyState:
    """The observations of one program.

    Attributes:
        since_ns: When it had started to work. What it did before that was start-up.
        connections: How many lasting connections it had before the first fault.
        drivers: The drivers and pools that its processes were seen to use.
    """

    since_ns: int
    parts: tuple[ProgramPart, ...] = ()
    waits: tuple[SocketWait, ...] = ()
    connections: int = 0
    drivers: tuple[str, ...] = ()
    errors: tuple[ErrorSeries, ...] = ()

"""Records what a user's program does besides committing. Checks compare this activity before and after a fault."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import ClassVar

from outlast._internal.base.units import NS_PER_S


class PartKind(StrEnum):
    """The kinds of regular activity that are observed in a user's program, from the most specific to the least."""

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
    """One regular activity of a user's program, such as a LISTEN or writes to a table, with the times it was seen.

    Attributes:
        name: What the activity concerns, such as a process, a table, LISTEN channels or advisory lock keys, or "".
        times_ns: When the activity was seen. Some kinds of activity, such as processes, are observed by counting
            them. For those, only the samples in which the activity counts as undiminished are included.
        count: For an activity that is observed by counting, the count before the fault. Otherwise 0.
        slack_ns: How long the run allowed it to pause, which a control run can have lengthened.
    """

    kind: PartKind
    name: str
    times_ns: tuple[int, ...]
    count: int = 0
    slack_ns: int = 0


@dataclass(frozen=True, slots=True)
class SocketWait:
    """A period in which one of the program's connections waited for a reply.

    Attributes:
        host: The lab host at the other end.
        opened_ns: When the connection was first seen.
        until_ns: When the connection was last seen waiting.
        is_unanswered: Whether the request did not even get a TCP acknowledgement from the host.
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
        samples: The number of log polls, taken a second apart, that contained the error.
        over_ns: When the series counts as ended. This is ``until_ns`` plus the longest gap that the series allows.
    """

    REPEATED: ClassVar[int] = 3
    """An error counts as repeated if at least this many log polls contained it.

    With fewer samples, the error may just be how the program noticed the fault.
    """

    node: str
    message: str
    since_ns: int
    until_ns: int
    samples: int
    over_ns: int


@dataclass(frozen=True, slots=True)
class SteadyState:
    """The regular activity of a single user program, as observed before and after the faults.

    Attributes:
        since_ns: When the program had finished its start-up and begun its regular work.
        connections: How many long-lived connections the program had before the first fault.
        drivers: The drivers and pools that the program's processes were seen to use.
        proxy_hosts: The hosts that run a proxy or a pooler.
        cpu_waits: The share of each second from ``since_ns`` on that the program lost by waiting for a CPU.
        conflicts_ns: When each deadlock, duplicate key or similar conflict was read from a server's log.
    """

    since_ns: int
    parts: tuple[ProgramPart, ...] = ()
    waits: tuple[SocketWait, ...] = ()
    connections: int = 0
    drivers: tuple[str, ...] = ()
    errors: tuple[ErrorSeries, ...] = ()
    proxy_hosts: tuple[str, ...] = ()
    cpu_waits: tuple[float, ...] = ()
    conflicts_ns: tuple[int, ...] = ()

    def cpu_wait_share(self, start_ns: int, end_ns: int) -> float:
        """Return the share of a period that the program lost by waiting for a CPU, or 0 if that is unknown."""
        first = start_ns // NS_PER_S - self.since_ns // NS_PER_S
        last = end_ns // NS_PER_S - self.since_ns // NS_PER_S
        shares = self.cpu_waits[max(0, first) : max(0, last + 1)]
        return sum(shares) / len(shares) if shares else 0.0

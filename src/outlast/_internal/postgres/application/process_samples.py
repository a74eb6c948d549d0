"""Samples the processes and connections of the user's program. Runs in the worker process on the clients' host.

Only connections that last from one sample to the next are seen. The work of shorter connections shows in the servers'
table statistics instead.
"""

from __future__ import annotations

import contextlib
import json
import threading
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple, TypedDict

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.postgres.application.cpu_waits import ThreadWaits, read_schedstats
from outlast._internal.postgres.application.drivers import drivers_of
from outlast._internal.postgres.application.process_names import ProcessNames
from outlast._internal.postgres.application.sockets import ClientSocket, tcp_connections
from outlast._internal.postgres.clients.process_marks import marked_processes
from outlast._internal.results.history.heartbeat import Heartbeat

INTERVAL_S: Final = 0.5
_SMALL_SEGMENT_BYTES: Final = 1000
"""The average TCP segment size below which incoming data may be a PostgreSQL NOTIFY message.

A large query result fills its segments, whereas a notification seldom does.
"""


class SampledConnection(TypedDict):
    """One of the program's connections that was also open in the previous sample.

    Attributes:
        replies: The number of data segments received since the previous sample.
        waits_since_ns: When the connection began to wait for a reply. It is 0 unless the connection has been
            waiting, without receiving anything, at least since the previous sample.
        is_notified: Whether the connection has repeatedly received small messages without sending anything, as a
            session that uses LISTEN does.
    """

    inode: int
    pid: int
    process: str
    executable: str
    peer: str
    opened_ns: int
    replies: int
    waits_since_ns: int
    is_unanswered: bool
    is_notified: bool


class ProcessSample(TypedDict):
    """One sample of the program's processes, stored as one line of the sample file.

    Attributes:
        executables: The number of running processes for each executable.
        drivers: The database drivers that this sample detected. Each process is checked once, when it is first
            seen with a connection.
        error: Why the connections could not be listed, or "".
        cpu_wait_ns: The most that one thread has waited for a CPU since the previous sample.
    """

    at_ns: int
    executables: dict[str, int]
    connections: list[SampledConnection]
    drivers: list[str]
    error: str
    cpu_wait_ns: int


class _ProgramProcess(NamedTuple):
    """One running process of the user's program.

    Attributes:
        label: The name of its command under ``processes`` in the drill, or "" for the main command.
        executable: The name of its executable, preceded by the label if there is one.
    """

    label: str
    executable: str


@dataclass
class _Tracked:
    last: ClientSocket
    opened_ns: int
    waits_since_ns: int = 0
    deliveries: int = 0
    """The number of samples in which the connection received small messages since it last sent anything.

    One such sample may be just a slow reply to a query, so ``is_notified`` requires at least two.
    """
    pid: int = 0
    owner: tuple[str, str] | None = None
    """The name and executable of the process that owns the connection, or None until it has been looked up.

    Both are "" if the connection does not belong to the user's program.
    """


@contextlib.contextmanager
def sampling_processes(path: Path, labels: Mapping[int, str], heartbeat: Heartbeat) -> Iterator[None]:
    """Write a sample of the program's processes to ``path`` every ``INTERVAL_S``, during a ``with`` block.

    Args:
        labels: The drill's name for each of the program's commands, by its mark.
    """
    stopped, sampler = threading.Event(), _ProcessSampler()

    def sample() -> None:
        with heartbeat.running(), path.open("w", buffering=1, encoding="utf-8") as file:
            heartbeat.beat(deadline_ns(INTERVAL_S))
            while not stopped.wait(INTERVAL_S):
                print(json.dumps(sampler.sample(labels)), file=file)
                heartbeat.beat(deadline_ns(INTERVAL_S))

    thread = threading.Thread(target=sample, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join(2 * INTERVAL_S)


class _ProcessSampler:
    def __init__(self) -> None:
        self._tracked: dict[int, _Tracked] = {}
        self._examined: set[int] = set()
        self._drivers: set[str] = set()
        self._names = ProcessNames()
        self._threads = ThreadWaits()

    def sample(self, labels: Mapping[int, str]) -> ProcessSample:
        at_ns, processes, error = now_ns(), dict(_processes(labels)), ""
        try:
            current = [found for found in tcp_connections() if not found.peer.startswith(("127.", "::1"))]
        except OSError as trouble:
            current, error = [], str(trouble)
        earlier, self._drivers = self._tracked, set()
        self._tracked = {found.inode: earlier.get(found.inode) or _Tracked(found, at_ns) for found in current}
        lasting = [found for found in current if found.inode in earlier]
        # Normally, owners are looked up only when a connection has lasted for two samples. A program with only short
        # connections would then never have its database driver detected. So look up the owners in every sample until
        # one process has been checked for drivers.
        if not self._examined or any(earlier[found.inode].owner is None for found in lasting):
            self._find_owners(processes)
        connections = [self._updated(found, at_ns) for found in lasting]
        return ProcessSample(
            at_ns=at_ns,
            executables=Counter(process.executable for process in processes.values()),
            connections=[connection for connection in connections if connection["process"]],
            drivers=sorted(self._drivers),
            error=error,
            cpu_wait_ns=self._threads.longest_wait_ns(read_schedstats(processes)),
        )

    def _find_owners(self, processes: Mapping[int, _ProgramProcess]) -> None:
        """Find the process that owns each new connection, and detect that process's drivers.

        A forked child inherits its parent's connections, so several processes may have the same socket. The process
        with the lowest PID is usually the parent, and counts as the owner.
        """
        unowned = {inode: tracked for inode, tracked in self._tracked.items() if tracked.owner is None}
        for pid, process in sorted(processes.items()) if unowned else ():
            for inode in unowned.keys() & socket_inodes(pid):
                unowned[inode].pid = pid
                unowned.pop(inode).owner = (process.label or self._names.of(pid), process.executable)
                if pid not in self._examined:
                    self._examined.add(pid)
                    self._drivers |= drivers_of(pid)
        for tracked in unowned.values():
            tracked.owner = ("", "")

    def _updated(self, found: ClientSocket, at_ns: int) -> SampledConnection:
        tracked = self._tracked[found.inode]
        replies = found.received - tracked.last.received
        still_waits = found.is_waiting and tracked.last.is_waiting and not replies
        began_ns = at_ns - int(INTERVAL_S * 1e9)
        tracked.waits_since_ns = (tracked.waits_since_ns or began_ns) if still_waits else 0
        is_delivery = 0 < found.received_bytes - tracked.last.received_bytes < replies * _SMALL_SEGMENT_BYTES
        tracked.deliveries = tracked.deliveries + is_delivery if found.sent == tracked.last.sent else 0
        tracked.last = found
        process, executable = tracked.owner or ("", "")
        return SampledConnection(
            inode=found.inode,
            pid=tracked.pid,
            process=process,
            executable=executable,
            peer=found.peer,
            opened_ns=tracked.opened_ns,
            replies=replies,
            waits_since_ns=tracked.waits_since_ns,
            is_unanswered=found.is_unanswered,
            is_notified=is_delivery and tracked.deliveries > 1,
        )


def _processes(labels: Mapping[int, str]) -> Iterator[tuple[int, _ProgramProcess]]:
    """Yield each of the program's processes with its PID."""
    for pid, (mark, program) in marked_processes(labels).items():
        label = labels[mark]
        yield pid, _ProgramProcess(label, f"{label} ({program})" if label else program)


def socket_inodes(pid: int) -> set[int]:
    inodes = set()
    with contextlib.suppress(OSError):
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                if (target := str(descriptor.readlink())).startswith("socket:["):
                    inodes.add(int(target.removeprefix("socket:[").removesuffix("]")))
    return inodes

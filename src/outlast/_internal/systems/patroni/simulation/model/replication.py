"""Streaming replication, and which standbys a commit waits for."""

from __future__ import annotations

import functools
from collections.abc import Mapping
from dataclasses import dataclass

from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.systems.patroni.simulation.model.environment import Surroundings
from outlast._internal.systems.patroni.simulation.model.network import retransmission_delay_s
from outlast._internal.systems.patroni.simulation.model.postgres import VirtualServer
from outlast._internal.systems.patroni.simulation.model.scheduler import VirtualProcess


@dataclass(slots=True, eq=False)
class Stream:
    """A replication connection. Each end stays open until it sees the other end close, or times out."""

    source: VirtualServer
    standby: VirtualServer
    sender: VirtualProcess
    receiver: VirtualProcess
    confirmed_lsn: int
    is_sending: bool = True
    is_receiving: bool = True
    is_flowing: bool = True
    stalled_at: float = 0.0
    was_cut: bool = False
    resumes_at: float = 0.0


@functools.lru_cache(maxsize=256)
def parse_standby_names(setting: str) -> tuple[bool, int, tuple[str, ...]]:
    """Parse ``synchronous_standby_names`` into (is quorum, number of standbys to wait for, names)."""
    parsed = standby_names(setting.lower())
    return parsed.quorum, parsed.count if parsed.names else 0, parsed.names


class Replication:
    """All replication connections of the cluster."""

    def __init__(self, world: Surroundings, servers: Mapping[str, VirtualServer]) -> None:
        self.servers = servers
        self._world = world
        self._clock = world.clock
        self.streams: list[Stream] = []
        self._connecting: set[str] = set()
        self._failing: dict[str, tuple[VirtualProcess, str | None]] = {}

    def senders(self, source: VirtualServer) -> list[Stream]:
        """Return the connections in a server's pg_stat_replication."""
        return [stream for stream in self.streams if stream.source is source and stream.is_sending]

    def receiver(self, standby: VirtualServer) -> Stream | None:
        """Return the connection of a server's WAL receiver."""
        for stream in self.streams:
            if stream.standby is standby and stream.is_receiving:
                return stream
        return None

    def sync_states(self, source: VirtualServer) -> dict[Stream, str]:
        """Return the ``sync_state`` of each of a server's standbys."""
        is_quorum, count, names = parse_standby_names(source.settings.synchronous_standby_names)
        states = dict.fromkeys(self.senders(source), "async")
        for name in names:
            for stream, state in states.items():
                if state == "async" and name in ("*", stream.standby.name.lower()):
                    states[stream] = "quorum" if is_quorum else "sync" if count > 0 else "potential"
                    count -= 1
        return states

    def confirms_commits(self, source: VirtualServer) -> bool:
        """Return whether enough synchronous standbys are streaming from ``source`` to confirm a commit."""
        _, count, _ = parse_standby_names(source.settings.synchronous_standby_names)
        states = self.sync_states(source).items() if count else ()
        return sum(stream.is_flowing and state in ("sync", "quorum") for stream, state in states) >= count

    def propagate(self) -> None:
        """Advance each streaming standby, including cascading standbys, to its source's WAL position."""
        is_moving = True
        while is_moving:
            is_moving = False
            for stream in self.streams:
                source, standby = stream.source, stream.standby
                if stream.is_flowing and standby.lsn < source.lsn:
                    standby.branch = source.branch
                    standby.lsn = standby.inserted = stream.confirmed_lsn = source.lsn
                    is_moving = True

    def connect(self, standby: VirtualServer) -> None:
        """Start streaming from the standby's upstream server, if the standby can reach and follow it."""
        if source := self._source(standby):
            # Remove the standby's earlier stream, because a replication slot allows only one connection.
            self.streams = [stream for stream in self.streams if stream.standby is not standby]
            self.streams.append(Stream(source, standby, source.process, standby.process, standby.lsn))
            self._failing.pop(standby.name, None)

    def refresh(self) -> None:
        """Stall, resume, close or open replication connections to match the current state of servers and network."""
        for stream in self.streams:
            self._refresh_stream(stream)
        self.streams = [stream for stream in self.streams if stream.is_sending or stream.is_receiving]
        stalled = [stream.source for stream in self.streams if stream.is_sending and not stream.is_flowing]
        for server in self.servers.values():
            server.has_stalled_sender = server in stalled
            if server.in_recovery and server.name not in self._connecting and not self.receiver(server):
                self._plan_connection(server)
        self.propagate()

    def _plan_connection(self, standby: VirtualServer) -> None:
        attempt = (standby.process, standby.settings.upstream)
        if self._source(standby) is None:
            if standby.phase == "up":
                self._failing[standby.name] = attempt
            return
        delay_s = self._clock.jitter(0.04)
        if self._failing.get(standby.name) == attempt:
            delay_s += self._clock.rng.random() * self._world.cluster.wal_retry_s

        def connect() -> None:
            self._world.advance()
            self._connecting.remove(standby.name)
            self.connect(standby)
            self._world.refresh()

        self._connecting.add(standby.name)
        self._clock.after(delay_s, connect)

    def _source(self, standby: VirtualServer) -> VirtualServer | None:
        source = self.servers.get(standby.settings.upstream or "")
        if source is None or not (
            standby.in_recovery and standby.phase == "up" and standby.process.is_running
        ):
            return None
        if not (source.accepts and self._world.network.connects(standby.name, source.name, POSTGRES_PORT)):
            return None
        # The standby fetches the source's history file, and so learns its timeline, even if it cannot follow.
        standby.newest_timeline = max(standby.newest_timeline, source.branch.timeline)
        return source if _can_follow(standby, source) else None

    def _refresh_stream(self, stream: Stream) -> None:
        source, standby, now = stream.source, stream.standby, self._clock.now
        is_connected = self._world.network.connects(source.name, standby.name, POSTGRES_PORT)
        is_wanted = standby.in_recovery and standby.settings.upstream == source.name
        stream.is_sending &= stream.sender.is_alive
        stream.is_receiving &= stream.receiver.is_alive and is_wanted and standby.phase == "up"
        if stream.stalled_at:
            timeouts, silent_s = self._world.cluster, now - stream.stalled_at
            stream.is_sending &= silent_s < timeouts.wal_sender_timeout_s or not stream.sender.is_running
            stream.is_receiving &= (
                silent_s < timeouts.wal_receiver_timeout_s or not stream.receiver.is_running
            )
        if not is_connected:
            stream.was_cut = True
        elif not (stream.is_sending and stream.is_receiving and _can_follow(standby, source)):
            stream.is_sending = stream.is_receiving = False
        elif stream.was_cut:
            delay_s = retransmission_delay_s(now - stream.stalled_at)
            stream.was_cut, stream.resumes_at = False, now + delay_s
            self._clock.after(delay_s + 1e-6, self._world.refresh)
        is_open = is_connected and stream.is_sending and now >= stream.resumes_at
        stream.is_flowing = is_open and stream.sender.is_running and stream.receiver.is_running
        if stream.is_flowing:
            stream.stalled_at = 0.0
            standby.newest_timeline = max(standby.newest_timeline, source.branch.timeline)
        elif not stream.stalled_at and (stream.is_sending or stream.is_receiving):
            stream.stalled_at = now
            self._clock.after(self._world.cluster.wal_sender_timeout_s + 1e-6, self._world.refresh)
            self._clock.after(self._world.cluster.wal_receiver_timeout_s + 1e-6, self._world.refresh)


def _can_follow(standby: VirtualServer, source: VirtualServer) -> bool:
    """Return whether the standby can stream from the source.

    The standby's WAL must be a prefix of the source's WAL, and its timeline must not be newer than the source's.
    """
    is_ancestor = standby.lsn <= min(source.lsn, standby.branch.shared_with(source.branch))
    return is_ancestor and standby.branch.timeline <= source.branch.timeline

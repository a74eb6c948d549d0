"""The state of one simulated run: the hosts, etcd, the servers and the clients."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.systems.patroni.simulation.model.clients import VirtualWorker, Writes
from outlast._internal.systems.patroni.simulation.model.environment import ClusterModel, Surroundings
from outlast._internal.systems.patroni.simulation.model.etcd import Etcd, Message
from outlast._internal.systems.patroni.simulation.model.postgres import Branch, VirtualServer
from outlast._internal.systems.patroni.simulation.model.replication import Replication
from outlast._internal.systems.patroni.simulation.model.scheduler import Scheduler

_POSITIONS: Final = re.compile(r'(?:_location|_lsn)":\d+')


class World(Surroundings):
    """Holds and connects all parts of the simulated cluster.

    Attributes:
        changed_at: The virtual time of the last ``refresh`` call or the last change to an etcd key. Changes to the
            /status key do not count. Neither do changes that only update a WAL position.
        membership_changed_at: The virtual time of the last change to an etcd key that standbys act on. Changes to
            the /sync key do not count. A change to a standby's member key counts only if its etcd lease changes too.
        faults: The number of active faults.
        leaders: The holders of the leader key, in order.
    """

    def __init__(self, clock: Scheduler, cluster: ClusterModel) -> None:
        super().__init__(clock, cluster)
        self.changed_at = self.membership_changed_at = clock.now
        self.etcd = Etcd(clock, self.network, cluster.dcs, cluster.election_s, self.refresh)
        for key, value in cluster.keys.items():
            self.etcd.put(key, value)
        self.etcd.on_event = self._key_changed
        first = Branch(1, cluster.primary)
        self.servers = {
            name: VirtualServer(self, name, first, files) for name, files in cluster.servers.items()
        }
        self.replication = Replication(self, self.servers)
        self.workers: list[VirtualWorker] = []
        self.acked: list[Writes] = []
        self.faults = 0
        self.leaders = [cluster.primary]
        self.leaderless_s = 0.0
        self._leader_key, self._sync_key = cluster.prefix + "leader", cluster.prefix + "sync"
        self._leader: str | None = cluster.primary
        self._leaderless_at: float | None = None
        self._states: dict[str, tuple[str | None, str]] = {}
        self._alive = dict.fromkeys(self.servers, True)
        for server in self.servers.values():
            self.replication.connect(server)

    def advance(self) -> None:
        """Execute the client writes that are due by the current virtual time, and replicate them."""
        has_written = False
        for worker in self.workers:
            if worker.is_sending and worker.advance():
                has_written = True
        if has_written:
            self.replication.propagate()

    def refresh(self) -> None:
        """Bring all parts of the simulated cluster up to date after one of them has changed."""
        self.advance()
        now = self.changed_at = self.clock.now
        self.etcd.refresh()
        self.replication.refresh()
        for worker in self.workers:
            worker.refresh()
        is_led = False
        for name, server in self.servers.items():
            is_led |= server.is_primary
            if self._alive[name] and not server.process.is_alive:
                self.note(name, "PostgreSQL stopped")
            self._alive[name] = server.process.is_alive
        if self._leaderless_at is not None:
            self.leaderless_s = max(self.leaderless_s, now - self._leaderless_at)
        self._leaderless_at = None if is_led or self.faults else self._leaderless_at or now
        self.changes.notify()

    def key(self, name: str) -> str | None:
        """Return the value of one of the cluster's keys."""
        stored = self.etcd.keys.get(self.cluster.prefix + name)
        return None if stored is None else str(stored["value"])

    def primary(self) -> VirtualServer | None:
        """Return the primary that a real drill would pick among the reachable primaries, or None if there is none.

        That is the holder of the leader key, or else the primary on the newest timeline.
        """
        primaries = [
            server
            for name, server in self.servers.items()
            if server.is_primary and server.accepts and name not in self.network.unplugged
        ]
        return max(
            primaries, key=lambda server: (server.name == self._leader, server.branch.timeline), default=None
        )

    def _key_changed(self, event: Message) -> None:
        key, value = event["kv"]["key"], event["kv"].get("value")
        if key == self._leader_key and value != self._leader:
            self.note(value or self.leaders[-1], "took the leader key" if value else "the leader key is gone")
            self._leader = value
            if value and value != self.leaders[-1]:
                self.leaders.append(value)
        elif key == self._sync_key:
            self.note(self.leaders[-1], f"synchronous state: {value}")
        elif key.endswith("/status"):
            return
        state = (event["kv"].get("lease"), _POSITIONS.sub("", value or ""))
        before, self._states[key] = self._states.get(key), state
        if state == before:
            return
        self.changed_at = self.clock.now
        member = key.partition("/members/")[2]
        is_detail_of_standby = member and member != self._leader and before and before[0] == state[0]
        if not (is_detail_of_standby or key == self._sync_key):
            self.membership_changed_at = self.clock.now

"""Models etcd's keys, revisions, transactions, leases and watches.

Requests and replies have the fields of etcd's JSON gateway, without base64.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.systems.etcd.member import CLIENT_PORT
from outlast._internal.systems.patroni.simulation.model.network import Network, retransmission_delay_s
from outlast._internal.systems.patroni.simulation.model.scheduler import Scheduler, VirtualProcess

Message = dict[str, Any]

PEER_PORT: Final = 2380
_LEASE_CHECK_S: Final = 0.5
"""The interval, in seconds, at which etcd looks for expired leases."""


class LeaseNotFoundError(Exception):
    """A request tried to attach a key to an expired or revoked lease."""


@dataclass(slots=True, eq=False)
class Watch:
    """An etcd watch: a stream of key changes from one member to one client.

    ``position`` is the index, in the store's list of events, of the next event to send.
    """

    client: VirtualProcess
    member: VirtualProcess
    position: int
    deliver: Callable[[Message], None]
    is_flowing: bool = True
    cut_at: float | None = None


class Etcd:
    """A simulated etcd cluster whose members share one store.

    Raft is reduced to which member is the leader, and which members can reach the leader.
    """

    def __init__(
        self,
        clock: Scheduler,
        network: Network,
        names: Sequence[str],
        election_s: float,
        changed: Callable[[], None],
    ) -> None:
        self._clock = clock
        self._network = network
        self._election_s = election_s
        self._changed = changed
        self.members = {name: VirtualProcess(clock, name) for name in names}
        self.leader: VirtualProcess | None = self.members[clock.rng.choice(names)]
        self.term = 2
        self.serving = set(names)
        self.revision = 1
        self.keys: dict[str, Message] = {}
        self.watches: list[Watch] = []
        self.on_event: Callable[[Message], None] = lambda _event: None
        self._events: list[Message] = []
        self._stale: dict[str, tuple[int, int, dict[str, Message]]] = {}
        self._leases: dict[str, tuple[int, float]] = {}
        self._granted = 0
        self._is_electing = False

    def refresh(self) -> None:
        """Recompute which members can serve requests, after a change in the network or in a process."""
        self.serving = set(self._majority_around(self.leader))
        for name in self.members:
            if name in self.serving:
                self._stale.pop(name, None)
            elif name not in self._stale:
                self._stale[name] = (self.term, self.revision, dict(self.keys))
        if not self.serving and not self._is_electing and (self._candidates() or self._leader_notices()):
            self._is_electing = True
            self._clock.after(self._election_s * (1 + self._clock.rng.random()), self._elect)
        self.watches = [watch for watch in self.watches if watch.client.is_alive and watch.member.is_alive]
        for watch in self.watches:
            self._refresh_watch(watch)

    def header(self, member: str) -> Message:
        """Return the header of a member's replies."""
        term, revision, _ = self._stale.get(member) or (self.term, self.revision, None)
        return {"cluster_id": "1", "raft_term": term, "revision": revision}

    def read(self, member: str) -> Message:
        """Return all keys as one member sees them, possibly stale. A serializable read needs no leader."""
        keys = self._stale[member][2] if member in self._stale else self.keys
        return {"header": self.header(member), "kvs": [keys[key] for key in sorted(keys)]}

    def execute(self, path: str, request: Message) -> Message:
        """Carry out a request that needs the leader. Raises LeaseNotFoundError."""
        reply: Message = {}
        if path == "/lease/keepalive":
            reply["result"] = {"TTL": self.renew(request["ID"])}
        elif path == "/kv/put":
            self.put(request["key"], request["value"], request.get("lease"))
        elif path == "/kv/txn":
            reply = self._transact(request)
        elif path == "/kv/deleterange" and "range_end" not in request:
            self._delete(request["key"])
        elif path == "/lease/grant":
            self._granted += 1
            lease = reply["ID"] = str(self._granted)
            self._leases[lease] = (request["TTL"], self._clock.now + request["TTL"])
            self._check_lease(lease)
        else:
            raise NotImplementedError(f"this etcd request is not simulated: {path} {request}")
        reply["header"] = {"cluster_id": "1", "raft_term": self.term, "revision": self.revision}
        return reply

    def renew(self, lease: str) -> int | None:
        """Renew a lease and return its TTL, or None if it has expired."""
        ttl_s, ends = self._leases.get(lease, (0, 0.0))
        if ends < self._clock.now:
            self._revoke(lease)
            return None
        self._leases[lease] = (ttl_s, self._clock.now + ttl_s)
        return ttl_s

    def put(self, key: str, value: str, lease: str | None = None) -> None:
        """Write a key. Raises LeaseNotFoundError."""
        if lease and lease not in self._leases:
            raise LeaseNotFoundError
        self.revision += 1
        self.keys[key] = {"key": key, "value": value, "lease": lease, "mod_revision": self.revision}
        self._publish({"kv": self.keys[key]})

    def watch(
        self, client: VirtualProcess, member: str, revision: int, deliver: Callable[[Message], None]
    ) -> Watch:
        """Start a watch that delivers the events from ``revision`` onwards."""
        position = len(self._events)
        while position and self._events[position - 1]["kv"]["mod_revision"] >= revision:
            position -= 1
        watch = Watch(client, self.members[member], position, deliver, is_flowing=False)
        self.watches.append(watch)
        self._refresh_watch(watch)
        return watch

    def _transact(self, request: Message) -> Message:
        (compare,) = request["compare"]
        stored = self.keys.get(compare["key"], {})
        if compare["target"] == "CREATE":
            holds = not stored
        elif compare["target"] == "MOD":
            holds = stored.get("mod_revision", 0) == int(compare["mod_revision"])
        else:
            holds = stored.get("value") == compare["value"]
        responses = []
        for step in request.get("success" if holds else "failure", ()):
            if "request_txn" in step:
                responses.append({"response_txn": self._transact(step["request_txn"])})
            elif "request_put" in step:
                responses.append({"response_put": self.execute("/kv/put", step["request_put"])})
            else:
                deleted = self.execute("/kv/deleterange", step["request_delete_range"])
                responses.append({"response_delete_range": deleted})
        return {"succeeded": holds, **({"responses": responses} if responses else {})}

    def _delete(self, *keys: str) -> None:
        self.revision += 1
        for key in keys:
            if self.keys.pop(key, None):
                self._publish({"type": "DELETE", "kv": {"key": key, "mod_revision": self.revision}})

    def _publish(self, event: Message) -> None:
        self._events.append(event)
        self.on_event(event)
        for watch in self.watches:
            if watch.is_flowing:
                watch.position += 1
                watch.deliver(event)

    def _check_lease(self, lease: str) -> None:
        if lease not in self._leases:
            return
        left_s = self._leases[lease][1] - self._clock.now
        if left_s < 0 and self.serving:
            self._revoke(lease)
        else:
            delay_s = max(left_s, _LEASE_CHECK_S / 2) + _LEASE_CHECK_S * self._clock.rng.random()
            self._clock.after(delay_s, lambda: self._check_lease(lease))

    def _revoke(self, lease: str) -> None:
        if self._leases.pop(lease, None):
            self._delete(*sorted(key for key, stored in self.keys.items() if stored["lease"] == lease))

    def _majority_around(self, member: VirtualProcess | None) -> list[str]:
        """Return the running members that ``member`` can reach, if they form a majority. Otherwise return []."""
        if member is None or not member.is_running:
            return []
        reached = [
            name
            for name, other in self.members.items()
            if other.is_running and self._network.connects(member.host, name, PEER_PORT)
        ]
        return reached if 2 * len(reached) > len(self.members) else []

    def _candidates(self) -> list[VirtualProcess]:
        return [member for member in self.members.values() if self._majority_around(member)]

    def _leader_notices(self) -> bool:
        """Return whether the leader is running, and so can notice a lost majority and step down."""
        return self.leader is not None and self.leader.is_running

    def _elect(self) -> None:
        self._is_electing = False
        if self.serving:
            return
        if candidates := self._candidates():
            self.leader = self._clock.rng.choice(candidates)
            self.term += 1
            # A new leader does not know how much time each lease has left, so it restarts them all.
            start = self._clock.now + self._election_s
            self._leases = {lease: (ttl_s, start + ttl_s) for lease, (ttl_s, _) in self._leases.items()}
        elif self._leader_notices():
            self.leader = None
        self._changed()

    def _is_open(self, watch: Watch) -> bool:
        return watch.cut_at is None and watch.client.is_running and watch.member.host in self.serving

    def _refresh_watch(self, watch: Watch) -> None:
        delay_s = 0.001
        if not self._network.connects(watch.client.host, watch.member.host, CLIENT_PORT):
            watch.cut_at = watch.cut_at or self._clock.now
        elif watch.cut_at is not None:
            delay_s, watch.cut_at = retransmission_delay_s(self._clock.now - watch.cut_at), None
        if not self._is_open(watch):
            watch.is_flowing = False
        elif not watch.is_flowing:
            self._clock.after(delay_s, lambda: self._catch_up(watch))

    def _catch_up(self, watch: Watch) -> None:
        if watch in self.watches and self._is_open(watch):
            for event in self._events[watch.position :]:
                watch.deliver(event)
            watch.position, watch.is_flowing = len(self._events), True

"""A member of a Kafka consumer group. It sends one request at a time, so that each outcome can be recorded.

Like other Kafka clients, it keeps its member id across reconnections, and rejoins the group whenever the
coordinator requires it.
"""

from __future__ import annotations

import asyncio
import json
from typing import Final

from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import ProtocolClient, Reply, addresses_of
from outlast._internal.results.history.op import Outcome
from outlast._internal.systems.kafka import group_wire, wire
from outlast._internal.systems.kafka.client import Broker, KafkaLog, find_leader
from outlast._internal.systems.kafka.group_wire import Membership
from outlast._internal.systems.kafka.log_group import members_of

SESSION_MS: Final = 10_000
_BYTES: Final = 32 << 10
_WAIT_MS: Final = 10
_DENIED: Final = frozenset({30, 53})
_NOTHING_KEPT: Final = frozenset({22, 25, 27, 82})
"""Errors that prove that an offset commit has failed: a rebalance, or a stale generation or member.

NOT_COORDINATOR is not one of them. Kafka also returns it for a commit that the coordinator appended before it lost
leadership (GroupMetadataManager.storeOffsets).
"""


def group_client(config: WorkerConfig, number: int) -> ProtocolClient:
    """Return the workload's client with index ``number``. The first clients are group members, the rest producers."""
    if number < members_of(config.params, config.clients):
        return KafkaMember(config)
    return KafkaLog(config, number)


async def find_coordinator(config: WorkerConfig, name: str, *, transactional: bool = False) -> Broker:
    """Connect to the coordinator of a group or a transactional id.

    Raises:
        PermissionError: The user is not authorized for the group or the id.
        ConnectionError: No broker reports a coordinator. The message includes each broker's error.
    """
    addresses, troubles = addresses_of(config.dsn), []
    for address in addresses:
        try:
            async with asyncio.timeout(config.connect_timeout_s / len(addresses)):
                broker = await Broker.open(config, address)
                try:
                    body = group_wire.coordinator_body(name, transactional=transactional)
                    answer = await broker.ask(group_wire.FIND_COORDINATOR, body)
                finally:
                    broker.close()
                error, place = group_wire.read_coordinator(answer)
                if not error:
                    return await Broker.open(config, place)
        except (OSError, TimeoutError, ValueError) as trouble:
            troubles.append(str(trouble) or "no response")
            continue
        troubles.append(f"{broker.name}: {wire.error_name(error)}")
        if error in _DENIED:
            raise PermissionError(f"{name}: {troubles[-1]}")
    raise ConnectionError(f"cannot find the coordinator for {name}: {'; '.join(dict.fromkeys(troubles))}")


class KafkaMember:
    """Consumes messages as one member of a group. By default, the group has the name of the workload's topic."""

    def __init__(self, config: WorkerConfig, group: str = "") -> None:
        self._config = config
        self._partitions = max(1, config.params.get("partitions", 1))
        self._own = Membership(group or config.target, -1, "")
        self._places: dict[int, int] = {}
        self._coordinator: Broker | None = None
        self._leaders: dict[int, Broker] = {}

    async def connect(self) -> None:
        """Find the coordinator, join the group, and fetch the committed offsets of the assigned partitions."""
        topic = self._config.target
        await find_leader(self._config, 0, self._partitions)  # creates the topic if necessary
        self._coordinator = await find_coordinator(self._config, self._own.group)
        members = await self._join()
        given = {member: range(place, self._partitions, len(members)) for place, member in enumerate(members)}
        error, mine = group_wire.read_synced(
            await self._ask(group_wire.SYNC_GROUP, group_wire.sync_body(self._own, topic, given))
        )
        self._heed(error)
        if mine:
            body = group_wire.offsets_body(self._own.group, topic, mine)
            error, offsets = group_wire.read_offsets(await self._ask(group_wire.OFFSET_FETCH, body))
            self._heed(error)
            self._places = {partition: max(0, offset) for partition, offset in offsets.items()}

    async def _join(self) -> tuple[str, ...]:
        """Join the group. Return all member ids if this member leads the group and must assign partitions."""
        for _ in range(2):
            body = group_wire.join_body(self._own.group, self._own.member, self._config.target, SESSION_MS)
            joined = group_wire.read_joined(await self._ask(group_wire.JOIN_GROUP, body))
            self._own = self._own._replace(generation=joined.generation, member=joined.member)
            if joined.error != group_wire.MEMBER_ID_REQUIRED:
                break
        self._heed(joined.error)
        return joined.members

    async def _ask(self, kind: tuple[int, int], body: bytes) -> bytes:
        if self._coordinator is None:
            raise ConnectionError("not connected")
        return await self._coordinator.ask(kind, body)

    def _heed(self, error: int) -> None:
        """Raise ConnectionError for any error code, which makes the client reconnect and rejoin.

        If the coordinator no longer accepts the member id, the client forgets the id and gets a new one on rejoining.
        """
        if error in (25, 82):
            self._own = self._own._replace(member="")
        if error:
            raise ConnectionError(f"the group coordinator returned {wire.error_name(error)}")

    def seek(self, partition: int, offset: int) -> None:
        """Set the offset from which a partition is read next."""
        self._places[partition] = offset

    async def leave(self) -> None:
        """Leave the group. Raises OSError or ValueError."""
        answer = await self._ask(group_wire.LEAVE_GROUP, group_wire.leave_body(self._own))
        self._heed(group_wire.read_alive(answer))

    async def call(self, call: Invocation) -> Reply:
        """Read the next messages of the least recently read partition, and commit the offset."""
        config = self._config
        try:
            async with asyncio.timeout(config.query_timeout_s / 2):
                self._heed(group_wire.read_alive(await self._ask(group_wire.HEARTBEAT, self._own.encoded())))
                if not self._places:
                    return Reply(Outcome.OK)
                partition = next(iter(self._places))
                start = self._places.pop(partition)
                self._places[partition] = start
                values, after = await self._read(partition, start)
        except (OSError, TimeoutError, ValueError) as trouble:
            # The operation definitely failed, because no offset commit was sent.
            return Reply(Outcome.FAIL, error=str(trouble) or "no response", keep=False)
        if after == start:
            return Reply(Outcome.OK)
        taken = json.dumps([partition, start, after, values, self._own.generation])
        try:
            async with asyncio.timeout(config.query_timeout_s / 2.5):
                body = group_wire.commit_body(self._own, config.target, partition, after)
                error = group_wire.read_committed(await self._ask(group_wire.OFFSET_COMMIT, body))
        except (OSError, TimeoutError, ValueError) as trouble:
            return Reply(
                Outcome.INFO, taken, error=str(trouble) or "no response to the offset commit", keep=False
            )
        if error:
            outcome = Outcome.FAIL if error in _NOTHING_KEPT else Outcome.INFO
            return Reply(outcome, taken, error=wire.error_name(error), keep=False)
        self._places[partition] = after
        return Reply(Outcome.OK, taken)

    async def _read(self, partition: int, start: int) -> tuple[list[int], int]:
        """Return the next messages' numbers and the offset that follows them. Raises OSError or ValueError."""
        topic = self._config.target
        broker = self._leaders.get(partition)
        if broker is None:
            broker = await Broker.open(self._config, await find_leader(self._config, partition))
            self._leaders[partition] = broker
        body = wire.fetch_body(topic, partition, start, _BYTES, _WAIT_MS)
        error, (batches, _) = wire.read_fetched(await broker.ask(wire.FETCH, body))
        if error:
            raise ConnectionError(f"{broker.name}: {wire.error_name(error)}")
        values = [int(value) for offset, value in wire.records(batches) if offset >= start]
        return values, max(start, wire.batches_end(batches, start))

    def close(self) -> None:
        """Close all connections. The group waits for this member until it rejoins or its session times out."""
        for broker in (self._coordinator, *self._leaders.values()):
            if broker is not None:
                broker.close()
        self._coordinator, self._leaders, self._places = None, {}, {}

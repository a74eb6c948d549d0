"""A Kafka producer that sends each message once with acks=all, and a consumer that reads an entire topic.

The client finds a partition's leader through the bootstrap addresses. It queries them concurrently, because
some may be behind a network partition that drops packets.
"""

from __future__ import annotations

import asyncio
import struct
import time
from typing import Final

import numpy as np

from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_client import Contents, Reply, addresses_of
from outlast._internal.results.history.op import I64, Outcome
from outlast._internal.systems.generic.workloads.log import contents_of
from outlast._internal.systems.kafka import wire
from outlast._internal.systems.kafka.security import kafka_security

ASK_TIMEOUT_S: Final = 1.0
FETCH_BYTES: Final = 4 << 20
RESPONSE_BYTES_MAX: Final = 256 << 20
READ_PATIENCE: Final = 40
REPLICAS_MAX: Final = 3

_NOT_DONE: Final = frozenset({3, 10, 17, 19, 29, 87, 89})
"""Errors that a broker returns before it appends, so the write has definitely failed.

NOT_LEADER_OR_FOLLOWER is not one of them. Kafka also returns it for a message that the broker appended before
it lost leadership (kafka.server.DelayedProduce).
"""

Address = tuple[str, int]


class Broker:
    """A connection to one broker. Its ``name`` is ``host:port``."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, address: Address) -> None:
        self._reader = reader
        self._writer = writer
        self._sent = 0
        self.address = address
        self.name = f"{address[0]}:{address[1]}"

    @classmethod
    async def open(cls, config: WorkerConfig, address: Address) -> Broker:
        """Connect with the TLS and SASL settings in ``config.client_config``. Raises OSError on failure."""
        security = kafka_security(config.client_config)
        broker = cls(*await asyncio.open_connection(*address, ssl=security.tls), address)
        try:
            await security.log_in(broker.ask)
        except BaseException:
            broker.close()
            raise
        return broker

    async def ask(self, kind: tuple[int, int], body: bytes) -> bytes:
        """Send a request and return the body of the response. Raises OSError on failure."""
        self._sent += 1
        self._writer.write(wire.request(kind, self._sent, body))
        await self._writer.drain()
        try:
            (length,) = struct.unpack(">i", await self._reader.readexactly(4))
            if not 4 <= length <= RESPONSE_BYTES_MAX:
                raise ConnectionError(f"{self.name} does not speak the Kafka protocol")
            data = await self._reader.readexactly(length)
        except asyncio.IncompleteReadError as error:
            raise ConnectionError(f"{self.name} closed the connection") from error
        if int.from_bytes(data[:4], "big") != self._sent:
            raise ConnectionError(f"{self.name} sent a response with an unexpected correlation ID")
        return data[4:]

    def close(self) -> None:
        """Close the connection."""
        self._writer.close()


class KafkaLog:
    """Appends messages to a topic, through the leader of each partition."""

    def __init__(self, config: WorkerConfig, number: int) -> None:
        self._config = config
        self._addresses = addresses_of(config.dsn)
        self._partitions = max(1, config.params.get("partitions", 1))
        self._partition = (config.first_process + number) % self._partitions
        self._padding = config.params.get("bytes", 0)
        self._leaders: dict[int, Broker] = {}

    async def connect(self) -> None:
        """Connect to the leader of the most recently used partition.

        If ``config.pinned`` is set, connect to the DSN's only address instead, whichever broker is the leader.
        """
        await self._leader_of(self._partition)

    async def _leader_of(self, partition: int) -> Broker:
        if partition not in self._leaders:
            config = self._config
            address = (
                self._addresses[0]
                if config.pinned
                else await find_leader(config, partition, self._partitions)
            )
            known = {broker.address: broker for broker in self._leaders.values()}
            self._leaders[partition] = known.get(address) or await Broker.open(config, address)
        return self._leaders[partition]

    async def call(self, call: Invocation) -> Reply:
        """Produce one message, without retries."""
        partition = self._partition = self._partition if call.key is None else call.key
        try:
            broker = await self._leader_of(partition)
        except OSError as trouble:
            return Reply(Outcome.FAIL, error=f"not sent: {trouble}", keep=False)
        value = str(call.value).encode().ljust(self._padding)
        timeout_ms = int(self._config.query_timeout_s * 1000)
        batch = wire.record_batch(value, time.time_ns() // 1_000_000)
        body = wire.produce_body(self._config.target, partition, batch, timeout_ms)
        try:
            error, offset = wire.read_produced(await broker.ask(wire.PRODUCE, body))
        except ValueError as problem:
            raise ConnectionError(f"{broker.name}: {problem}") from problem
        node = self._config.nodes.get(broker.address[0], broker.name)
        if error == 0:
            return Reply(Outcome.OK, None, node, offset)
        outcome = Outcome.FAIL if error in _NOT_DONE else Outcome.INFO
        return Reply(outcome, None, node, 0, wire.error_name(error), keep=error == 89)

    def close(self) -> None:
        """Close all connections."""
        for broker in self._leaders.values():
            broker.close()
        self._leaders = {}


async def find_leader(config: WorkerConfig, partition: int, partitions: int = 1) -> Address:
    """Return the address of a partition's leader, from the first broker that reports one.

    If the topic does not exist, it is created with ``partitions`` partitions.

    Raises:
        ConnectionError: No broker reports a leader. The message includes each broker's error.
    """
    tasks = [
        asyncio.create_task(_ask_leader(config, address, partition, partitions))
        for address in addresses_of(config.dsn)
    ]
    troubles = []
    try:
        for next_one in asyncio.as_completed(tasks):
            try:
                return await next_one
            except (OSError, TimeoutError, ValueError) as error:
                troubles.append(str(error) or "no response")
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    raise ConnectionError(f"cannot find the partition leader: {'; '.join(dict.fromkeys(troubles))}")


async def _ask_leader(config: WorkerConfig, address: Address, partition: int, partitions: int) -> Address:
    topic = config.target
    async with asyncio.timeout(config.connect_timeout_s if config.client_config else ASK_TIMEOUT_S):
        broker = await Broker.open(config, address)
        try:
            metadata = wire.read_metadata(await broker.ask(wire.METADATA, wire.metadata_body(topic)))
            if metadata.error == wire.UNKNOWN_TOPIC or partition not in metadata.leaders:
                await _create(config, metadata, partitions)
                metadata = wire.read_metadata(await broker.ask(wire.METADATA, wire.metadata_body(topic)))
        finally:
            broker.close()
    leader = metadata.leaders.get(partition, -1)
    if metadata.error or leader not in metadata.brokers:
        reason = wire.error_name(metadata.error) if metadata.error else "no leader is available"
        raise ConnectionError(f"{broker.name}: {topic}/{partition}: {reason}")
    return metadata.brokers[leader]


async def _create(config: WorkerConfig, metadata: wire.Metadata, partitions: int) -> None:
    """Ask the controller to create the topic. Raises ConnectionError if it refuses."""
    if metadata.controller not in metadata.brokers:
        raise ConnectionError("no controller is available")
    topic = config.target
    broker = await Broker.open(config, metadata.brokers[metadata.controller])
    try:
        replicas = min(REPLICAS_MAX, len(metadata.brokers))
        retention_mib = config.params.get("retention_mib", 0)
        body = wire.create_topic_body(topic, partitions, replicas, int(ASK_TIMEOUT_S * 1000), retention_mib)
        error, message = wire.read_created(await broker.ask(wire.CREATE_TOPICS, body))
    finally:
        broker.close()
    if error not in (0, wire.TOPIC_EXISTS):
        raise ConnectionError(f"cannot create topic {topic}: {wire.error_name(error)} {message}".rstrip())


async def read_kafka_log(config: WorkerConfig) -> Contents:
    """Read the entire topic from the leader of each partition. Raises OSError on failure."""
    partitions = max(1, config.params.get("partitions", 1))
    by_partition = {number: await consume(config, number) for number in range(partitions)}
    return contents_of(by_partition, config.workload)


async def consume(config: WorkerConfig, partition: int, *, read_committed: bool = False) -> tuple[I64, I64]:
    """Return a partition's values and offsets, up to the end offset that its leader reports. Raises OSError."""
    topic = config.target
    broker = await Broker.open(config, await find_leader(config, partition))
    values: list[int] = []
    offsets: list[int] = []
    try:
        bounds = []
        for at in (wire.EARLIEST, wire.LATEST):
            body = wire.list_offsets_body(topic, partition, at)
            error, offset = wire.read_offset(await broker.ask(wire.LIST_OFFSETS, body))
            if error:
                raise ConnectionError(
                    f"{broker.name}: cannot get the end offset of {topic}: {wire.error_name(error)}"
                )
            bounds.append(offset)
        place, end = bounds
        idle = 0
        while place < end:
            body = wire.fetch_body(topic, partition, place, FETCH_BYTES, 250, read_committed=read_committed)
            error, (batches, aborted) = wire.read_fetched(await broker.ask(wire.FETCH, body))
            if error:
                raise ConnectionError(
                    f"{broker.name}: cannot fetch offset {place} of {topic}: {wire.error_name(error)}"
                )
            for offset, value in wire.records(batches, aborted):
                if offset >= place:
                    offsets.append(offset)
                    values.append(_number(value))
            after = max(place, wire.batches_end(batches, place))
            idle = idle + 1 if after == place else 0
            if idle > READ_PATIENCE:
                raise ConnectionError(
                    f"{broker.name}: no records at offset {place}, although the end offset of {topic} is {end}"
                )
            place = after
    except ValueError as error:
        raise ConnectionError(f"{broker.name}: {topic}/{partition}: {error}") from error
    finally:
        broker.close()
    return np.array(values, dtype=np.int64), np.array(offsets, dtype=np.int64)


def _number(value: bytes) -> int:
    """Return the integer in a message, or -1 for any other content. The workload writes only integers."""
    try:
        return int(value)
    except ValueError:
        return -1

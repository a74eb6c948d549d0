"""Requests about topics and their offsets, one function each."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from types import ModuleType
from typing import Any, Final

from raftlog.config import split_address
from raftlog.core.types import NOBODY
from raftlog.errors import ProtocolError
from raftlog.kafka import topic_settings
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.node.ready_loop import NOT_LEADER, ask
from raftlog.node.shard import Shard
from raftlog.store import commands
from raftlog.store.commands import Outcome
from raftlog.store.partition import Partition
from raftlog.store.state_machine import valid_topic
from raftlog.store.time_search import first_at
from raftlog.store.versions import Version

log = logging.getLogger("raftlog")

LATEST: Final = -1
EARLIEST: Final = -2


# --- metadata -----------------------------------------------------------------------------------------------


async def metadata(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Say which brokers are up, who leads, and which topics exist; make a topic that is asked for, where allowed.

    Raises ProtocolError, which closes the connection, if all topics are asked of a node that has not joined: that
    answer has no place for an error, and an empty list would take their topics from clients.
    """
    wanted = request.topics
    if wanted is None and not broker.has_joined:
        raise ProtocolError("cannot list all topics: this node has not joined its cluster yet")
    names = (
        [name for name in sorted(broker.machine.topics) if not topic_denied("describe", name.decode())]
        if wanted is None
        else dict.fromkeys(topic.name.encode() for topic in wanted if topic.name is not None)
    )
    auto_create = broker.auto_create_topics and getattr(request, "allow_auto_topic_creation", True)
    has_room = broker.machine.has_room_for(broker.default_partitions)
    racks, offline = broker.racks(), broker.offline()
    topics = []
    async for name in broker.node.turns.each(names):
        may_create = auto_create and not topic_denied("create", name.decode())
        if name not in broker.machine.topics and may_create and valid_topic(name) and has_room:
            broker.forward(broker.node.catalog.creation(name, broker.default_partitions, {}))
        topics.append(_describe_topic(broker, name, may_create, types))
    return make(
        types.MetadataResponse,
        throttle_time=NO_THROTTLE,
        brokers=tuple(
            make(types.MetadataResponseBroker, node_id=node, host=host, port=port, rack=racks.get(node))
            for node, (host, port) in (
                (node, split_address(address))
                for node, address in broker.brokers().items()
                if node not in offline
            )
        ),
        cluster_id=broker.cluster,
        controller_id=broker.leader or -1,
        topics=tuple(topics),
    )


def _describe_topic(broker: KafkaBroker, name: bytes, may_create: bool, types: ModuleType) -> Any:
    topic = broker.machine.topics.get(name)
    denied = topic_denied("describe", name.decode())
    if denied or topic is None:
        reason = "UNKNOWN_TOPIC_OR_PARTITION"
        if not valid_topic(name):
            reason = "INVALID_TOPIC_EXCEPTION"
        elif may_create or not (broker.has_joined and broker.leader):
            reason = "LEADER_NOT_AVAILABLE"  # it is being made, or this node cannot know; clients ask again
        return make(
            types.MetadataResponseTopic,
            error_code=code(denied or reason),
            name=name.decode(errors="replace"),
            is_internal=False,
            partitions=(),
        )
    replicas, offline = tuple(broker.brokers()), broker.offline()

    def describe(number: int) -> Any:
        shard = broker.node.shard_of(name, number)
        leader = shard.core.leader if shard.machine.lists(name, number) else NOBODY
        return make(
            types.MetadataResponsePartition,
            error_code=code("" if leader else "LEADER_NOT_AVAILABLE"),
            partition_index=number,
            leader_id=leader or -1,
            leader_epoch=shard.core.term if leader else -1,
            replica_nodes=replicas,
            isr_nodes=tuple(shard.in_sync()),
            offline_replicas=offline,
        )

    return make(
        types.MetadataResponseTopic,
        error_code=code(""),
        name=name.decode(),
        is_internal=False,
        partitions=map(describe, range(topic.count)),
    )


# --- offsets ------------------------------------------------------------------------------------------------


async def _confirm(broker: KafkaBroker, partitions: Iterable[tuple[str, int]]) -> dict[Shard, str]:
    """Wait until the partitions' shards are up to date here, where this node leads them; return each one's error."""

    async def confirm(shard: Shard) -> str:
        return (await ask(shard.ready_loop.read, 5.0) if shard.core.leads else NOT_LEADER).error

    shards = list({broker.node.shard_of(topic.encode(), number) for topic, number in partitions})
    return dict(zip(shards, await asyncio.gather(*map(confirm, shards)), strict=True))


async def list_offsets(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Say where partitions begin and end, or where a time begins; linearizable (thesis §6.4)."""
    errors = await _confirm(
        broker,
        ((topic.name, asked.partition_index) for topic in request.topics for asked in topic.partitions),
    )
    read_committed = bool(getattr(request, "isolation_level", 0))
    topics = []
    for topic in request.topics:
        answers = []
        async for asked in broker.node.turns.each(topic.partitions):
            shard = broker.node.shard_of(topic.name.encode(), asked.partition_index)
            partition = shard.machine.partition(topic.name.encode(), asked.partition_index)
            error, offset, timestamp = topic_denied("describe", topic.name) or errors[shard], -1, -1
            if not error and partition is None:
                error = "UNKNOWN_TOPIC_OR_PARTITION"
            elif not error and partition is not None:
                offset, timestamp = await _offset_at(
                    broker, partition, _milliseconds(asked.timestamp), read_committed
                )
            answers.append(
                make(
                    types.ListOffsetsPartitionResponse,
                    partition_index=asked.partition_index,
                    error_code=code(error),
                    timestamp=timestamp,
                    offset=offset,
                    leader_epoch=-1,
                )
            )
        topics.append(make(types.ListOffsetsTopicResponse, name=topic.name, partitions=tuple(answers)))
    return make(types.ListOffsetsResponse, throttle_time=NO_THROTTLE, topics=tuple(topics))


async def offset_for_leader_epoch(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Say where the records of a leader's epoch end. Consumers ask after a change of leader, to learn whether what
    they have read was truncated (KIP-320). Here it never is."""
    errors = await _confirm(
        broker, ((topic.topic, asked.partition) for topic in request.topics for asked in topic.partitions)
    )

    def answer(topic: str, asked: Any) -> Any:
        shard = broker.node.shard_of(topic.encode(), asked.partition)
        partition, term = shard.machine.partition(topic.encode(), asked.partition), shard.core.term
        error, epoch, end = topic_denied("describe", topic), -1, -1
        if error or errors[shard]:
            error = error or "NOT_LEADER_OR_FOLLOWER"
        elif partition is None:
            error = "UNKNOWN_TOPIC_OR_PARTITION"
        elif asked.current_leader_epoch not in (-1, term):
            error = "FENCED_LEADER_EPOCH" if asked.current_leader_epoch < term else "UNKNOWN_LEADER_EPOCH"
        elif 0 <= asked.leader_epoch <= term:
            epoch, end = asked.leader_epoch, partition.end_of_epoch(asked.leader_epoch)
        return make(
            types.EpochEndOffset,
            error_code=code(error),
            partition=asked.partition,
            leader_epoch=epoch,
            end_offset=end,
        )

    topics = [
        make(
            types.OffsetForLeaderTopicResult,
            topic=topic.topic,
            partitions=tuple(
                [answer(topic.topic, asked) async for asked in broker.node.turns.each(topic.partitions)]
            ),
        )
        for topic in request.topics
    ]
    return make(types.OffsetForLeaderEpochResponse, throttle_time=NO_THROTTLE, topics=topics)


def _milliseconds(value: Any) -> int:
    return int(value) if isinstance(value, int) else int(value.timestamp() * 1000)


async def _offset_at(
    broker: KafkaBroker, partition: Partition, asked: int, read_committed: bool
) -> tuple[int, int]:
    """Return an offset and its timestamp, (−1, −1) for a time after the last record."""
    end = partition.stable if read_committed else partition.end
    if asked == LATEST:
        return end, -1
    if asked == EARLIEST:
        return partition.start, -1
    try:
        async with broker.time_searches:
            near = partition.around(asked)
            found = (-1, -1) if near is None else await first_at(near, asked, broker.node.turns)
    except FileNotFoundError:  # deleted meanwhile
        return partition.start, -1
    return found if found[0] < end else (-1, -1)


# --- topics -------------------------------------------------------------------------------------------------


async def _settled(broker: KafkaBroker, reasons: list[str]) -> list[str]:
    """Return the errors of changes to topics, once every shard has those that shard 0 has made."""
    late = "" if all(reasons) else await broker.node.catalog.settle()
    return [reason or late for reason in reasons]


async def create_topics(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Make topics; only the controller that metadata names does."""
    catalog, reasons, messages = broker.node.catalog, [], []
    unsettled = await catalog.settle() if broker.leads else ""
    async for topic in broker.node.turns.each(request.topics):
        reason = "NOT_CONTROLLER"
        settings, message = topic_settings.requested(broker, topic.configs)
        if denied := topic_denied("create", topic.name):
            reason, message = denied, ""
        elif message:
            reason = "INVALID_CONFIG"
        elif broker.leads:
            wanted = topic.num_partitions if topic.num_partitions > 0 else broker.default_partitions
            name = topic.name.encode()
            reason = "INVALID_TOPIC_EXCEPTION" if not valid_topic(name) else unsettled
            if not broker.machine.has_room_for(wanted):
                reason = "INVALID_PARTITIONS"
            if name in broker.machine.topics:
                reason = "TOPIC_ALREADY_EXISTS"
            if not reason and not getattr(request, "validate_only", False):
                reason = (await broker.propose(catalog.creation(name, wanted, settings), 10.0)).error
        reasons.append(reason)
        messages.append(message)
    results = tuple(
        make(
            types.CreatableTopicResult,
            name=topic.name,
            error_code=code(reason),
            error_message=message or reason or None,
        )
        for topic, reason, message in zip(
            request.topics, await _settled(broker, reasons), messages, strict=True
        )
    )
    return make(types.CreateTopicsResponse, throttle_time=NO_THROTTLE, topics=results)


async def create_partitions(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Give topics more partitions; what they hold stays where it is."""
    reasons = []
    async for topic in broker.node.turns.each(request.topics):
        reason = "" if broker.leads else "NOT_CONTROLLER"
        known = broker.machine.topics.get(topic.name.encode())
        if not broker.machine.has_room_for(topic.count - (known.count if known else 0)):
            reason = "INVALID_PARTITIONS"
        reason = topic_denied("alter", topic.name) or reason
        if not reason and not request.validate_only:
            reason = (await broker.propose(commands.grow_topic(topic.name.encode(), topic.count), 10.0)).error
        reasons.append(reason)
    results = tuple(
        make(
            types.CreatePartitionsTopicResult,
            name=topic.name,
            error_code=code(reason),
            error_message=reason or None,
        )
        for topic, reason in zip(request.topics, await _settled(broker, reasons), strict=True)
    )
    return make(types.CreatePartitionsResponse, throttle_time=NO_THROTTLE, results=results)


async def _delete(broker: KafkaBroker, shard: Shard, name: str, command: bytes) -> Outcome:
    if denied := topic_denied("delete", name):
        return Outcome(denied)
    if refusal := broker.node.version.refusal(Version.DELETION):
        log.warning("a deletion was refused: %s", refusal)
        return Outcome("UNSUPPORTED_VERSION")
    return await shard.ready_loop.commit(command)


async def delete_topics(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Delete topics; only the controller does."""
    reasons = [
        (await _delete(broker, broker.node.controller, name, commands.delete_topic(name.encode()))).error
        if broker.leads
        else "NOT_CONTROLLER"
        async for name in broker.node.turns.each(request.topic_names)
    ]
    results = tuple(
        make(types.DeletableTopicResult, name=name, error_code=code(reason))
        for name, reason in zip(request.topic_names, await _settled(broker, reasons), strict=True)
    )
    return make(types.DeleteTopicsResponse, throttle_time=NO_THROTTLE, responses=results)


async def delete_records(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Delete the records of partitions before an offset."""
    topics = []
    for topic in request.topics:
        results = []
        async for asked in broker.node.turns.each(topic.partitions):
            name, number = topic.name.encode(), asked.partition_index
            command = commands.delete_records(name, number, asked.offset)
            error, start = await _delete(broker, broker.node.shard_of(name, number), topic.name, command)
            result = make(
                types.DeleteRecordsPartitionResult,
                partition_index=number,
                low_watermark=-1 if error else start,
                error_code=code(error),
            )
            results.append(result)
        topics.append(make(types.DeleteRecordsTopicResult, name=topic.name, partitions=tuple(results)))
    return make(types.DeleteRecordsResponse, throttle_time=NO_THROTTLE, topics=tuple(topics))

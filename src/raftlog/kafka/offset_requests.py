"""Requests that look up offsets in a partition."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from types import ModuleType
from typing import Any, Final

from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.node.ready_loop import NOT_LEADER, ask
from raftlog.node.shard import Shard
from raftlog.store.partition import Partition
from raftlog.store.time_search import first_at

LATEST: Final = -1
EARLIEST: Final = -2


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

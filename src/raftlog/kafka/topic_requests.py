"""Requests that create, grow and delete topics, or delete their records."""

from __future__ import annotations

import logging
from types import ModuleType
from typing import Any

from raftlog.kafka import topic_settings
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.node.shard import Shard
from raftlog.store import commands
from raftlog.store.commands import Outcome
from raftlog.store.state_machine import valid_topic
from raftlog.store.versions import Version

log = logging.getLogger("raftlog")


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

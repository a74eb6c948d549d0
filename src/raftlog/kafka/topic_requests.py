"""Handles the requests that create topics, add partitions, delete topics or delete records.

If several errors apply to a request, the one that Kafka would report is returned.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from types import ModuleType
from typing import Any, Final

from raftlog.kafka import topic_checks, topic_settings
from raftlog.kafka.admin_requests import (
    NO_ERROR,
    NO_TOPIC,
    AdminError,
    AdminRequest,
    repeated,
    topic_forbidden,
)
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.kafka.topic_checks import TopicRoom
from raftlog.node.ready_loop import NOT_LEADER, UNKNOWN
from raftlog.store import commands
from raftlog.store.commands import Outcome
from raftlog.store.versions import Version

log = logging.getLogger("raftlog")

_REPEATED: Final = AdminError("INVALID_REQUEST", "the request names this topic more than once")


async def _each_topic(
    admin: AdminRequest,
    asked: Sequence[tuple[str, Any]],
    handle: Callable[[Any], Awaitable[AdminError]],
    kind: type,
) -> Any:
    """Call ``handle`` for each topic, and return one result of the class ``kind`` for each name.

    A name that occurs more than once gets an error and is not handled.
    """
    twice = repeated(name for name, _ in asked)
    errors: Mapping[str, AdminError] = {
        name: _REPEATED if name in twice else await handle(part)
        async for name, part in admin.broker.node.turns.each(asked)
    }
    return (
        make(kind, name=name, error_code=code(error.name), error_message=error.message)
        for name, error in (await admin.settled(errors)).items()
    )


async def create_topics(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    admin = AdminRequest(broker, request.timeout)
    create = partial(_create_topic, admin, TopicRoom(broker.machine), validate_only=request.validate_only)
    asked = [(topic.name, topic) for topic in request.topics]
    results = await _each_topic(admin, asked, create, types.CreatableTopicResult)
    return make(types.CreateTopicsResponse, throttle_time=NO_THROTTLE, topics=results)


async def _create_topic(
    admin: AdminRequest, room: TopicRoom, topic: Any, *, validate_only: bool
) -> AdminError:
    broker, name = admin.broker, topic.name.encode()
    if error := (
        topic_checks.reserved(name)
        or topic_forbidden("create", topic.name)
        or await admin.catch_up()
        or room.name_error(name)
    ):
        return error
    settings, refusal = topic_settings.requested(broker, topic.configs)
    if refusal:
        return AdminError("INVALID_CONFIG", refusal)
    count = len(topic.assignments) or topic.num_partitions
    if count == topic_checks.DEFAULT:
        count = broker.default_partitions
    if error := topic_checks.layout_error(topic, broker.brokers(), broker.offline()) or room.claim(
        name, count
    ):
        return error
    return (
        NO_ERROR if validate_only else await admin.commit(broker.node.catalog.creation(name, count, settings))
    )


async def create_partitions(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Add partitions to topics. Existing records are not moved."""
    admin = AdminRequest(broker, request.timeout)
    grow = partial(_grow_topic, admin, TopicRoom(broker.machine), validate_only=request.validate_only)
    asked = [(topic.name, topic) for topic in request.topics]
    results = await _each_topic(admin, asked, grow, types.CreatePartitionsTopicResult)
    return make(types.CreatePartitionsResponse, throttle_time=NO_THROTTLE, results=results)


async def _grow_topic(admin: AdminRequest, room: TopicRoom, topic: Any, *, validate_only: bool) -> AdminError:
    broker, name = admin.broker, topic.name.encode()
    if error := topic_forbidden("alter", topic.name) or await admin.catch_up():
        return error
    known = broker.machine.topics.get(name)
    if known is None:
        return NO_TOPIC
    error = topic_checks.growth_error(topic, known.count, broker.brokers(), broker.offline())
    if error := error or room.claim(name, topic.count):
        return error
    return NO_ERROR if validate_only else await admin.commit(commands.grow_topic(name, topic.count))


def _deletion_unsupported(broker: KafkaBroker) -> AdminError | None:
    if refusal := broker.node.version.refusal(Version.DELETION):
        log.warning("a deletion was refused: %s", refusal)
        return AdminError("UNSUPPORTED_VERSION", refusal)
    return None


async def delete_topics(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    admin = AdminRequest(broker, request.timeout)
    asked = [(name, name) for name in request.topic_names]
    results = await _each_topic(admin, asked, partial(_delete_topic, admin), types.DeletableTopicResult)
    return make(types.DeleteTopicsResponse, throttle_time=NO_THROTTLE, responses=results)


async def _delete_topic(admin: AdminRequest, name: str) -> AdminError:
    if error := topic_forbidden("describe", name) or await admin.catch_up():
        return error
    if name.encode() not in admin.broker.machine.topics:
        return NO_TOPIC
    return (
        topic_forbidden("delete", name)
        or _deletion_unsupported(admin.broker)
        or await admin.commit(commands.delete_topic(name.encode()))
    )


async def delete_records(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Delete each partition's records before an offset. If a partition is repeated, the last offset wins."""
    admin, turns = AdminRequest(broker, request.timeout), broker.node.turns
    offsets: dict[str, dict[int, int]] = {}
    async for topic in turns.each(request.topics):
        for asked in topic.partitions:
            offsets.setdefault(topic.name, {})[asked.partition_index] = asked.offset
    topics = []
    for name, partitions in offsets.items():
        results = []
        async for number, offset in turns.each(partitions.items()):
            error, start = await _delete_records(admin, name, number, offset)
            result = make(
                types.DeleteRecordsPartitionResult,
                partition_index=number,
                low_watermark=-1 if error else start,
                error_code=code(error),
            )
            results.append(result)
        topics.append(make(types.DeleteRecordsTopicResult, name=name, partitions=tuple(results)))
    return make(types.DeleteRecordsResponse, throttle_time=NO_THROTTLE, topics=tuple(topics))


async def _delete_records(admin: AdminRequest, topic: str, number: int, offset: int) -> Outcome:
    broker, name = admin.broker, topic.encode()
    if denied := topic_denied("delete", topic):
        return Outcome(denied)
    shard = broker.node.shard_of(name, number)
    if not shard.machine.lists(name, number):
        return Outcome(NO_TOPIC.name)
    if not shard.core.leads:
        return NOT_LEADER
    if not shard.machine.topics[name].has_policy("delete"):
        return Outcome("POLICY_VIOLATION")
    if error := _deletion_unsupported(broker):
        return Outcome(error.name)
    if not admin.left_s:
        return UNKNOWN
    return await shard.ready_loop.commit(commands.delete_records(name, number, offset), admin.left_s)

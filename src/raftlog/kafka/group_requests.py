"""Handlers for the requests about consumer group membership and committed offsets."""

from __future__ import annotations

import time
from collections.abc import Iterator
from datetime import timedelta
from secrets import token_hex
from types import ModuleType
from typing import Any, Final

from raftlog.groups.events import Event, Heartbeat, Join, Leave, Reply, Sync
from raftlog.groups.rebalance import Phase
from raftlog.groups.subscriptions import CONSUMER_PROTOCOL_TYPE, subscribed_topics
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import CALLER, group_denied, topic_denied
from raftlog.kafka.coordinator_requests import find_coordinator  # noqa: F401 - a released import path
from raftlog.kafka.errors import code
from raftlog.kafka.group_admin_requests import (  # noqa: F401 - keeps a released import path working
    delete_groups,
    describe_groups,
    list_groups,
)
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.store import consumer_groups
from raftlog.store.consumer_groups import Committed, Member

_METADATA_MAX: Final = 4096
"""The maximum length of the metadata of a committed offset, which is also Kafka's default."""
NAME_MAX: Final = 1_000
"""The maximum length of a group id or a transactional id."""
_DEFAULT_RETENTION: Final = timedelta(milliseconds=-1)


# --- membership ---------------------------------------------------------------------------------------------


def _refusal(group: str) -> str:
    """Return the error for an unauthorized or invalid group id, or "". Any node can make this check."""
    return group_denied("read", group) or ("" if 0 < len(group) <= NAME_MAX else "INVALID_GROUP_ID")


async def _ask(broker: KafkaBroker, group: str, event: Event) -> Reply:
    refused = _refusal(group)
    return Reply(refused) if refused else await broker.groups.ask(group, event)


async def join_group(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Add a consumer to a group. If that takes a rebalance, the response is sent when the join phase completes."""
    settings, client = broker.groups.settings, CALLER.get()
    session_ms = _milliseconds(request.session_timeout)
    rebalance_ms = _milliseconds(getattr(request, "rebalance_timeout", request.session_timeout))
    instance = getattr(request, "group_instance_id", None)
    protocols: dict[str, bytes] = {}
    for protocol in request.protocols:
        protocols.setdefault(protocol.name, bytes(protocol.metadata))
    event = Join(
        Member(
            request.member_id,
            instance,
            client.id,
            client.host,
            session_ms,
            rebalance_ms if rebalance_ms >= 0 else session_ms,
            tuple(protocols.items()),
        ),
        request.protocol_type,
        new_id=f"{(instance or client.id)[:NAME_MAX]}-{token_hex(16)}",
        comes_again=request.__version__ >= 4,
    )
    if settings.session_timeout_ms_min <= session_ms <= settings.session_timeout_ms_max:
        reply = await _ask(broker, request.group_id, event)
    else:
        reply = Reply(_refusal(request.group_id) or broker.groups.unavailable() or "INVALID_SESSION_TIMEOUT")
    return make(
        types.JoinGroupResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(reply.error),
        generation_id=reply.generation,
        protocol_type=request.protocol_type,
        protocol_name=reply.protocol,
        leader=reply.leader,
        member_id=reply.member or request.member_id,
        members=tuple(
            make(types.JoinGroupResponseMember, member_id=member, group_instance_id=name, metadata=metadata)
            for member, name, metadata in reply.members
        ),
    )


async def sync_group(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Return a member's assignment, once the group leader has sent the assignments."""
    given = {member.member_id: bytes(member.assignment) for member in request.assignments}
    event = Sync(request.member_id, getattr(request, "group_instance_id", None), request.generation_id, given)
    reply = await _ask(broker, request.group_id, event)
    return make(
        types.SyncGroupResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(reply.error),
        assignment=reply.assignment,
    )


async def heartbeat(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Record that a member is alive. The response indicates whether the member must rejoin."""
    event = Heartbeat(request.member_id, getattr(request, "group_instance_id", None), request.generation_id)
    reply = await _ask(broker, request.group_id, event)
    return make(types.HeartbeatResponse, throttle_time=NO_THROTTLE, error_code=code(reply.error))


async def leave_group(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Remove members immediately, so that the group does not wait for their sessions to expire."""
    many = getattr(request, "members", None)
    replies: list[tuple[Any, str]] = []
    refused = _refusal(request.group_id) or broker.groups.unavailable()
    async for member in broker.node.turns.each(() if refused else [request] if many is None else many):
        leave = Leave(member.member_id, getattr(member, "group_instance_id", None))
        replies.append((member, (await _ask(broker, request.group_id, leave)).error))
    of_all = refused or next((error for _, error in replies if "COORDINATOR" in error), "")
    return make(
        types.LeaveGroupResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(of_all or (replies[0][1] if many is None else "")),
        members=tuple(
            make(
                types.MemberResponse,
                member_id=member.member_id,
                group_instance_id=member.group_instance_id,
                error_code=code(error),
            )
            for member, error in replies
            if many is not None and not of_all
        ),
    )


# --- offsets ------------------------------------------------------------------------------------------------


def _partition_refusal(broker: KafkaBroker, topic: str, number: int) -> str:
    """Return the error that prevents changing a group's offset for this partition, or "" if there is none."""
    is_known = broker.machine.lists(topic.encode(), number)
    return topic_denied("read", topic) or ("" if is_known else "UNKNOWN_TOPIC_OR_PARTITION")


def _by_topic(errors: dict[tuple[str, int], str], topic_kind: type, partition_kind: type) -> Iterator[Any]:
    """Group the partitions' errors by topic, and yield one ``topic_kind`` response structure for each topic."""
    topics: dict[str, list[tuple[int, str]]] = {}
    for (topic, number), error in errors.items():
        topics.setdefault(topic, []).append((number, error))
    for topic, results in topics.items():
        partitions = (
            make(partition_kind, partition_index=number, error_code=code(error)) for number, error in results
        )
        yield make(topic_kind, name=topic, partitions=partitions)


def _partitions(request: Any) -> dict[tuple[str, int], Any]:
    """Return a request's partitions by topic and number. If a partition is repeated, the last occurrence wins."""
    return {
        (topic.name, partition.partition_index): partition
        for topic in request.topics
        for partition in topic.partitions
    }


def offsets_to_commit(
    broker: KafkaBroker, request: Any
) -> tuple[dict[tuple[str, int], Committed], dict[tuple[str, int], str]]:
    """Return the offsets in a request that may be committed, and the error of each rejected partition."""
    at_ms = int(time.time() * 1000)
    retention = getattr(request, "retention_time", _DEFAULT_RETENTION)
    if retention != _DEFAULT_RETENTION:
        # The state machine has one retention time for all offsets, so a custom retention is approximated by
        # shifting the commit's timestamp.
        at_ms += _milliseconds(retention) - int(broker.groups.settings.offsets_retention_s * 1000)
    denied = group_denied("read", request.group_id)
    errors: dict[tuple[str, int], str] = {}
    offsets: dict[tuple[str, int], Committed] = {}
    for key, partition in _partitions(request).items():
        if refused := denied or _partition_refusal(broker, *key):
            errors[key] = refused
        elif len(partition.committed_metadata or "") > _METADATA_MAX:
            errors[key] = "OFFSET_METADATA_TOO_LARGE"
        else:
            epoch = getattr(partition, "committed_leader_epoch", -1)
            offsets[key] = Committed(partition.committed_offset, epoch, partition.committed_metadata, at_ms)
    return offsets, errors


async def offset_commit(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Commit offsets. The response is sent after they have been committed to the log."""
    offsets, errors = offsets_to_commit(broker, request)
    instance = getattr(request, "group_instance_id", None)
    sender = Heartbeat(request.member_id, instance, request.generation_id_or_member_epoch, commits=True)
    # A node that is not the coordinator, or is still loading, may not know about a topic yet. Such a node reports
    # that it is unavailable instead of calling the topic unknown.
    unknown = broker.groups.unavailable() or "UNKNOWN_TOPIC_OR_PARTITION"
    error = ""
    if len(request.group_id) > NAME_MAX:
        error = "INVALID_GROUP_ID"
    elif offsets or "OFFSET_METADATA_TOO_LARGE" in errors.values():
        error = await broker.groups.commit_offsets(request.group_id, sender, offsets)
    instead = {
        "": error,
        "OFFSET_METADATA_TOO_LARGE": error or "OFFSET_METADATA_TOO_LARGE",
        "UNKNOWN_TOPIC_OR_PARTITION": unknown,
    }
    results = {key: instead.get(own := errors.get(key, ""), own) for key in _partitions(request)}
    return make(
        types.OffsetCommitResponse,
        throttle_time=NO_THROTTLE,
        topics=_by_topic(results, types.OffsetCommitResponseTopic, types.OffsetCommitResponsePartition),
    )


async def offset_fetch(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Return a group's committed offsets, with −1 for a partition that has none. The read is linearizable.

    With require_stable, a partition that has a pending offset in an open transaction gets a retriable error
    (KIP-447). A group-level error is repeated for each partition, because aiokafka reads only the partition
    errors and would otherwise reset its position.
    """
    error = group_denied("describe", request.group_id) or await broker.groups.fresh()
    group = broker.groups.stored(request.group_id)
    offsets = dict(group.offsets) if group is not None and not error else {}
    must_be_stable = getattr(request, "require_stable", False)
    unstable = (
        broker.machine.transactions.unstable(request.group_id) if must_be_stable and not error else set()
    )
    if request.topics is None:
        wanted = sorted(key for key in offsets if not topic_denied("describe", key[0]))
    else:
        wanted = [(topic.name, number) for topic in request.topics for number in topic.partition_indexes]
    nothing = Committed(-1, -1, "", 0)
    topics: dict[str, list[Any]] = {}
    async for topic, number in broker.node.turns.each(dict.fromkeys(wanted)):
        refused = error or topic_denied("describe", topic)
        if not refused and (topic, number) in unstable:
            refused = "UNSTABLE_OFFSET_COMMIT"
        committed = nothing if refused else offsets.get((topic, number), nothing)
        partition = make(
            types.OffsetFetchResponsePartition,
            partition_index=number,
            committed_offset=committed.offset,
            committed_leader_epoch=committed.epoch,
            metadata=committed.metadata or "",
            error_code=code(refused),
        )
        topics.setdefault(topic, []).append(partition)
    return make(
        types.OffsetFetchResponse,
        throttle_time=NO_THROTTLE,
        topics=tuple(
            make(types.OffsetFetchResponseTopic, name=name, partitions=tuple(partitions))
            for name, partitions in topics.items()
        ),
        error_code=code(error),
    )


async def offset_delete(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Delete a group's offsets for the given partitions, except in topics to which its members subscribe."""
    name = request.group_id
    error = (
        group_denied("delete", name) or ("" if name else "INVALID_GROUP_ID") or await broker.groups.fresh()
    )
    results: dict[tuple[str, int], str] = {}
    if not error:
        error, results = _deletable_offsets(broker, request)
    if keys := [key for key, refused in results.items() if not refused]:
        error = await broker.groups.write(consumer_groups.forget(name, keys))
        if error == "GROUP_ID_NOT_FOUND":  # The group is not in the log yet, so it has no offsets.
            error = ""
    return make(
        types.OffsetDeleteResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(error),
        topics=_by_topic(
            {} if error else results, types.OffsetDeleteResponseTopic, types.OffsetDeleteResponsePartition
        ),
    )


def _deletable_offsets(broker: KafkaBroker, request: Any) -> tuple[str, dict[tuple[str, int], str]]:
    """Return the group's error, and each partition's error, which is "" if its offset may be deleted."""
    view = broker.groups.view(request.group_id)
    if view is None:
        return "GROUP_ID_NOT_FOUND", {}
    if view.phase != Phase.EMPTY and view.group.protocol_type != CONSUMER_PROTOCOL_TYPE:
        return "NON_EMPTY_GROUP", {}
    in_use = set() if view.phase == Phase.EMPTY else subscribed_topics(view.group, view.members)
    return "", {
        (topic, number): _partition_refusal(broker, topic, number)
        or ("GROUP_SUBSCRIBED_TO_TOPIC" if in_use is None or topic.encode() in in_use else "")
        for topic, number in _partitions(request)
    }


def _milliseconds(value: timedelta) -> int:
    return round(value.total_seconds() * 1000)

"""Requests about consumer groups and their offsets, one function each."""

from __future__ import annotations

import time
from datetime import timedelta
from secrets import token_hex
from types import ModuleType
from typing import Any, Final

from raftlog.groups.events import Event, Heartbeat, Join, Leave, Reply, Sync
from raftlog.groups.rebalance import Phase
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import CALLER, group_denied, topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.store import consumer_groups
from raftlog.store.consumer_groups import Committed, Member, may_commit

_METADATA_MAX: Final = 4096
"""Longest note that comes with an offset, as in Kafka by default."""
NAME_MAX: Final = 1_000
"""Of a group or a transactional id."""


# --- membership ---------------------------------------------------------------------------------------------


async def _ask(broker: KafkaBroker, group: str, event: Event) -> Reply:
    denied = group_denied("read", group)
    return Reply(denied) if denied else await broker.groups.ask(group, event)


async def join_group(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Make a consumer a member; answered when the rebalance that it causes is over."""
    settings, client = broker.groups.settings, CALLER.get()
    session_ms = _milliseconds(request.session_timeout)
    rebalance_ms = _milliseconds(getattr(request, "rebalance_timeout", request.session_timeout))
    instance = getattr(request, "group_instance_id", None)
    event = Join(
        Member(
            request.member_id,
            instance,
            client.id,
            client.host,
            session_ms,
            rebalance_ms if rebalance_ms > 0 else session_ms,
            tuple((protocol.name, bytes(protocol.metadata)) for protocol in request.protocols),
        ),
        request.protocol_type,
        new_id=f"{instance or client.id}-{token_hex(16)}",
        comes_again=request.__version__ >= 4,
    )
    if not 0 < len(request.group_id) <= NAME_MAX:
        reply = Reply("INVALID_GROUP_ID")
    elif not settings.session_timeout_ms_min <= session_ms <= settings.session_timeout_ms_max:
        reply = Reply("INVALID_SESSION_TIMEOUT")
    else:
        reply = await _ask(broker, request.group_id, event)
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
    """Give a member its partitions, once the group's leader has assigned them."""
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
    """Note that a member is alive; tell it when it must join again."""
    event = Heartbeat(request.member_id, getattr(request, "group_instance_id", None), request.generation_id)
    reply = await _ask(broker, request.group_id, event)
    return make(types.HeartbeatResponse, throttle_time=NO_THROTTLE, error_code=code(reply.error))


async def leave_group(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Let members go at once, so that nobody waits for their sessions to end."""
    many = getattr(request, "members", None)
    replies: list[tuple[Any, str]] = []
    async for member in broker.node.turns.each([request] if many is None else many):
        leave = Leave(member.member_id, getattr(member, "group_instance_id", None))
        replies.append((member, (await _ask(broker, request.group_id, leave)).error))
    of_all = group_denied("read", request.group_id) or next(
        (error for _, error in replies if "COORDINATOR" in error), ""
    )
    return make(
        types.LeaveGroupResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(replies[0][1] if many is None else of_all),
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


def offsets_to_commit(
    broker: KafkaBroker, request: Any
) -> tuple[dict[tuple[str, int], Committed], dict[tuple[str, int], str]]:
    """Return the offsets of a request that may be committed, and the errors of the others."""
    at_ms = int(time.time() * 1000)
    errors: dict[tuple[str, int], str] = {}
    offsets: dict[tuple[str, int], Committed] = {}
    for topic in request.topics:
        for partition in topic.partitions:
            key = (topic.name, partition.partition_index)
            if denied := group_denied("read", request.group_id) or topic_denied("read", topic.name):
                errors[key] = denied
            elif not broker.machine.lists(topic.name.encode(), partition.partition_index):
                errors[key] = "UNKNOWN_TOPIC_OR_PARTITION"
            elif len(partition.committed_metadata or "") > _METADATA_MAX:
                errors[key] = "OFFSET_METADATA_TOO_LARGE"
            else:
                epoch = getattr(partition, "committed_leader_epoch", -1)
                offsets[key] = Committed(
                    partition.committed_offset, epoch, partition.committed_metadata, at_ms
                )
    return offsets, errors


async def offset_commit(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Commit offsets; they are in the log before the answer."""
    offsets, errors = offsets_to_commit(broker, request)
    generation = getattr(request, "generation_id_or_member_epoch", -1)
    instance = getattr(request, "group_instance_id", None)
    member = Heartbeat(request.member_id, instance, generation, commits=True) if generation >= 0 else None
    error = await broker.groups.commit(request.group_id, member, offsets) if offsets else ""
    return make(
        types.OffsetCommitResponse,
        throttle_time=NO_THROTTLE,
        topics=(
            make(
                types.OffsetCommitResponseTopic,
                name=topic.name,
                partitions=tuple(
                    make(
                        types.OffsetCommitResponsePartition,
                        partition_index=partition.partition_index,
                        error_code=code(errors.get((topic.name, partition.partition_index), error)),
                    )
                    for partition in topic.partitions
                ),
            )
            for topic in request.topics
        ),
    )


async def offset_fetch(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Say what a group has committed, −1 where nothing is; linearizable.

    With require_stable, a partition whose offset an open transaction may yet change is to be asked for again (KIP-447).
    """
    error = group_denied("describe", request.group_id) or await broker.groups.fresh()
    group = broker.groups.stored(request.group_id)
    offsets = dict(group.offsets) if group is not None and not error else {}
    must_be_stable = getattr(request, "require_stable", False)
    unstable = (
        broker.machine.transactions.unstable(request.group_id) if must_be_stable and not error else set()
    )
    if request.topics is None:
        wanted = sorted(key for key in unstable.union(offsets) if not topic_denied("describe", key[0]))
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
            metadata=committed.metadata,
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
    """Remove a group's offsets of some partitions, unless it has members that may be reading them."""
    keys = [
        (topic.name, partition.partition_index)
        for topic in request.topics
        for partition in topic.partitions
        if not topic_denied("read", topic.name)
    ]
    group = broker.groups.stored(request.group_id)
    error = (
        group_denied("delete", request.group_id)
        or await broker.groups.fresh()
        or ("GROUP_ID_NOT_FOUND" if group is None else "")
    )
    busy = "GROUP_SUBSCRIBED_TO_TOPIC" if may_commit(group, -1, "") else ""
    if not error and not busy:
        error = await broker.groups.write(consumer_groups.forget(request.group_id, keys))
    return make(
        types.OffsetDeleteResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(error),
        topics=tuple(
            make(
                types.OffsetDeleteResponseTopic,
                name=topic.name,
                partitions=tuple(
                    make(
                        types.OffsetDeleteResponsePartition,
                        partition_index=partition.partition_index,
                        error_code=code(error or topic_denied("read", topic.name) or busy),
                    )
                    for partition in topic.partitions
                ),
            )
            for topic in request.topics
        ),
    )


# --- looking at groups --------------------------------------------------------------------------------------


async def describe_groups(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Say who is in a group and what each owns."""
    error = await broker.groups.fresh()
    return make(
        types.DescribeGroupsResponse,
        throttle_time=NO_THROTTLE,
        groups=(_describe(broker, name, error, types) for name in dict.fromkeys(request.groups)),
    )


def _describe(broker: KafkaBroker, name: str, error: str, types: ModuleType) -> Any:
    error = group_denied("describe", name) or error
    coordinator, stored = (None, None) if error else (broker.groups.current(), broker.groups.stored(name))
    active = coordinator.active.get(name) if coordinator is not None else None
    group = active.group if active is not None else stored
    members = active.members if active is not None else []
    state = active.phase.value if active is not None else Phase.EMPTY.value if stored is not None else "Dead"
    return make(
        types.DescribedGroup,
        error_code=code(error),
        group_id=name,
        group_state="" if error else state,
        protocol_type=group.protocol_type if group else "",
        protocol_data=group.protocol if group else "",
        members=tuple(
            make(
                types.DescribedGroupMember,
                member_id=member.id,
                group_instance_id=member.instance,
                client_id=member.client,
                client_host=member.host,
                member_metadata=member.metadata(group.protocol) if group else b"",
                member_assignment=member.assignment,
            )
            for member in members
        ),
    )


async def list_groups(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """List the groups that this node coordinates; clients ask every node and put the lists together."""
    wanted = set(getattr(request, "states_filter", ()))
    return make(
        types.ListGroupsResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(""),
        groups=tuple(
            make(types.ListedGroup, group_id=name, protocol_type=kind, group_state=state)
            for name, (kind, state) in sorted(broker.groups.listed().items())
            if (not wanted or state in wanted) and not group_denied("describe", name)
        ),
    )


async def delete_groups(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Remove groups that have no members, with their offsets."""
    error = await broker.groups.fresh()
    return make(
        types.DeleteGroupsResponse,
        throttle_time=NO_THROTTLE,
        results=tuple(
            [
                make(
                    types.DeletableGroupResult,
                    group_id=name,
                    error_code=code(
                        group_denied("delete", name)
                        or error
                        or await broker.groups.write(consumer_groups.delete(name))
                    ),
                )
                async for name in broker.node.turns.each(request.groups_names)
            ]
        ),
    )


def _milliseconds(value: timedelta) -> int:
    return round(value.total_seconds() * 1000)

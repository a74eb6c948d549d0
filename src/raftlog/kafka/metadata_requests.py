"""The Metadata request: brokers, topics and leaders."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from raftlog.config import split_address
from raftlog.core.types import NOBODY
from raftlog.errors import ProtocolError
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.store.state_machine import valid_topic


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

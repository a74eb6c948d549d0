"""Cases for the requests about group offsets."""

from __future__ import annotations

from typing import Any

from waiting import until

from kafka_fields.case import FieldCase, KafkaSession
from kafka_fields.group_members import (
    DrivenGroup,
    emptied,
    error_of,
    joined,
    partition_errors,
    rebalancing,
    stable,
    subscription,
)

NO_GENERATION = {"generation_id_or_member_epoch": -1}
TOO_LARGE = {"committed_metadata": "x" * 4097}


def commit_partitions(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic(3)
    errors = group.commit(
        topic,
        {"partition_index": 0, "committed_offset": 1},
        {"partition_index": 0, "committed_offset": 2},
        {"partition_index": 2, "committed_offset": -7},
        {"partition_index": 3},
        {"partition_index": -1},
    )
    return errors + group.commit(session.new_name()), group.offsets(topic, 0, 1, 2)


def commit_metadata(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic(3)
    errors = group.commit(
        topic,
        {"partition_index": 0, "committed_metadata": "é" * 4096},
        {"partition_index": 1, "committed_metadata": None},
        {"partition_index": 2},
        {"partition_index": 2} | TOO_LARGE,
    )
    return errors, [(one.committed_offset, one.metadata) for one in group.fetch(topic, 0, 1, 2)]


def commit_epoch(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic(2)
    group.commit(topic, {"committed_leader_epoch": 9})
    return [partition.committed_leader_epoch for partition in group.fetch(topic, 0, 1)]


def commit_to_a_stable_group(session: KafkaSession) -> object:
    group, topic = stable(session), session.new_topic()
    requests = (
        {"member_id": "stranger"},
        {"generation_id_or_member_epoch": 7},
        NO_GENERATION,
        NO_GENERATION | {"member_id": ""},
    )
    errors = [error for fields in requests for error in group.commit(topic, **fields)]
    return errors, group.offsets(topic), group.commit(topic), group.offsets(topic)


def commit_without_members(session: KafkaSession) -> object:
    topic = session.new_topic()
    group = emptied(session, topic)
    requests = ({}, {"group_id": session.new_name()}, NO_GENERATION)
    return [error for fields in requests for error in group.commit(topic, **fields)]


def commit_in_a_rebalance(session: KafkaSession) -> object:
    topic = session.new_topic()
    return rebalancing(session, lambda group: group.commit(topic)), joined(session).commit(topic)


def commit_precedence(session: KafkaSession) -> object:
    group, topic = stable(session), session.new_topic()
    requests = ({"member_id": "stranger"}, {"node": session.follower})
    return [group.commit(topic, TOO_LARGE, {"partition_index": 1}, **fields) for fields in requests]


def commit_as_an_instance(session: KafkaSession) -> object:
    group, topic = stable(session, group_instance_id="static"), session.new_topic()
    requests = (
        {"group_instance_id": "static"},
        {"group_instance_id": "static", "member_id": "stranger"},
        {"group_instance_id": "static", "member_id": ""} | NO_GENERATION,
        {"group_instance_id": "other"},
    )
    return [error for fields in requests for error in group.commit(topic, **fields)]


def empty_group_id(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic()
    group.name = ""
    return group.commit(topic), group.offsets(topic), group.describe().group_state, group.delete()


def retention(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic(3)
    for number, retention_ms in enumerate((-1, 2**63 - 1)):
        assert group.commit(topic, {"partition_index": number}, retention_time_ms=retention_ms) == ["NONE"]
    if session.version == 2:  # offsets expire every ten seconds, which is too long to wait in every version
        assert group.commit(topic, {"partition_index": 2}, retention_time_ms=1) == ["NONE"]
        until(lambda: group.offsets(topic, 2) == [-1], "the offset to expire", poll_s=0.1)
    return group.offsets(topic, 0, 1)


def fetch_named(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic(2)
    group.commit(topic, {"committed_metadata": "note"})
    partitions = [
        *group.fetch(topic, 0, 0, 1, 2),
        *group.fetch(session.new_name()),
        *group.fetch(topic, group_id=session.new_name()),
    ]
    return [(error_of(one), one.committed_offset, one.metadata) for one in partitions]


def fetch_all(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic(3)
    group.commit(topic, {}, {"partition_index": 2, "committed_offset": 6})
    return group.offsets(topic, topics=None), group.offsets(topic, topics=[])


def fetch_from_a_follower(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic()
    group.commit(topic)
    return [(error_of(one), one.committed_offset) for one in group.fetch(topic, node=session.follower)]


def fetch_during_a_transaction(session: KafkaSession) -> object:
    group, topic, name = DrivenGroup(session), session.new_topic(2), session.new_name()
    group.commit(topic)
    producer = session.send("InitProducerId", transactional_id=name, transaction_timeout_ms=60_000)
    who = {
        "transactional_id": name,
        "producer_id": producer.producer_id,
        "producer_epoch": producer.producer_epoch,
    }
    group.send("AddOffsetsToTxn", **who)
    pending = [{"partition_index": number, "committed_offset": 9} for number in (0, 1)]
    group.send("TxnOffsetCommit", **who, topics=[{"name": topic, "partitions": pending}])
    return [
        [(error_of(one), one.committed_offset) for one in group.fetch(topic, 0, 1, **fields)]
        for fields in ({}, {"require_stable": True}, {"require_stable": True, "topics": None})
    ]


def delete(group: DrivenGroup, partitions: dict[str, list[int]], **fields: Any) -> object:
    topics = [
        {"name": topic, "partitions": [{"partition_index": number} for number in numbers]}
        for topic, numbers in partitions.items()
    ]
    response = group.send("OffsetDelete", topics=topics, **fields)
    return error_of(response), partition_errors(response)


def delete_partitions(session: KafkaSession) -> object:
    group, topic = DrivenGroup(session), session.new_topic(3)
    group.commit(topic, {}, {"partition_index": 1})
    return delete(group, {topic: [0, 0, 2, 3], session.new_name(): [0]}), group.offsets(topic, 0, 1)


def delete_while_subscribed(session: KafkaSession) -> object:
    used, unused = session.new_topic(), session.new_topic()
    group = stable(session, metadata=subscription(used))
    assert group.commit(used) + group.commit(unused) == ["NONE", "NONE"]
    return delete(group, {used: [0], unused: [0]}), group.offsets(used) + group.offsets(unused)


def delete_refused(session: KafkaSession) -> object:
    group, partitions = stable(session, protocol_type="connect"), {session.new_topic(): [0]}
    requests = ({}, {"group_id": ""}, {"group_id": session.new_name()}, {"node": session.follower})
    return [delete(group, partitions, **fields) for fields in requests]


MISSING, UNKNOWN, ILLEGAL = "UNKNOWN_TOPIC_OR_PARTITION", "UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION"
UNSTABLE = ("UNSTABLE_OFFSET_COMMIT", -1)
SENDER = "group_id member_id generation_id_or_member_epoch"

CASES = [
    FieldCase(
        "OffsetCommit",
        "topics.name topics.partitions.partition_index topics.partitions.committed_offset",
        "each partition that exists gets its last offset",
        commit_partitions,
        (["NONE", "NONE", MISSING, MISSING, MISSING], [2, -1, -7]),
    ),
    FieldCase(
        "OffsetCommit",
        "topics.partitions.committed_metadata",
        "metadata has up to 4096 characters, and null is read back as empty",
        commit_metadata,
        (["NONE", "NONE", "OFFSET_METADATA_TOO_LARGE"], [(5, "é" * 4096), (5, ""), (-1, "")]),
    ),
    FieldCase(
        "OffsetCommit",
        "topics.partitions.committed_leader_epoch",
        "the epoch is stored",
        commit_epoch,
        [9, -1],
    ),
    FieldCase(
        "OffsetCommit",
        SENDER,
        "only a member of the current generation commits to a group with members",
        commit_to_a_stable_group,
        ([UNKNOWN, ILLEGAL, ILLEGAL, UNKNOWN], [-1], ["NONE"], [5]),
    ),
    FieldCase(
        "OffsetCommit",
        SENDER,
        "a group without members takes only commits without a generation",
        commit_without_members,
        [UNKNOWN, ILLEGAL, "NONE"],
    ),
    FieldCase(
        "OffsetCommit",
        "group_id",
        "a member may commit until it has joined the next generation",
        commit_in_a_rebalance,
        (["NONE"], ["REBALANCE_IN_PROGRESS"]),
    ),
    FieldCase(
        "OffsetCommit",
        "member_id topics.partitions.committed_metadata",
        "the coordinator's errors come before that of the metadata",
        commit_precedence,
        [[UNKNOWN, MISSING], ["NOT_COORDINATOR"] * 2],
    ),
    FieldCase(
        "OffsetCommit",
        "group_instance_id",
        "the instance must be the member's",
        commit_as_an_instance,
        ["NONE", "FENCED_INSTANCE_ID", "FENCED_INSTANCE_ID", UNKNOWN],
    ),
    FieldCase(
        "OffsetCommit",
        "group_id",
        "a group with an empty ID can keep offsets",
        empty_group_id,
        (["NONE"], [5], "Empty", ["NONE"]),
    ),
    FieldCase("OffsetCommit", "retention_time_ms", "each offset has its own retention", retention, [5, 5]),
    FieldCase(
        "OffsetFetch",
        "group_id topics.name topics.partition_indexes",
        "a partition without a commit has offset -1, even if it does not exist",
        fetch_named,
        [("NONE", 5, "note"), *[("NONE", -1, "")] * 4],
    ),
    FieldCase(
        "OffsetFetch",
        "topics.name",
        "null means all topics, and empty none",
        fetch_all,
        ([5, 6], []),
        range(2, 100),
    ),
    FieldCase(
        "OffsetFetch",
        "group_id",
        "a follower refuses each partition",
        fetch_from_a_follower,
        [("NOT_COORDINATOR", -1)],
    ),
    FieldCase(
        "OffsetFetch",
        "group_id",
        "a follower refuses the whole request",
        lambda session: error_of(
            DrivenGroup(session).send("OffsetFetch", topics=None, node=session.follower)
        ),
        "NOT_COORDINATOR",
        range(2, 100),
    ),
    FieldCase(
        "OffsetFetch",
        "require_stable",
        "an offset in an open transaction is unstable",
        fetch_during_a_transaction,
        [[("NONE", 5), ("NONE", -1)], [UNSTABLE] * 2, [UNSTABLE]],
    ),
    FieldCase(
        "OffsetDelete",
        "topics.name topics.partitions.partition_index",
        "only the named offsets are deleted",
        delete_partitions,
        (("NONE", ["NONE", "NONE", MISSING, MISSING]), [-1, 5]),
    ),
    FieldCase(
        "OffsetDelete",
        "topics.name",
        "only topics that members subscribe to are protected",
        delete_while_subscribed,
        (("NONE", ["GROUP_SUBSCRIBED_TO_TOPIC", "NONE"]), [5, -1]),
    ),
    FieldCase(
        "OffsetDelete",
        "topics.name",
        "a subscription that cannot be read protects every topic",
        lambda session: delete(stable(session), {session.new_topic(): [0]}),
        ("NONE", ["GROUP_SUBSCRIBED_TO_TOPIC"]),
    ),
    FieldCase(
        "OffsetDelete",
        "group_id",
        "a group's error comes without partitions",
        delete_refused,
        [
            (error, [])
            for error in ("NON_EMPTY_GROUP", "INVALID_GROUP_ID", "GROUP_ID_NOT_FOUND", "NOT_COORDINATOR")
        ],
    ),
]

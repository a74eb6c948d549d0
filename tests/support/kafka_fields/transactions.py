"""Cases for FindCoordinator and the requests about transactions."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from waiting import until

from kafka_fields.case import FieldCase, KafkaSession, error_name
from kafka_fields.transactional_producer import TransactionalProducer, begun, granted, init

OLD_NAME, NEW_NAME = "INVALID_PRODUCER_EPOCH", "PRODUCER_FENCED"
UNKNOWN_PLACE, UNMAPPED = "UNKNOWN_TOPIC_OR_PARTITION", "INVALID_PRODUCER_ID_MAPPING"


def coordinator(kafka: KafkaSession, **fields: Any) -> tuple[str, str]:
    """Return the error, and the coordinator that the response names."""
    fields.setdefault("key", "k")
    answer = kafka.send("FindCoordinator", **fields)
    names = {(kafka.leader, kafka.cluster.nodes[kafka.leader].kafka): "the leader", (-1, ":-1"): "nobody"}
    return error_name(answer.error_code), names[answer.node_id, f"{answer.host}:{answer.port}"]


def on_new(act: Callable[[TransactionalProducer], object]) -> Callable[[KafkaSession], object]:
    return lambda kafka: act(TransactionalProducer(kafka))


def on_open(act: Callable[[TransactionalProducer], object]) -> Callable[[KafkaSession], object]:
    return lambda kafka: act(begun(kafka))


def after_timeout(kafka: KafkaSession) -> list[str]:
    producer = begun(kafka, timeout_ms=1)
    until(lambda: producer.offset() != "NONE", "the transaction to time out")
    return [producer.end(committed=True), producer.end(committed=False)]


def committed_field(field: str, value: object) -> Callable[[KafkaSession], object]:
    def act(producer: TransactionalProducer) -> object:
        assert producer.offsets([(producer.topic, [{field: value}])]) == ["NONE"]
        assert producer.end() == "NONE"
        return producer.stored("metadata" if field == "committed_metadata" else field)[0]

    return on_open(act)


def as_consumer(*variants: dict[str, Any]) -> Callable[[KafkaSession], object]:
    """Commit offsets as the group's static member "a", once for each set of fields to override."""

    def act(producer: TransactionalProducer) -> object:
        group: dict[str, Any] = {"group_id": producer.group, "group_instance_id": "a"}
        joined = producer.kafka.send(
            "JoinGroup",
            **group,
            session_timeout_ms=60_000,
            rebalance_timeout_ms=60_000,
            member_id="",
            protocol_type="test",
            protocols=[{"name": "p", "metadata": b""}],
        )
        member = group | {"member_id": joined.member_id, "generation_id": joined.generation_id}
        assert error_name(producer.kafka.send("SyncGroup", **member, assignments=[]).error_code) == "NONE"
        return [producer.offset(**member | variant) for variant in variants]

    return on_open(act)


def identity_cases(
    api: str, send: Callable[..., str], prefix: str = "", renamed_in: int = 2
) -> list[FieldCase]:
    """Return the cases for the three fields that identify a producer."""

    def case(field: str, claim: str, expected: str, **fields: Any) -> FieldCase:
        return FieldCase(api, prefix + field, claim, on_open(lambda one: send(one, **fields)), expected)

    fenced = FieldCase(
        api,
        prefix + "producer_epoch",
        "a replaced producer is fenced, under the error's old name",
        on_open(lambda one: send(one.replaced())),
        OLD_NAME,
        range(renamed_in),
    )
    renamed = fenced._replace(
        claim="a replaced producer is fenced", expected=NEW_NAME, versions=range(2, 100)
    )
    return [
        case("transactional_id", "an unknown transactional ID", UNMAPPED, transactional_id="unknown"),
        case("transactional_id", "an empty transactional ID", "INVALID_REQUEST", transactional_id=""),
        case("producer_id", "another producer's ID", UNMAPPED, producer_id=1),
        FieldCase(
            api,
            prefix + "transactional_id",
            "a follower is not the coordinator",
            on_open(lambda one: one.kafka.cluster.wait_equal() and send(one, node=one.kafka.follower)),
            "NOT_COORDINATOR",
        ),
        fenced,
        *([renamed] if renamed_in == 2 else []),
    ]


FIND_COORDINATOR = [
    FieldCase(
        "FindCoordinator",
        "key",
        "every node names the leader, even for an empty key",
        lambda kafka: {
            coordinator(kafka, node=node, key=key) for node in kafka.cluster.nodes for key in ("k", "")
        },
        {("NONE", "the leader")},
    ),
    FieldCase(
        "FindCoordinator",
        "key_type",
        "groups and transactions have a coordinator",
        lambda kafka: {coordinator(kafka, key_type=kind) for kind in (0, 1)},
        {("NONE", "the leader")},
    ),
    FieldCase(
        "FindCoordinator",
        "key_type",
        "any other key type is refused",
        lambda kafka: {coordinator(kafka, key_type=kind) for kind in (-1, 2, 100)},
        {("INVALID_REQUEST", "nobody")},
    ),
    FieldCase(
        "FindCoordinator",
        "key_type",
        "the message names the key types",
        lambda kafka: kafka.send("FindCoordinator", key="k", key_type=2).error_message,
        "the key type must be 0 (group) or 1 (transaction), not 2",
    ),
]

INIT_PRODUCER_ID = [
    FieldCase(
        "InitProducerId",
        "transactional_id transaction_timeout_ms",
        "any node serves an idempotent producer, whose timeout has no meaning",
        lambda kafka: granted(init(kafka, None, node=kafka.follower, transaction_timeout_ms=-1)),
        ("NONE", True, 0),
    ),
    FieldCase(
        "InitProducerId",
        "transactional_id",
        "each holder of a transactional ID gets the next epoch",
        lambda kafka: [granted(init(kafka, name)) for name in [kafka.new_name()] * 2],
        [("NONE", True, 0), ("NONE", True, 1)],
    ),
    FieldCase(
        "InitProducerId",
        "transactional_id",
        "an empty or overlong transactional ID is refused before its timeout",
        lambda kafka: {granted(init(kafka, name, transaction_timeout_ms=0)) for name in ("", "x" * 1001)},
        {("INVALID_REQUEST", False, -1)},
    ),
    FieldCase(
        "InitProducerId",
        "transactional_id",
        "a follower is not the coordinator",
        lambda kafka: granted(init(kafka, kafka.new_name(), node=kafka.follower)),
        ("NOT_COORDINATOR", False, -1),
    ),
    FieldCase(
        "InitProducerId",
        "transactional_id",
        "a new holder aborts the open transaction",
        on_open(lambda one: [one.offset(), one.replaced().end(producer_epoch=1), one.stored()]),
        ["NONE", "INVALID_TXN_STATE", [-1, -1]],
    ),
    FieldCase(
        "InitProducerId",
        "transaction_timeout_ms",
        "the timeout must be between 1 ms and 15 minutes",
        lambda kafka: [
            granted(init(kafka, kafka.new_name(), transaction_timeout_ms=ms))[0]
            for ms in (-1, 0, 900_001, 2**31 - 1, 1, 900_000)
        ],
        ["INVALID_TRANSACTION_TIMEOUT"] * 4 + ["NONE"] * 2,
    ),
    FieldCase(
        "InitProducerId",
        "transaction_timeout_ms",
        "a transaction that times out is aborted and its producer is fenced",
        after_timeout,
        [NEW_NAME] * 2,
    ),
    FieldCase(
        "InitProducerId",
        "producer_id producer_epoch",
        "the producer ID and the epoch come together",
        lambda kafka: {
            granted(init(kafka, name, **half))
            for name in (None, kafka.new_name())
            for half in ({"producer_id": 5}, {"producer_epoch": 0})
        },
        {("INVALID_REQUEST", False, -1)},
    ),
    FieldCase(
        "InitProducerId",
        "producer_id producer_epoch",
        "the holder gets its next epoch, and the same one if it asks again",
        on_new(lambda one: [one.bump(), one.bump(), one.bump(producer_epoch=1)]),
        [("NONE", True, 1), ("NONE", True, 1), ("NONE", True, 2)],
    ),
    *(
        FieldCase(
            "InitProducerId",
            "producer_id producer_epoch",
            f"anyone else gets {error}",
            on_new(lambda one: {one.bump(producer_id=1), one.bump(producer_id=-2), one.replaced().bump()}),
            {(error, False, -1)},
            versions,
        )
        for error, versions in ((OLD_NAME, range(4)), (NEW_NAME, range(4, 100)))
    ),
]

TOPICS = "v3_and_below_topics.name v3_and_below_topics.partitions"
ADD_PARTITIONS = [
    *identity_cases("AddPartitionsToTxn", TransactionalProducer.add, "v3_and_below_"),
    FieldCase(
        "AddPartitionsToTxn",
        TOPICS,
        "a transaction begins, and each partition is answered once",
        on_new(lambda one: (one.add_lists([(one.topic, [0, 0]), ("x", []), (one.topic, [1, 0])]), one.end())),
        ([[(0, "NONE"), (1, "NONE")], []], "NONE"),
    ),
    FieldCase(
        "AddPartitionsToTxn",
        TOPICS,
        "nothing is added if any partition is unknown",
        on_new(lambda one: (one.add_lists([(one.topic, [0, 2, -1]), ("absent", [0])]), one.end())),
        (
            [[(0, "OPERATION_NOT_ATTEMPTED"), (2, UNKNOWN_PLACE), (-1, UNKNOWN_PLACE)], [(0, UNKNOWN_PLACE)]],
            "INVALID_TXN_STATE",
        ),
    ),
    FieldCase(
        "AddPartitionsToTxn",
        TOPICS,
        "an empty list begins a transaction",
        on_new(lambda one: (one.add_lists([]), one.end())),
        ([], "NONE"),
    ),
]

ADD_OFFSETS = [
    *identity_cases("AddOffsetsToTxn", TransactionalProducer.add_group),
    FieldCase(
        "AddOffsetsToTxn",
        "group_id",
        "offsets can be committed only for a group that was added",
        on_new(lambda one: [one.add_group(group_id="other"), one.offset(), one.add_group(), one.offset()]),
        ["NONE", "INVALID_TXN_STATE", "NONE", "NONE"],
    ),
    FieldCase(
        "AddOffsetsToTxn",
        "group_id",
        "an empty group ID is accepted here, and an overlong one is not",
        on_new(lambda one: [one.add_group(group_id=name) for name in ("", "x" * 1001)]),
        ["NONE", "INVALID_GROUP_ID"],
    ),
]

CONSUMER = "generation_id member_id group_instance_id"
TXN_OFFSET_COMMIT = [
    *identity_cases("TxnOffsetCommit", TransactionalProducer.offset, renamed_in=100),
    FieldCase(
        "TxnOffsetCommit",
        "group_id",
        "an empty group ID is refused",
        on_new(lambda one: [one.add_group(group_id=""), one.offset(group_id="")]),
        ["NONE", "INVALID_GROUP_ID"],
    ),
    FieldCase(
        "TxnOffsetCommit",
        "topics.partitions.committed_offset",
        "an offset counts only once the transaction commits",
        on_open(lambda one: [one.offset(), one.stored(), one.end(), one.stored()]),
        ["NONE", [-1, -1], "NONE", [7, -1]],
    ),
    FieldCase(
        "TxnOffsetCommit",
        "topics.name topics.partitions.partition_index",
        "an unknown partition does not affect the others",
        on_open(
            lambda one: (
                one.offsets([(one.topic, [{"partition_index": n} for n in (1, 2, -1)]), ("absent", [{}])]),
                one.end(),
                one.stored(),
            )
        ),
        (["NONE", *[UNKNOWN_PLACE] * 3], "NONE", [-1, 7]),
    ),
    FieldCase(
        "TxnOffsetCommit",
        "topics.partitions.committed_leader_epoch",
        "the leader epoch is stored",
        committed_field("committed_leader_epoch", 3),
        3,
    ),
    FieldCase(
        "TxnOffsetCommit",
        "topics.partitions.committed_metadata",
        "the metadata is stored",
        committed_field("committed_metadata", "note"),
        "note",
    ),
    FieldCase(
        "TxnOffsetCommit",
        "topics.partitions.committed_metadata",
        "the metadata is limited to 4,096 characters",
        on_open(lambda one: one.offsets([(one.topic, [{"committed_metadata": "x" * 4097}])])),
        ["OFFSET_METADATA_TOO_LARGE"],
    ),
    FieldCase(
        "TxnOffsetCommit",
        CONSUMER,
        "a producer names a current member or none",
        as_consumer(
            {}, {"group_instance_id": None}, {"generation_id": -1, "member_id": "", "group_instance_id": None}
        ),
        ["NONE"] * 3,
    ),
    FieldCase(
        "TxnOffsetCommit",
        CONSUMER,
        "a member's generation must be the current one",
        as_consumer({"generation_id": 99}, {"generation_id": -1}),
        ["ILLEGAL_GENERATION"] * 2,
    ),
    FieldCase(
        "TxnOffsetCommit",
        CONSUMER,
        "an unknown member or instance is refused, whatever its generation",
        as_consumer(
            {"group_instance_id": "b"},
            *({"member_id": "gone", "group_instance_id": None, "generation_id": n} for n in (-1, 99)),
        ),
        ["UNKNOWN_MEMBER_ID"] * 3,
    ),
    FieldCase(
        "TxnOffsetCommit",
        CONSUMER,
        "a static member that was replaced is fenced, but the producer is checked first",
        as_consumer(
            {"member_id": "old"},
            {"member_id": "", "generation_id": -1},
            {"member_id": "old", "producer_id": 1},
        ),
        ["FENCED_INSTANCE_ID", "FENCED_INSTANCE_ID", UNMAPPED],
    ),
    FieldCase(
        "TxnOffsetCommit",
        CONSUMER,
        "a group that does not exist has no generation",
        on_open(lambda one: [one.offset(generation_id=n, member_id="m") for n in (1, -1)]),
        ["ILLEGAL_GENERATION", "NONE"],
    ),
]

END_TXN = [
    *identity_cases("EndTxn", TransactionalProducer.end),
    FieldCase(
        "EndTxn",
        "committed",
        "a commit can be repeated but not reversed",
        on_open(lambda one: [one.offset(), one.end(), one.end(), one.end(committed=False), one.stored()]),
        ["NONE", "NONE", "NONE", "INVALID_TXN_STATE", [7, -1]],
    ),
    FieldCase(
        "EndTxn",
        "committed",
        "an abort can be repeated but not reversed",
        on_open(
            lambda one: [one.offset(), *(one.end(committed=c) for c in (False, False, True)), one.stored()]
        ),
        ["NONE", "NONE", "NONE", "INVALID_TXN_STATE", [-1, -1]],
    ),
    FieldCase(
        "EndTxn",
        "committed",
        "before the first transaction a commit is refused, and an abort does nothing (Kafka refuses both)",
        on_new(lambda one: [one.end(), one.end(committed=False)]),
        ["INVALID_TXN_STATE", "NONE"],
    ),
]

CASES = [*FIND_COORDINATOR, *INIT_PRODUCER_ID, *ADD_PARTITIONS, *ADD_OFFSETS, *TXN_OFFSET_COMMIT, *END_TXN]

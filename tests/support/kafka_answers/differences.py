"""The tolerated differences from Kafka. Add those that can affect an application to docs/systems/raftlog.md."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from kafka_answers.endpoint import CONTROL, ProducerBatch
from kafka_answers.mismatches import ABSENT, Mismatch
from raftlog.store.topic import SETTINGS


class KnownDifference(NamedTuple):
    """A kind of mismatch. Its APIs are separated by spaces, and its field is the end of a mismatch's path."""

    subject: str
    apis: str
    field: str
    applies: Callable[[Mismatch], bool]


def _values(kafka: object, raftlog: object) -> Callable[[Mismatch], bool]:
    return lambda it: (it.kafka, it.raftlog) == (kafka, raftlog)


def _asked(mismatch: Mismatch, topics: str, partitions: str) -> dict[str, Any]:
    """Return the first partition of the request."""
    return mismatch.request.values[topics][0][partitions][0]


def _configs(mismatch: Mismatch) -> set[tuple[str, str | None]]:
    """Return the settings that the request has for the mismatch's topic."""
    values = mismatch.request.values
    return {
        (config["name"], config["value"])
        for topic in values.get("topics") or values["resources"]
        if topic.get("name", topic.get("resource_name")) == mismatch.keys[0]
        for config in topic["configs"]
    }


def _refuses(*settings: tuple[str, str]) -> Callable[[Mismatch], bool]:
    return lambda it: it.raftlog == "INVALID_CONFIG" and not _configs(it).isdisjoint(settings)


def _aborted_offsets(partition: dict[str, Any]) -> list[int]:
    """Return the offsets of the fetched batches that a consumer discards. A sequence has one transactional producer."""
    starts = sorted(aborted["first_offset"] for aborted in partition["aborted_transactions"])
    discarded = []
    for batch in partition["records"]:
        if starts and starts[0] <= batch["base_offset"]:
            if batch["attributes"] & CONTROL:
                starts.pop(0)
            else:
                discarded.append(batch["base_offset"])
    return discarded


_OTHER_DEFAULTS = {
    "retention.ms": ("604800000", "-1"),
    "segment.bytes": ("1073741824", "33554432"),
    "max.message.bytes": ("1048588", "8388608"),
    "message.timestamp.after.max.ms": ("3600000", "9223372036854775807"),
}
_CHANGEABLE = {*SETTINGS, "min.insync.replicas"}
_SHOWN = _CHANGEABLE | {
    "compression.type",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "unclean.leader.election.enable",
}
_SETTERS = "create_topics alter_configs incremental_alter_configs"
_DESCRIBERS = "create_topics describe_configs"
_DEFAULTS = "Defaults of topic settings"
_TWO_MISTAKES = "A request with two mistakes"
_OTHER_SETTINGS = "Other topic settings"
_CLUSTER_SOURCE, _DEFAULT_SOURCE = 3, 5

DIFFERENCES = (
    KnownDifference("Topic IDs", "metadata", "topic_id", _values("an ID", None)),
    KnownDifference(
        "Metadata that creates a topic",
        "metadata",
        "topics.error_code",
        lambda it: (
            _values("UNKNOWN_TOPIC_OR_PARTITION", "NONE")(it)
            and it.request.values["allow_auto_topic_creation"]
        ),
    ),
    KnownDifference(
        _OTHER_SETTINGS,
        _SETTERS,
        "error_code",
        _refuses(("compression.type", "gzip"), ("message.timestamp.type", "LogAppendTime")),
    ),
    KnownDifference(
        _OTHER_SETTINGS, _DESCRIBERS, "configs", lambda it: it.raftlog == ABSENT and it.keys[1] not in _SHOWN
    ),
    KnownDifference(
        _OTHER_SETTINGS, _DESCRIBERS, "read_only", lambda it: it.raftlog and it.keys[1] not in _CHANGEABLE
    ),
    KnownDifference(
        _DEFAULTS, _DESCRIBERS, "value", lambda it: _OTHER_DEFAULTS.get(it.keys[1]) == (it.kafka, it.raftlog)
    ),
    KnownDifference(
        _DEFAULTS,
        _DESCRIBERS,
        "synonyms",
        lambda it: it.keys[1:] == ("retention.ms", "log.retention.ms") and it.kafka == ABSENT,
    ),
    KnownDifference(
        _DEFAULTS,
        _DESCRIBERS,
        "config_source",
        lambda it: it.keys[1] == "min.insync.replicas" and _values(_CLUSTER_SOURCE, _DEFAULT_SOURCE)(it),
    ),
    KnownDifference(
        _DEFAULTS,
        _DESCRIBERS,
        "source",
        lambda it: it.keys[1] == "min.insync.replicas" and _values(_CLUSTER_SOURCE, _DEFAULT_SOURCE)(it),
    ),
    KnownDifference(
        _DEFAULTS,
        _DESCRIBERS,
        "synonyms",
        lambda it: (
            it.keys[1] == "min.insync.replicas"
            and it.raftlog == ABSENT
            and it.kafka["source"] > _CLUSTER_SOURCE
        ),
    ),
    KnownDifference(
        "The order of `cleanup.policy`", _DESCRIBERS, "value", _values("delete,compact", "compact,delete")
    ),
    KnownDifference(
        _TWO_MISTAKES,
        "incremental_alter_configs",
        "error_code",
        lambda it: _values("INVALID_CONFIG", "INVALID_TOPIC_EXCEPTION" if it.keys[0] else "INVALID_REQUEST")(
            it
        ),
    ),
    KnownDifference(
        _TWO_MISTAKES,
        "produce",
        "error_code",
        _values("INVALID_REQUIRED_ACKS", "UNSUPPORTED_COMPRESSION_TYPE"),
    ),
    KnownDifference(
        _TWO_MISTAKES, "produce", "error_code", _values("CORRUPT_MESSAGE", "UNKNOWN_TOPIC_OR_PARTITION")
    ),
    KnownDifference("`min.insync.replicas`", _SETTERS, "error_code", _refuses(("min.insync.replicas", "2"))),
    KnownDifference(
        "Empty `cleanup.policy`",
        _SETTERS,
        "error_code",
        _refuses(("cleanup.policy", ""), ("retention.bytes", "-2")),
    ),
    KnownDifference(
        "Changing broker settings", "describe_groups", "authorized_operations", _values(3400, 328)
    ),
    KnownDifference(
        "An unknown codec",
        "produce",
        "error_code",
        _values("UNKNOWN_SERVER_ERROR", "UNSUPPORTED_COMPRESSION_TYPE"),
    ),
    KnownDifference(
        "A batch or an offset with another producer's transactional ID",
        "produce txn_offset_commit",
        "error_code",
        lambda it: (
            it.raftlog == "INVALID_PRODUCER_ID_MAPPING"
            and it.request.values["transactional_id"].endswith("-other")
        ),
    ),
    KnownDifference(
        "A partition's first batch",
        "produce",
        "error_code",
        lambda it: (
            _values("NONE", "OUT_OF_ORDER_SEQUENCE_NUMBER")(it) and it.kafka_parent["base_offset"] == 0
        ),
    ),
    KnownDifference(
        "The response to a resent batch",
        "produce",
        "log_append_time",
        lambda it: (
            it.raftlog is None
            and isinstance(_asked(it, "topic_data", "partition_data")["records"], ProducerBatch)
        ),
    ),
    KnownDifference(
        "Fields beside an error",
        "fetch",
        "aborted_transactions",
        lambda it: it.kafka_parent["error_code"] != "NONE" and _values([], None)(it),
    ),
    KnownDifference(
        "Fields beside an error",
        "produce",
        "log_start_offset",
        lambda it: it.kafka_parent["error_code"] != "NONE" and -1 in (it.kafka, it.raftlog),
    ),
    KnownDifference(
        "Aborted transactions in a Fetch response",
        "fetch",
        "aborted_transactions",
        lambda it: (
            ABSENT in (it.kafka, it.raftlog)
            and _aborted_offsets(it.kafka_parent) == _aborted_offsets(it.raftlog_parent)
        ),
    ),
    KnownDifference(
        "Aborted transactions in a Fetch response",
        "fetch",
        "aborted_transactions",
        lambda it: _values(None, [])(it) and not it.kafka_parent["records"],
    ),
    KnownDifference(
        "Fetch sessions",
        "fetch",
        "session_id",
        lambda it: it.request.values["session_epoch"] == 0 and it.raftlog == 0,
    ),
    KnownDifference(
        "ListOffsets",
        "list_offsets",
        "error_code",
        lambda it: (
            it.kafka == "UNSUPPORTED_VERSION"
            and it.request.version < 7
            and _asked(it, "topics", "partitions")["timestamp"] == -3
        ),
    ),
    KnownDifference(
        "DescribeGroups during a rebalance",
        "describe_groups",
        "member_assignment",
        lambda it: it.raftlog == it.kafka_parent["member_metadata"] == b"",
    ),
    KnownDifference(
        "A group without members or committed offsets",
        "txn_offset_commit",
        "error_code",
        lambda it: (
            _values("UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION")(it)
            and it.request.values["member_id"] in ("", "stranger")
        ),
    ),
    KnownDifference(
        "InitProducerId",
        "fetch",
        "records.producer_epoch",
        lambda it: it.kafka_parent["attributes"] & CONTROL != 0 and it.kafka == it.raftlog + 1,
    ),
    KnownDifference(
        "An abort before the first transaction",
        "end_txn",
        "error_code",
        lambda it: _values("INVALID_TXN_STATE", "NONE")(it) and not it.request.values["committed"],
    ),
)


def tolerating(mismatch: Mismatch) -> list[KnownDifference]:
    return [
        known
        for known in DIFFERENCES
        if mismatch.request.api in known.apis.split()
        and f".{mismatch.path}".endswith(f".{known.field}")
        and known.applies(mismatch)
    ]

"""Sequences of requests about topics and their settings."""

from __future__ import annotations

from typing import Any

from waiting import until

from kafka_answers.comparison import TIMEOUT, TOPIC_RESOURCE, BrokerPair, await_metadata
from kafka_answers.endpoint import NODE

_SETTINGS = {
    "retention.ms": ("86400000", "-1", " 7200000 ", "-2", "soon", "", None),
    "retention.bytes": ("1000000", "-1", "-2", "1.5"),
    "segment.bytes": ("2097152", "1048576", "1000", "0"),
    "cleanup.policy": ("compact", "delete", "compact,delete", "delete,compact", "shred", ""),
    "delete.retention.ms": ("1000", "0", "-1"),
    "max.compaction.lag.ms": ("60000", "1", "0"),
    "min.insync.replicas": ("1", "0", "2"),
    "compression.type": ("producer", "gzip", "zip"),
    "message.timestamp.type": ("CreateTime", "LogAppendTime", "Never"),
    "no.such.setting": ("1", "2"),
}


def new_topic(pair: BrokerPair, suffix: str = "", **settings: str) -> str:
    """Create a topic with two partitions."""
    configs = [{"name": name.replace("_", "."), "value": value} for name, value in settings.items()]
    topic = {"name": pair.name + suffix, "num_partitions": 2, "replication_factor": 1, "configs": configs}
    pair.ask("create_topics", topics=[topic], timeout=TIMEOUT)
    return pair.name + suffix


def _name(pair: BrokerPair) -> str:
    usual = pair.name + pair.any_of("", "", ".a")
    return pair.pick(usual, f"{pair.name}_a", f"{pair.name} b", pair.name.ljust(250, "x"), "", "..")


def _names(pair: BrokerPair) -> list[str]:
    return [_name(pair) for _ in range(pair.pick(1, 0, 2, 2))]


def _configs(pair: BrokerPair) -> list[dict[str, Any]]:
    names = pair.some_of(list(_SETTINGS)) * pair.pick(1, 1, 0, 2)
    return [
        {
            "name": name,
            "value": pair.any_of(_SETTINGS[name][0], pair.any_of(*_SETTINGS[name])),
            "config_operation": pair.pick(pair.any_of(0, 0, 1), 2, 3),
        }
        for name in names
    ]


def _replicas(pair: BrokerPair) -> list[int]:
    return pair.pick([NODE], [], [NODE, NODE], [77])


def _create(pair: BrokerPair) -> None:
    def topic(name: str) -> dict[str, Any]:
        numbers = pair.any_of([], [], pair.pick([0, 1], [1], [0, 0]))
        return {
            "name": name,
            "num_partitions": pair.pick(-1 if numbers else 2, -1, 0, -2, 1),
            "replication_factor": pair.pick(-1 if numbers else 1, -1, 0, 2),
            "assignments": [{"partition_index": number, "broker_ids": _replicas(pair)} for number in numbers],
            "configs": _configs(pair) if pair.any_of(True, False) else [],
        }

    topics = [topic(name) for name in _names(pair)]
    pair.ask("create_topics", topics=topics, timeout=TIMEOUT, validate_only=pair.pick(False, True))


def _grow(pair: BrokerPair) -> None:
    def topic(name: str) -> dict[str, Any]:
        assignments = pair.any_of(None, [{"broker_ids": _replicas(pair)} for _ in range(pair.pick(1, 0, 2))])
        return {"name": name, "count": pair.pick(pair.any_of(3, 4), 2, 0, -1), "assignments": assignments}

    topics = [topic(name) for name in _names(pair)]
    pair.ask("create_partitions", topics=topics, timeout=TIMEOUT, validate_only=pair.pick(False, True))


def _delete(pair: BrokerPair) -> None:
    names = _names(pair)
    pair.ask("delete_topics", topic_names=names, topics=[{"name": name} for name in names], timeout=TIMEOUT)


def _metadata(pair: BrokerPair) -> None:
    pair.ask(
        "metadata",
        4,
        topics=pair.pick([{"name": name} for name in _names(pair)], None),
        allow_auto_topic_creation=False,
        include_cluster_authorized_operations=pair.any_of(True, False),
        include_topic_authorized_operations=pair.any_of(True, False),
    )


def _auto_create(pair: BrokerPair) -> None:
    topics = [{"name": f"{pair.name}-auto"}]
    pair.ask("metadata", topics=topics, allow_auto_topic_creation=True)
    until(
        lambda: pair.kafka.ask("metadata", 1, topics=topics)["topics"][0]["partitions"], "Kafka's new topic"
    )
    await_metadata(pair.kafka)


def _resources(pair: BrokerPair) -> list[dict[str, Any]]:
    return [{"resource_type": TOPIC_RESOURCE, "resource_name": name} for name in _names(pair)]


def _alter(pair: BrokerPair) -> None:
    api, resources = pair.any_of("alter_configs", "incremental_alter_configs"), _resources(pair)
    if api == "alter_configs" and resources[1:] == resources[:1]:
        resources = resources[:1]  # Kafka never responds if a resource is repeated.
    pair.ask(
        api,
        resources=[resource | {"configs": _configs(pair)} for resource in resources],
        validate_only=pair.pick(False, True),
    )


def _describe(pair: BrokerPair) -> None:
    keys = pair.any_of(None, pair.some_of(list(_SETTINGS), 5))
    pair.ask(
        "describe_configs",
        resources=[resource | {"configuration_keys": keys} for resource in _resources(pair)],
        include_synonyms=pair.any_of(True, False),
        include_documentation=pair.any_of(True, False),
    )


def topics(pair: BrokerPair) -> None:
    for _ in range(20):
        pair.any_of(_create, _create, _create, _grow, _grow, _delete, _metadata, _metadata, _describe)(pair)
    _auto_create(pair)
    _auto_create(pair)
    pair.ask("api_versions", 3, client_software_name="not a name", client_software_version="1")


def settings(pair: BrokerPair) -> None:
    new_topic(pair)
    for _ in range(12):
        _alter(pair)
        _describe(pair)

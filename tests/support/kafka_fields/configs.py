"""Cases for DescribeConfigs, AlterConfigs and IncrementalAlterConfigs."""

from __future__ import annotations

from typing import Any

from kafka_fields.case import FieldCase, KafkaSession
from kafka_fields.topics import BAD_NAME, INVALID, OK, UNKNOWN, Observe, codes

TOPIC, BROKER, BROKER_LOGGER = 2, 4, 8
OF_TOPIC, OF_FILE, DEFAULT = 1, 4, 5
SET, DELETE, APPEND, SUBTRACT = range(4)
BAD_CONFIG = "INVALID_CONFIG"
INITIAL = {"retention.ms": "5"}
POLICY = "cleanup.policy"


def describe(
    kafka: KafkaSession, name: str, keys: list[str] | None = None, kind: int = TOPIC, **fields: Any
) -> Any:
    resource = {"resource_type": kind, "resource_name": name, "configuration_keys": keys}
    (result,) = kafka.send("DescribeConfigs", resources=[resource], **fields).results
    assert (result.resource_type, result.resource_name) == (kind, name)
    return result


def own_settings(kafka: KafkaSession, name: str, node: int | None = None) -> dict[str, str]:
    configs = describe(kafka, name, node=node).configs
    return {config.name: config.value for config in configs if config.config_source == OF_TOPIC}


# --- DescribeConfigs --------------------------------------------------------------------------------------


def values(result: Any) -> dict[str, tuple[str, int]]:
    return {config.name: (config.value, config.config_source) for config in result.configs}


def some_keys(kafka: KafkaSession) -> object:
    keys = ["retention.ms", POLICY, "colour", POLICY]
    return values(describe(kafka, kafka.new_topic(configs=INITIAL), keys, node=kafka.follower))


def no_keys(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    null, empty = values(describe(kafka, name)), values(describe(kafka, name, []))
    return null == empty, null["message.timestamp.type"], null["min.insync.replicas"]


def synonyms(kafka: KafkaSession) -> object:
    name = kafka.new_topic(configs=INITIAL)
    configs = (
        describe(kafka, name, ["retention.ms"], include_synonyms=on).configs[0] for on in (True, False)
    )
    return [[(one.name, one.value, one.source) for one in config.synonyms] for config in configs]


def documentation(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    results = (describe(kafka, name, include_documentation=on) for on in (True, False))
    return [{bool(config.documentation) for config in result.configs} for result in results]


def value_types(kafka: KafkaSession) -> object:
    keys = [POLICY, "compression.type", "min.cleanable.dirty.ratio", "retention.ms", "segment.bytes"]
    return [config.config_type for config in describe(kafka, kafka.new_topic(), keys).configs]


def own_broker(kafka: KafkaSession) -> object:
    keys = ["auto.create.topics.enable", "broker.id", "group.min.session.timeout.ms", "log.retention.ms"]
    return values(describe(kafka, "2", keys, BROKER, node=2))


def describing(kind: int, name: str) -> Observe:
    def observe(kafka: KafkaSession) -> object:
        result = describe(kafka, name, kind=kind, node=1)
        return *codes([result]), result.configs

    return observe


KIND, NAME, KEYS = "resources.resource_type", "resources.resource_name", "resources.configuration_keys"
DESCRIPTIONS = [
    (KEYS, "some keys", some_keys, {POLICY: ("delete", DEFAULT), "retention.ms": ("5", OF_TOPIC)}),
    (KEYS, "null and empty mean all keys", no_keys, (True, ("CreateTime", DEFAULT), ("2", DEFAULT))),
    (
        "include_synonyms",
        "synonyms",
        synonyms,
        [[("retention.ms", "5", OF_TOPIC), ("log.retention.ms", "-1", DEFAULT)], []],
    ),
    ("include_documentation", "documentation", documentation, [{True}, {False}]),
    (
        KIND,
        "a broker",
        own_broker,
        {
            "auto.create.topics.enable": ("true", DEFAULT),
            "broker.id": ("2", OF_FILE),
            "group.min.session.timeout.ms": ("100", OF_FILE),
            "log.retention.ms": ("-1", DEFAULT),
        },
    ),
    (NAME, "the brokers' defaults", describing(BROKER, ""), (OK, [])),
    (NAME, "another broker", describing(BROKER, "2"), (INVALID, [])),
    (NAME, "a broker that is not a number", describing(BROKER, "one"), (INVALID, [])),
    (NAME, "a missing topic", describing(TOPIC, "missing"), (UNKNOWN, [])),
    (NAME, "an invalid name", describing(TOPIC, "a b"), (BAD_NAME, [])),
    (KIND, "loggers", describing(BROKER_LOGGER, "1"), (INVALID, [])),
    (KIND, "an unknown type", describing(99, "1"), (INVALID, [])),
]

# --- AlterConfigs and IncrementalAlterConfigs -------------------------------------------------------------

Change = tuple[str, str | None] | tuple[str, str | None, int]


def resource(name: str, *changes: Change, kind: int = TOPIC) -> dict[str, Any]:
    configs = [dict(zip(("name", "value", "config_operation"), change, strict=False)) for change in changes]
    return {"resource_type": kind, "resource_name": name, "configs": configs}


def alter(kafka: KafkaSession, *resources: dict[str, Any], **fields: Any) -> list[str]:
    return codes(kafka.send(kafka.api, resources=list(resources), **fields).responses)


def altering(*changes: Change, on_follower: bool = False) -> Observe:
    """Return the error and the settings of a topic that had INITIAL. validate_only must agree and change nothing."""

    def observe(kafka: KafkaSession) -> object:
        name, node = kafka.new_topic(configs=INITIAL), kafka.follower if on_follower else None
        validated = alter(kafka, resource(name, *changes), validate_only=True, node=node)
        assert own_settings(kafka, name) == INITIAL
        assert alter(kafka, resource(name, *changes), node=node) == validated
        return validated[0], own_settings(kafka, name, node)

    return observe


def altering_resource(kind: int, name: str, change: Change = ("retention.ms", "1")) -> Observe:
    return lambda kafka: alter(kafka, resource(name, change, kind=kind), node=1)


def resource_twice(kafka: KafkaSession) -> object:
    name = kafka.new_topic()
    return alter(kafka, *[resource(name, ("retention.ms", "1"))] * 2), own_settings(kafka, name)


SETTING, OPERATION = "resources.configs.name resources.configs.value", "resources.configs.config_operation"
HOLDING = {"compression.type": "producer", "message.timestamp.type": "CreateTime", "min.insync.replicas": "1"}
REFUSED = {
    "colour": "red",
    "compression.type": "lz4",
    "max.message.bytes": "1000",
    "message.timestamp.type": "LogAppendTime",
    "min.insync.replicas": "3",
    "retention.ms": "-2",
    "segment.bytes": "",
    "segment.ms": "1000",
    POLICY: "tidy",
}
EITHER = [
    (
        f"{SETTING} validate_only",
        "a new value",
        altering(("retention.ms", " +7")),
        (OK, {"retention.ms": "7"}),
    ),
    (
        SETTING,
        "on a follower",
        altering(("retention.ms", "7"), on_follower=True),
        (OK, {"retention.ms": "7"}),
    ),
    (SETTING, "values that hold anyway", altering(*(HOLDING | INITIAL).items()), (OK, HOLDING | INITIAL)),
    (SETTING, "a null value", altering(("retention.ms", None)), (INVALID, INITIAL)),
    (SETTING, "a key twice", altering(("retention.ms", "1"), ("retention.ms", "1")), (INVALID, INITIAL)),
    *(
        (SETTING, f"{key}={value}", altering((key, value)), (BAD_CONFIG, INITIAL))
        for key, value in REFUSED.items()
    ),
    (NAME, "a resource twice", resource_twice, ([INVALID] * 2, {})),
    (NAME, "a missing topic", altering_resource(TOPIC, "missing"), [UNKNOWN]),
    (NAME, "a bad setting comes first", altering_resource(TOPIC, "missing", ("colour", "red")), [BAD_CONFIG]),
    (NAME, "an invalid name", altering_resource(TOPIC, "a b"), [BAD_NAME]),
    (NAME, "an empty name", altering_resource(TOPIC, ""), [INVALID]),
    (KIND, "a broker", altering_resource(BROKER, "1", ("log.retention.ms", "1")), [INVALID]),
    (KIND, "an unknown type", altering_resource(99, "1"), [INVALID]),
]
REPLACEMENTS = [
    (SETTING, "other settings are reset", altering((POLICY, "compact")), (OK, {POLICY: "compact"})),
    (SETTING, "no settings", altering(), (OK, {})),
]
INCREMENTS = [
    (OPERATION, "set", altering((POLICY, "compact", SET)), (OK, INITIAL | {POLICY: "compact"})),
    (OPERATION, "delete", altering(("retention.ms", None, DELETE)), (OK, {})),
    (OPERATION, "delete what is not set", altering(("segment.ms", None, DELETE)), (OK, INITIAL)),
    (OPERATION, "append", altering((POLICY, "compact", APPEND)), (OK, INITIAL | {POLICY: "compact,delete"})),
    (OPERATION, "subtract", altering((POLICY, "compact", SUBTRACT)), (OK, INITIAL | {POLICY: "delete"})),
    (OPERATION, "subtract the last policy", altering((POLICY, "delete", SUBTRACT)), (BAD_CONFIG, INITIAL)),
    (OPERATION, "append to a number", altering(("retention.ms", "1", APPEND)), (BAD_CONFIG, INITIAL)),
    (OPERATION, "an unknown operation", altering(("retention.ms", "1", 9)), (INVALID, INITIAL)),
]

CASES = [
    *(FieldCase("DescribeConfigs", *row) for row in DESCRIPTIONS),
    FieldCase("DescribeConfigs", KEYS, "types of values", value_types, [7, 2, 6, 5, 3], range(3, 4)),
    *(FieldCase("AlterConfigs", *row) for row in (*EITHER, *REPLACEMENTS)),
    *(FieldCase("IncrementalAlterConfigs", *row) for row in (*EITHER, *INCREMENTS)),
]

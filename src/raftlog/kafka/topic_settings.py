"""Settings of topics: retention and compaction can be chosen; of the others, only what holds anyway is accepted."""

from __future__ import annotations

import asyncio
import re
from types import ModuleType
from typing import Any, Final

from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.security.users import Operation
from raftlog.store import commands
from raftlog.store.topic import CLEANUP_POLICY, DIRTY_RATIO, POLICIES, SETTINGS
from raftlog.store.versions import Version

_TOPIC: Final = 2
_OF_TOPIC, _OF_BROKER = 1, 5
"""Where a value comes from, in Kafka's numbers."""
_SET, _DELETE = 0, 1
"""Operations of IncrementalAlterConfigs; the others are for lists."""
_TIMEOUT_S: Final = 10.0
_POLL_S: Final = 0.02


def settings(broker: KafkaBroker) -> dict[str, str]:
    """Return what holds for a topic without settings of its own, under Kafka's names."""
    majority = len(broker.brokers()) // 2 + 1
    return {
        "compression.type": "producer",
        "max.message.bytes": str(broker.settings.batch_bytes_max),
        "min.cleanable.dirty.ratio": str(DIRTY_RATIO),
        "min.compaction.lag.ms": "0",
        "min.insync.replicas": str(max(majority, broker.node.config.min_insync)),
        **{name: _shown(name, setting.default) for name, setting in SETTINGS.items()},
    }


def _shown(name: str, value: int) -> str:
    return (
        next(text for text, bits in POLICIES.items() if bits == value)
        if name == CLEANUP_POLICY
        else str(value)
    )


def requested(broker: KafkaBroker, configs: Any) -> tuple[dict[str, int | None], str]:
    """Return the changes that the configs of a request come to, and why they are refused: "" when they are not."""
    held = settings(broker)
    changes: dict[str, int | None] = {}
    for config in configs:
        operation = getattr(config, "config_operation", _SET)
        name, value = config.name, None if operation == _DELETE else config.value
        number = int(value) if re.fullmatch(r"-?[0-9]{1,19}", value or "") and value else None
        if name not in held:
            return (
                {},
                f"raftlog does not support the topic setting {name}; supported settings: {', '.join(held)}",
            )
        if operation not in (_SET, _DELETE):
            return {}, f"{name} can only be set or deleted"
        if name == CLEANUP_POLICY and value is not None:
            number = POLICIES.get(",".join(sorted({word.strip() for word in value.split(",")})))
            if number is None:
                return {}, f"{name} must be delete, compact or both, got {value}"
            if number & POLICIES["compact"] and (refusal := broker.node.version.refusal(Version.COMPACTION)):
                return {}, refusal
        if name in SETTINGS:
            allowed = SETTINGS[name].allowed
            if value is not None and (number is None or number not in allowed):
                return (
                    {},
                    f"{name} must be an integer from {allowed.start} to {allowed.stop - 1}, got {value}",
                )
            changes[name] = number
            continue
        fewer = name == "min.insync.replicas" and 1 <= (number or 0) <= int(held[name])
        if value not in (None, held[name]) and not fewer:
            return {}, f"raftlog cannot set {name} to {value}: it is fixed at {held[name]} for every topic"
    if changes and (refusal := broker.node.version.refusal(Version.DELETION)):
        return {}, refusal
    return changes, ""


async def alter_configs(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Replace the settings of topics: those that are not named go back to their defaults."""
    responses = await _alter(broker, request, types, dict.fromkeys(SETTINGS))
    return make(types.AlterConfigsResponse, throttle_time=NO_THROTTLE, responses=responses)


async def incremental_alter_configs(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Change some settings of topics."""
    responses = await _alter(broker, request, types, {})
    return make(types.IncrementalAlterConfigsResponse, throttle_time=NO_THROTTLE, responses=responses)


async def _alter(
    broker: KafkaBroker, request: Any, types: ModuleType, unnamed: dict[str, int | None]
) -> tuple[Any, ...]:
    responses = []
    async for resource in broker.node.turns.each(request.resources):
        changes, refusal = requested(broker, resource.configs)
        error, message = await _find(broker, resource, "alter")
        if not error and refusal:
            error, message = "INVALID_CONFIG", refusal
        elif not error and not request.validate_only:
            error = await _configure(broker, resource.resource_name.encode(), unnamed | changes)
            error = error or await broker.node.catalog.settle(_TIMEOUT_S)
        response = make(
            types.AlterConfigsResourceResponse,
            error_code=code(error),
            error_message=message,
            resource_type=resource.resource_type,
            resource_name=resource.resource_name,
        )
        responses.append(response)
    return tuple(responses)


async def _configure(broker: KafkaBroker, name: bytes, changes: dict[str, int | None]) -> str:
    """Return the error of a change. Clients send it to any broker, so a follower passes it on and waits to see it."""
    command = commands.configure_topic(name, changes)
    if broker.leads:
        return (await broker.propose(command, _TIMEOUT_S)).error
    for attempt in range(int(_TIMEOUT_S / _POLL_S)):
        topic = broker.machine.topics.get(name)
        if topic is not None and all(topic.settings.get(key) == value for key, value in changes.items()):
            return ""
        if not attempt:
            broker.forward(command)
        await asyncio.sleep(_POLL_S)
    return "REQUEST_TIMED_OUT"


async def _find(broker: KafkaBroker, resource: Any, operation: Operation) -> tuple[str, str | None]:
    """Return an error and its message unless a resource is a topic; this node is up to date afterwards."""
    if resource.resource_type != _TOPIC:
        return "INVALID_REQUEST", "raftlog supports configuration only for topics"
    if denied := topic_denied(operation, resource.resource_name):
        return denied, None
    if (await broker.read(_TIMEOUT_S)).error or await broker.node.catalog.settle(_TIMEOUT_S):
        return "REQUEST_TIMED_OUT", "no leader can be reached"
    return (
        "" if resource.resource_name.encode() in broker.machine.topics else "UNKNOWN_TOPIC_OR_PARTITION"
    ), None


async def describe_configs(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Say what holds for topics."""
    return make(
        types.DescribeConfigsResponse,
        throttle_time=NO_THROTTLE,
        results=tuple(
            [
                await _describe(broker, resource, types)
                async for resource in broker.node.turns.each(request.resources)
            ]
        ),
    )


async def _describe(broker: KafkaBroker, resource: Any, types: ModuleType) -> Any:
    error, message = await _find(broker, resource, "describe")
    own = {} if error else broker.machine.topics[resource.resource_name.encode()].settings
    wanted = resource.configuration_keys
    return make(
        types.DescribeConfigsResult,
        error_code=code(error),
        error_message=message,
        resource_type=resource.resource_type,
        resource_name=resource.resource_name,
        configs=tuple(
            make(
                types.DescribeConfigsResourceResult,
                name=name,
                value=_shown(name, own[name]) if name in own else value,
                read_only=name not in SETTINGS,
                config_source=_OF_TOPIC if name in own else _OF_BROKER,
                is_sensitive=False,
                synonyms=(),
                documentation=None,
            )
            for name, value in settings(broker).items()
            if not error and (not wanted or name in wanted)
        ),
    )

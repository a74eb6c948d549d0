"""Requests about producers and their transactions, one function each.

None waits for anything before it proposes its command, so those of one connection reach the log in their order.
"""

from __future__ import annotations

import secrets
from types import ModuleType
from typing import Any, Final

from raftlog.errors import ProtocolError
from raftlog.kafka.broker import KafkaBroker
from raftlog.kafka.caller import CALLER, group_denied, topic_denied
from raftlog.kafka.errors import code
from raftlog.kafka.group_requests import NAME_MAX, offsets_to_commit
from raftlog.kafka.schemas import NO_THROTTLE, make
from raftlog.kafka.transaction_service import now_ms
from raftlog.store import transactions
from raftlog.store.commands import Outcome
from raftlog.store.consumer_groups import NO_GENERATION
from raftlog.store.transactions import STALE_CONNECTION, ProducerEpoch

_NOBODY: Final = ProducerEpoch(-1, -1)


async def init_producer_id(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Give a producer an id and an epoch. With a transactional id, fence its last holder and abort what that left open.

    A new id is 62 random bits, which need no agreement.
    """
    name, error, holder = request.transactional_id, "", ProducerEpoch(secrets.randbits(62), 0)
    if name is not None:
        timeout_ms = round(request.transaction_timeout.total_seconds() * 1000)
        known = _producer(request) if getattr(request, "producer_id", -1) >= 0 else None
        outcome = Outcome(_refusal(broker, name))
        if not outcome.error and not 0 < timeout_ms <= broker.transactions.settings.timeout_ms_max:
            outcome = Outcome("INVALID_TRANSACTION_TIMEOUT")
        if not outcome.error:
            command = transactions.init(name, known, now_ms(), timeout_ms, holder.producer)
            outcome = await broker.transactions.write(command)
        error = _in_version(outcome.error, request, fenced_from=4)
        holder = _NOBODY if error else transactions.holder_of(outcome)
    return make(
        types.InitProducerIdResponse,
        throttle_time=NO_THROTTLE,
        error_code=code(error),
        producer_id=holder.producer,
        producer_epoch=holder.epoch,
    )


async def add_partitions_to_txn(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Include partitions in a transaction: all that are asked for, or none."""
    name, topics = request.v3_and_below_transactional_id, request.v3_and_below_topics
    who = ProducerEpoch(request.v3_and_below_producer_id, request.v3_and_below_producer_epoch)
    refused = _refusal(broker, name)
    errors = {
        (topic.name, number): refused
        or topic_denied("write", topic.name)
        or ("" if broker.machine.partition(topic.name.encode(), number) else "UNKNOWN_TOPIC_OR_PARTITION")
        for topic in topics
        for number in topic.partitions
    }
    error = "OPERATION_NOT_ATTEMPTED"
    if errors and not any(errors.values()):
        command = transactions.add(name, who, now_ms(), CALLER.get().origin, errors, ())
        error = _in_version((await broker.transactions.write(command)).error, request)
    results = tuple(
        make(
            types.AddPartitionsToTxnTopicResult,
            name=topic.name,
            results_by_partition=tuple(
                make(
                    types.AddPartitionsToTxnPartitionResult,
                    partition_index=number,
                    partition_error_code=code(errors[topic.name, number] or error),
                )
                for number in topic.partitions
            ),
        )
        for topic in topics
    )
    return make(
        types.AddPartitionsToTxnResponse, throttle_time=NO_THROTTLE, results_by_topic_v3_and_below=results
    )


async def add_offsets_to_txn(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Include a group in a transaction."""
    name, group = request.transactional_id, request.group_id
    error = _refusal(broker, name) or group_denied("read", group)
    if not error and not 0 < len(group) <= NAME_MAX:
        error = "INVALID_GROUP_ID"
    if not error:
        command = transactions.add(name, _producer(request), now_ms(), CALLER.get().origin, (), [group])
        error = _in_version((await broker.transactions.write(command)).error, request)
    return make(types.AddOffsetsToTxnResponse, throttle_time=NO_THROTTLE, error_code=code(error))


async def txn_offset_commit(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Take a group's offsets, which count once the transaction commits."""
    name = request.transactional_id
    error = _refusal(broker, name)
    offsets, errors = ({}, {}) if error else offsets_to_commit(broker, request)
    if offsets:
        member = getattr(request, "generation_id", NO_GENERATION), getattr(request, "member_id", "")
        command = transactions.commit_offsets(name, _producer(request), request.group_id, *member, offsets)
        error = (await broker.transactions.write(command)).error
    topics = tuple(
        make(
            types.TxnOffsetCommitResponseTopic,
            name=topic.name,
            partitions=tuple(
                make(
                    types.TxnOffsetCommitResponsePartition,
                    partition_index=partition.partition_index,
                    error_code=code(errors.get((topic.name, partition.partition_index), error)),
                )
                for partition in topic.partitions
            ),
        )
        for topic in request.topics
    )
    return make(types.TxnOffsetCommitResponse, throttle_time=NO_THROTTLE, topics=topics)


async def end_txn(broker: KafkaBroker, request: Any, types: ModuleType) -> Any:
    """Commit or abort a transaction; its markers are written before the answer.

    Raises ProtocolError, which closes the connection, if the request may be one of an earlier transaction. A client
    that does mean this one sends it again on a new connection.
    """
    name, origin = request.transactional_id, CALLER.get().origin
    error = _refusal(broker, name)
    if not error:
        outcome = await broker.transactions.end(name, _producer(request), origin, commit=request.committed)
        if outcome == STALE_CONNECTION:
            raise ProtocolError(
                f"EndTxn for {name!r} arrived on a connection that is older than the transaction"
            )
        error = _in_version(outcome.error, request)
    return make(types.EndTxnResponse, throttle_time=NO_THROTTLE, error_code=code(error))


def _refusal(broker: KafkaBroker, name: str) -> str:
    refused = broker.transactions.refusal(CALLER.get().user, name.encode())
    return refused or ("" if 0 < len(name) <= NAME_MAX else "INVALID_REQUEST")


def _producer(request: Any) -> ProducerEpoch:
    return ProducerEpoch(request.producer_id, request.producer_epoch)


def _in_version(error: str, request: Any, fenced_from: int = 2) -> str:
    """Return an error under the name that it has in a request's version (KIP-588)."""
    is_renamed = error == "INVALID_PRODUCER_EPOCH" and request.__version__ >= fenced_from
    return "PRODUCER_FENCED" if is_renamed else error

"""Sends each request of a sequence to both brokers, waits for Kafka's delayed effects, and collects mismatches."""

from __future__ import annotations

import contextlib
import itertools
import time
from collections.abc import Callable, Sequence
from datetime import timedelta
from functools import cache
from random import Random
from typing import Any, NamedTuple

from kafka_requests import KEYS
from waiting import until

from kafka_answers.differences import tolerating
from kafka_answers.endpoint import BrokerEndpoint, Request, SentRequest
from kafka_answers.mismatches import Mismatch, mismatches
from raftlog.kafka.apis import APIS

TIMEOUT = timedelta(seconds=60)
TOPIC_RESOURCE = 2

_CONTROLLER_WRITES = {
    "create_topics",
    "delete_topics",
    "create_partitions",
    "alter_configs",
    "incremental_alter_configs",
}
_READS = ("describe_", "list_", "fetch", "offset_fetch", "offset_for_", "find_", "metadata", "heartbeat")
_BARRIER = "barrier"
_barrier_values = itertools.count(time.time_ns() // 1000)


class StatesDivergedError(Exception):
    """Only one broker carried out a request, so the rest of the sequence cannot be compared."""


class PendingPair(NamedTuple):
    request: Request
    kafka: SentRequest
    raftlog: SentRequest


class BrokerPair:
    """Both brokers, and the random choices of one sequence.

    Attributes:
        name: The beginning of the names of this sequence's topics, groups and transactional IDs.
        sent: The requests so far.
        unexplained: The mismatches that are not known differences.
    """

    def __init__(self, kafka: BrokerEndpoint, raftlog: BrokerEndpoint, name: str, seed: int) -> None:
        self.kafka, self.raftlog, self.name, self.random = kafka, raftlog, name, Random(seed)
        self.sent: list[Request] = []
        self.unexplained: list[Mismatch] = []

    def pick(self, usual: Any, *unusual: Any) -> Any:
        """Return the usual value most of the time."""
        return usual if self.random.random() < 0.85 else self.random.choice(unusual)

    def any_of(self, *values: Any) -> Any:
        return self.random.choice(values)

    def some_of(self, values: Sequence[Any], most: int = 2) -> list[Any]:
        return self.random.sample(values, self.random.randint(1, min(most, len(values))))

    def ask(self, api: str, lowest_version: int = 0, /, **values: Any) -> dict[str, Any]:
        """Compare the responses to a request in a random version, and return Kafka's."""
        return self.finish(self.start(api, lowest_version, **values))

    def start(self, api: str, lowest_version: int = 0, /, **values: Any) -> PendingPair:
        low, high = APIS[KEYS[api]].versions
        request = Request(api, self.random.randint(max(low, lowest_version), high), values)
        self.sent.append(request)
        return PendingPair(request, self.kafka.send(request), self.raftlog.send(request))

    def finish(self, pending: PendingPair) -> dict[str, Any]:
        request = pending.request
        kafka = self._settled(request, self.kafka.receive(pending.kafka))
        raftlog = self.raftlog.receive(pending.raftlog)
        found = list(mismatches(request, self._own(request, kafka), self._own(request, raftlog)))
        self.unexplained += [mismatch for mismatch in found if not tolerating(mismatch)]
        is_write = not request.api.startswith(_READS)
        if is_write and any(it.is_error and "NONE" in (it.kafka, it.raftlog) for it in found):
            raise StatesDivergedError
        return kafka

    def _own(self, request: Request, response: dict[str, Any]) -> dict[str, Any]:
        """Remove the topics and groups of other sequences from a list of all."""
        if request.api == "list_groups":
            return response | {"groups": [it for it in response["groups"] if self.name in it["group_id"]]}
        if request.api == "metadata" and request.values["topics"] is None:
            return response | {"topics": [it for it in response["topics"] if self.name in it["name"]]}
        return response

    def _settled(self, request: Request, response: dict[str, Any]) -> dict[str, Any]:
        """Wait until Kafka has done what it does after responding, and return its final response."""
        if request.api in _CONTROLLER_WRITES:
            await_metadata(self.kafka)
        if request.api in ("end_txn", "init_producer_id"):
            until(lambda: not _is_writing_markers(self.kafka), "Kafka to write its markers")
        if request.api == "init_producer_id" and response["error_code"] == "CONCURRENT_TRANSACTIONS":
            # Unlike raftlog, Kafka needs a retry, and spends an epoch to fence a predecessor.
            response = self.kafka.receive(self.kafka.send(request))
            if response["error_code"] in ("PRODUCER_FENCED", "INVALID_PRODUCER_EPOCH"):
                raise StatesDivergedError  # Only Kafka has aborted the open transaction for a wrong epoch.
            is_takeover = request.version < 3 or request.values.get("producer_id", -1) < 0
            if is_takeover and response["error_code"] == "NONE":
                response["producer_epoch"] -= 1
                self.kafka.skipped_epochs.append(response["producer_epoch"] + len(self.kafka.skipped_epochs))
        return response


def _is_writing_markers(kafka: BrokerEndpoint) -> bool:
    states = ["PrepareCommit", "PrepareAbort", "PrepareEpochFence"]
    return bool(kafka.ask("list_transactions", 0, state_filters=states)["transaction_states"])


def await_metadata(kafka: BrokerEndpoint) -> None:
    """Wait until the broker has applied all that the controller has committed.

    The broker applies changes in order, but shows each before it has finished applying it. So everything earlier is
    complete once the second of two further changes is visible.
    """
    resource = {"resource_type": TOPIC_RESOURCE, "resource_name": _BARRIER}

    def shown() -> list[str]:
        asked = resource | {"configuration_keys": ["retention.ms"]}
        (result,) = kafka.ask("describe_configs", 1, resources=[asked])["results"]
        return [config["value"] for config in result["configs"]]

    for value in map(str, itertools.islice(_barrier_values, 2)):
        change = resource | {"configs": [{"name": "retention.ms", "value": value}]}
        kafka.ask("incremental_alter_configs", 0, resources=[change])
        until(lambda value=value: shown() == [value], "Kafka to apply a change")


@cache
def _prepared(address: str) -> tuple[int, int]:
    """Wait until a broker and its coordinators are ready. Return its node ID and its first leader epoch."""
    with BrokerEndpoint(address) as broker:

        def partition() -> dict[str, Any] | None:
            response = broker.ask("metadata", 7, topics=[{"name": _BARRIER}], allow_auto_topic_creation=True)
            return next(iter(response["topics"][0]["partitions"]), None)

        def has_coordinators() -> bool:
            responses = [broker.ask("find_coordinator", 1, key=_BARRIER, key_type=kind) for kind in (0, 1)]
            responses.append(broker.ask("list_groups", 0))
            responses.append(broker.ask("offset_fetch", 2, group_id=_BARRIER))
            for name in (None, _BARRIER):
                responses.append(
                    broker.ask("init_producer_id", 0, transactional_id=name, transaction_timeout=TIMEOUT)
                )
            return all(response["error_code"] == "NONE" for response in responses)

        found = until(partition, "a first topic", 60)
        until(has_coordinators, "the coordinators", 60, poll_s=0.1)
        return found["leader_id"], found["leader_epoch"]


def compare(sequence: Callable[[BrokerPair], None], seed: int, kafka: str, raftlog: str) -> BrokerPair:
    """Run a sequence against the single brokers at two addresses. Kafka's internal topics must have one partition."""
    with (
        BrokerEndpoint(kafka, *_prepared(kafka)) as theirs,
        BrokerEndpoint(raftlog, *_prepared(raftlog)) as ours,
    ):
        pair = BrokerPair(theirs, ours, f"s{time.time_ns():x}", seed)
        with contextlib.suppress(StatesDivergedError):
            sequence(pair)
    return pair

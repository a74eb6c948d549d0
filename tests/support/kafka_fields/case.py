"""A row of the tables, and the client that it runs with.

The client is kafka-python, which builds its messages from Kafka's own schemas and shares no code with raftlog.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from kafka.net.compat import KafkaNetClient
from kafka.protocol import admin, consumer, metadata, producer, sasl
from kio.schema.errors import ErrorCode

from outlast._internal.base.timeout_scaling import scaled
from raftlog.kafka.apis import APIS
from raftlog.testing.local_cluster import LocalCluster

REQUESTS = {
    name.removesuffix("Request"): kind
    for module in (admin, consumer, metadata, producer, sasl)
    for name, kind in vars(module).items()
    if name.endswith("Request") and getattr(kind, "API_KEY", None) in APIS
}


def advertised_versions(api: str) -> range:
    low, high = APIS[REQUESTS[api].API_KEY].versions
    return range(low, high + 1)


def fields_of(api: str, version: int) -> set[str]:
    """Return the paths of a request's fields in a version, such as topics.partitions.timestamp."""

    def leaves(fields: dict[str, Any], prefix: str) -> Iterator[str]:
        for name, field in fields.items():
            if field.for_version_q(version):
                inner = getattr(field, "fields", None)
                yield from leaves(inner, f"{prefix}{name}.") if inner else [prefix + name]

    return set(leaves(REQUESTS[api]._struct.fields, ""))


def error_name(code: int) -> str:
    """Return Kafka's name for an error code, such as NONE or INVALID_PARTITIONS."""
    return ErrorCode(code).name.upper()


class KafkaSession:
    """A client of a three-node cluster that sends one API in a fixed version, and the others in their newest."""

    def __init__(self, cluster: LocalCluster, api: str, version: int) -> None:
        self.cluster, self.api, self.version = cluster, api, version
        self.leader = cluster.leader().id
        self.follower = next(node for node in cluster.nodes if node != self.leader)
        self.client = KafkaNetClient(bootstrap_servers=cluster.bootstrap)
        self.client.check_version()

    def send(self, api: str, /, *, node: int | None = None, version: int | None = None, **fields: Any) -> Any:
        """Return the response of a node, by default the leader. Nested parts of a request may be dicts."""
        if version is None:
            version = self.version if api == self.api else advertised_versions(api)[-1]
        kind = REQUESTS[api]
        request = kind[version](**_built(kind._struct.fields, fields))
        return self.client.send_and_receive(node or self.leader, request, scaled(30) * 1000)

    def new_name(self) -> str:
        """Return an unused name for a topic, a group or a transactional ID."""
        return f"n{secrets.token_hex(6)}"

    def new_topic(self, partitions: int = 1, configs: dict[str, str] | None = None) -> str:
        name = self.new_name()
        topic = {
            "name": name,
            "num_partitions": partitions,
            "replication_factor": 3,
            "configs": [{"name": key, "value": value} for key, value in (configs or {}).items()],
        }
        (result,) = self.send("CreateTopics", topics=[topic], timeout_ms=30_000).topics
        assert error_name(result.error_code) == "NONE", result
        return name


def _built(schema: dict[str, Any], values: dict[str, Any]) -> dict[str, Any]:
    def part(field: Any, value: Any) -> Any:
        if isinstance(value, dict):
            return field.data_class(**_built(field.fields, value))
        return [part(field, item) for item in value] if isinstance(value, list) else value

    return {name: part(schema[name], value) for name, value in values.items()}


class FieldCase(NamedTuple):
    """One claim about a request.

    Attributes:
        fields: The paths of the fields whose values decide the result, separated by spaces.
        observe: Sends the request, and returns what a client sees.
        versions: Limits the case to some versions. It runs in every advertised version that has all its fields.
    """

    api: str
    fields: str
    claim: str
    observe: Callable[[KafkaSession], object]
    expected: object
    versions: range = range(100)

    def runs_in(self) -> list[int]:
        return [
            version
            for version in advertised_versions(self.api)
            if version in self.versions and set(self.fields.split()) <= fields_of(self.api, version)
        ]

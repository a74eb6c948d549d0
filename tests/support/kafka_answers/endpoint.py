"""One broker as a sequence sees it: requests and responses are dicts, with aliases for what the broker chooses.

These values must differ between brokers, and are the only ones that are normalised: the IDs of the cluster, nodes,
topics, members and producers; ports; the first leader epoch; the times of transaction markers; message texts; and the
order of lists.
"""

from __future__ import annotations

import contextlib
import select
import socket
import struct
from dataclasses import fields, is_dataclass, replace
from functools import cache
from typing import Any, NamedTuple, get_args, get_type_hints

from kafka_fields.batches import altered
from kafka_requests import KEYS, connect, receive
from kio.index import load_request_schema
from kio.schema.errors import ErrorCode

from raftlog.kafka import schemas

NODE = 1_000
"""The alias of the broker's node ID."""
HUNG_UP = "the connection was closed"
TRANSACTIONAL, CONTROL = 0x10, 0x20

_KEYS = KEYS | {"list_transactions": 66}
_NODE_FIELDS = {"node_id", "controller_id", "leader_id", "replica_nodes", "isr_nodes", "broker_ids"}
_MEMBER_FIELDS = {"member_id", "leader"}
_PRODUCER_FIELDS = {"producer_id", "v3_and_below_producer_id"}
_PRODUCER_EPOCH_FIELDS = {"producer_epoch", "v3_and_below_producer_epoch"}
_LEADER_EPOCH_FIELDS = {"leader_epoch", "current_leader_epoch"}
_TEXT_FIELDS = {"error_message", "batch_index_error_message", "documentation", "cluster_id"}
_BATCH_HEADER = struct.Struct(">qiibIhiqqqhii")
_BATCH_FIELDS = [
    "base_offset",
    "length",
    "leader_epoch",
    "magic",
    "crc",
    "attributes",
    "last_offset_delta",
    "first_timestamp",
    "max_timestamp",
    "producer_id",
    "producer_epoch",
    "base_sequence",
    "count",
]
_hints = cache(get_type_hints)


class Request(NamedTuple):
    """A request. Values for which its version has no field are left out, and omitted fields are empty."""

    api: str
    version: int
    values: dict[str, Any]


class ProducerBatch(NamedTuple):
    """A batch whose header gets each broker's own producer ID and epoch."""

    data: bytes
    producer_id: int
    producer_epoch: int
    base_sequence: int


class SentRequest(NamedTuple):
    connection: socket.socket
    frame: bytes

    def is_answered(self) -> bool:
        return bool(select.select([self.connection], [], [], 0)[0])


class BrokerEndpoint(contextlib.ExitStack):
    """The connections to one broker, and the aliases, for one sequence.

    Attributes:
        skipped_epochs: Producer epochs that the broker used itself. Aliases count only the other epochs.
    """

    def __init__(self, address: str, node: int = NODE, first_leader_epoch: int = 0) -> None:
        super().__init__()
        self.skipped_epochs: list[int] = []
        self._address, self._node, self._first_leader_epoch = address, node, first_leader_epoch
        self._idle: list[socket.socket] = []
        self._members: dict[str, str] = {}
        self._producers: dict[int, int] = {}

    def ask(self, api: str, version: int, /, **values: Any) -> dict[str, Any]:
        return self.receive(self.send(Request(api, version, values)))

    def send(self, request: Request) -> SentRequest:
        """Send a request on an idle connection."""
        key = _KEYS[request.api]
        kind = load_request_schema(key, request.version)
        body = b"\0" * kind.__flexible__ + schemas.packed(self._built(kind, request.values))
        frame = struct.pack(">ihhih4s", 14 + len(body), key, request.version, 1, 4, b"test") + body
        connection = self._idle.pop() if self._idle else self.enter_context(connect(self._address))
        connection.sendall(frame)
        return SentRequest(connection, frame)

    def receive(self, sent: SentRequest) -> dict[str, Any]:
        try:
            response = receive(*sent)
        except ConnectionError:
            return {"error_code": HUNG_UP}
        self._idle.append(sent.connection)
        return self._normalised("", response)

    def _built(self, kind: Any, values: dict[str, Any]) -> Any:
        chosen = {}
        for name in values.keys() & {field.name for field in fields(kind)}:
            inner = [hint for outer in get_args(_hints(kind)[name]) for hint in (outer, *get_args(outer))]
            part = next(filter(is_dataclass, inner), None)
            if part and values[name] is not None:
                chosen[name] = tuple(self._built(part, element) for element in values[name])
            else:
                chosen[name] = self._real(name, values[name])
        return replace(schemas.refused(kind, None), **chosen)

    def _real(self, name: str, value: Any) -> Any:
        """Return the broker's own value for an alias."""
        if isinstance(value, ProducerBatch):
            header = {field: self._real(field, getattr(value, field)) for field in value._fields[1:]}
            return altered(value.data, **header)
        if isinstance(value, list):
            return tuple(self._real(name, element) for element in value)
        if name in _NODE_FIELDS and value == NODE:
            return self._node
        if name in _MEMBER_FIELDS | _PRODUCER_FIELDS:
            aliases = self._members if name in _MEMBER_FIELDS else self._producers
            return next((real for real, alias in aliases.items() if alias == value), value)
        if name in _LEADER_EPOCH_FIELDS and value >= 0:
            return value + self._first_leader_epoch
        if name in _PRODUCER_EPOCH_FIELDS:
            for skipped in self.skipped_epochs:
                value += skipped <= value
        return value

    def _normalised(self, name: str, value: Any) -> Any:
        if is_dataclass(value):
            return {
                part.name: self._normalised(part.name, getattr(value, part.name)) for part in fields(value)
            }
        if isinstance(value, tuple):
            return [self._normalised(name, element) for element in value]
        if isinstance(value, ErrorCode):
            return value.name.upper()
        if name == "records" and value is not None:
            return self._batches(bytes(value))
        if name in _TEXT_FIELDS:
            return "a text"
        return self._alias(name, bytes(value) if isinstance(value, memoryview) else value)

    def _alias(self, name: str, value: Any) -> Any:
        if name in _NODE_FIELDS and value == self._node:
            return NODE
        if name == "port" and self._address.endswith(f":{value}"):
            return "the broker's port"
        if name == "topic_id" and value is not None:
            return "an ID"
        if name in _MEMBER_FIELDS and value and value != "stranger":
            return self._members.setdefault(value, f"member-{len(self._members)}")
        if name in _PRODUCER_FIELDS and value >= 0:
            return self._producers.setdefault(value, (1 << 40) + len(self._producers))
        if name in _LEADER_EPOCH_FIELDS and value >= 0:
            return value - self._first_leader_epoch
        if name in _PRODUCER_EPOCH_FIELDS:
            return value - sum(skipped <= value for skipped in self.skipped_epochs)
        return value

    def _batches(self, data: bytes) -> list[dict[str, Any]]:
        """Return the complete batches. Like a client, ignore one that the size limit has cut short."""
        batches = []
        while len(data) >= (end := 12 + int.from_bytes(data[8:12])):
            header = dict(zip(_BATCH_FIELDS, _BATCH_HEADER.unpack_from(data), strict=True))
            batch = {name: self._alias(name, value) for name, value in header.items()}
            batch["crc"] = altered(data[:end]) == data[:end]  # Its value depends on the producer ID.
            batch["body"], data = data[_BATCH_HEADER.size : end], data[end:]
            if header["attributes"] & CONTROL:
                # A marker ends with the coordinator's epoch and an empty list of headers.
                batch |= {"first_timestamp": 0, "max_timestamp": 0, "body": batch["body"][:-5]}
            batches.append(batch)
        return batches

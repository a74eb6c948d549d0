"""Single Kafka requests, for what no real client would send. kio writes and reads them."""

from __future__ import annotations

import socket
import ssl
import struct
from dataclasses import fields, is_dataclass, replace
from typing import Any, get_args, get_type_hints

from kio.index import load_request_schema, load_response_schema
from kio.serial import entity_reader

from outlast._internal.base.timeout_scaling import scaled
from raftlog.config import split_address
from raftlog.kafka import schemas
from raftlog.kafka.apis import APIS

KEYS = {api.name: key for key, api in APIS.items()}
VALID = {
    "api_versions": {"client_software_name": "test", "client_software_version": "1"},
    "create_partitions": {"assignments": None},
    "create_topics": {"num_partitions": -1, "replication_factor": -1, "assignments": ()},
    "metadata": {"name": ""},
}
"""Defaults for the fields whose emptiest value is an error."""


def build(kind: Any, values: dict[str, Any]) -> Any:
    """Return a request with one element in each list. Each value is set in the fields of its name, at any depth."""
    hints, chosen = get_type_hints(kind), {}
    for field in fields(kind):
        inner = [hint for outer in get_args(hints[field.name]) for hint in (outer, *get_args(outer))]
        if field.name in values:
            chosen[field.name] = values[field.name]
        elif part := next(filter(is_dataclass, inner), None):
            chosen[field.name] = (build(part, values),)
    return replace(schemas.refused(kind, None), **chosen)


def found(response: Any, name: str) -> list[Any]:
    """Return the values of all fields of a name, at any depth."""
    if isinstance(response, tuple):
        return [value for part in response for value in found(part, name)]
    if not is_dataclass(response):
        return []
    parts = tuple(getattr(response, field.name) for field in fields(response))
    return ([getattr(response, name)] if hasattr(response, name) else []) + found(parts, name)


def errors(response: Any) -> set[str]:
    codes = found(response, "error_code") + found(response, "partition_error_code")
    return {error.name.upper() for error in codes if error}


def connect(address: str, tls: ssl.SSLContext | None = None) -> socket.socket:
    host, port = split_address(address)
    plain = socket.create_connection((host, port), scaled(20))
    return tls.wrap_socket(plain, server_hostname=host) if tls else plain


def request(api: str, version: int | None = None, /, **values: Any) -> bytes:
    """Return a request's frame, by default in the highest version that is served."""
    key = KEYS[api]
    kind = load_request_schema(key, APIS[key].versions[1] if version is None else version)
    body = b"\0" * kind.__flexible__ + schemas.packed(build(kind, VALID.get(api, {}) | values))
    return struct.pack(">ihhih", 10 + len(body), key, kind.__version__, 1, 0) + body


def _read(connection: socket.socket, length: int) -> bytes:
    data = b""
    while len(data) < length and (more := connection.recv(length - len(data))):
        data += more
    return data


def receive(connection: socket.socket, sent: bytes) -> Any:
    """Return the response to the oldest pending request. Raises OSError if the broker closes the connection."""
    data = _read(connection, int.from_bytes(_read(connection, 4)))
    if not data:
        raise ConnectionError("hung up")
    kind = load_response_schema(*struct.unpack_from(">hh", sent, 4))
    return entity_reader(kind)(memoryview(data), 4 + kind.__header_schema__.__flexible__)[0]


def ask(connection: socket.socket, api: str, version: int | None = None, /, **values: Any) -> Any:
    connection.sendall(sent := request(api, version, **values))
    return receive(connection, sent)

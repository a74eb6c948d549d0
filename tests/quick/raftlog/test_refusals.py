"""Requests that are not served are refused in the layout that their client expects, whatever they are."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from kio.index import load_request_schema, load_response_schema
from kio.schema.errors import ErrorCode
from kio.schema.index import api_key_map, schema_name_map
from kio.serial import entity_reader
from kio.static.constants import EntityType

from raftlog.errors import ProtocolError
from raftlog.kafka import schemas
from raftlog.turns import Turns

REFUSED = ErrorCode.unsupported_version


def refusal(key: int, version: int, data: bytes, at: int) -> bytes:
    return asyncio.run(schemas.refusal(key, version, data, at, Turns()))


@pytest.mark.parametrize("key", api_key_map)
def test_refusal_is_a_response_that_clients_can_read(key: int) -> None:
    versions = [at for at, kinds in schema_name_map[api_key_map[key]].items() if EntityType.request in kinds]
    version = max(versions)
    request, response = load_request_schema(key, version), load_response_schema(key, version)
    tagged = b"\0" * request.__flexible__
    emptiest = schemas.packed(schemas.refused(request, None))
    answer = refusal(key, version, tagged + emptiest, 0)
    assert answer.startswith(tagged)
    found, size = entity_reader(response)(memoryview(answer), len(tagged))
    assert size + len(tagged) in (len(answer), len(answer) + len(tagged))
    assert getattr(found, "error_code", REFUSED) == REFUSED


def test_refusal_names_what_was_asked_for() -> None:
    request, response = load_request_schema(20, 1), load_response_schema(20, 1)
    asked = schemas.make(request, topic_names=("a", "b"), timeout=schemas.NO_THROTTLE)
    answer = refusal(20, 1, schemas.packed(asked), 0)
    found: Any = entity_reader(response)(memoryview(answer), 0)[0]
    assert [(one.name, one.error_code) for one in found.responses] == [("a", REFUSED), ("b", REFUSED)]


def test_an_unknown_api_key_or_version_gets_an_error_response() -> None:
    assert refusal(9999, 0, b"", 0) == b"\0\x23"
    assert refusal(3, 999, b"", 0) == b"\0\x23"


def test_request_that_is_cut_short_breaks_the_protocol() -> None:
    with pytest.raises(ProtocolError):
        refusal(20, 1, b"\0", 0)

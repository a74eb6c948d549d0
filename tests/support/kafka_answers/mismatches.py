"""Compares two normalised responses field by field."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any, NamedTuple

from kafka_answers.endpoint import Request

ABSENT = "absent"
_ERROR_FIELDS = ("error_code", "partition_error_code")
_IDENTIFYING_FIELDS = [
    "resource_name",
    "name",
    "topic",
    "group_id",
    "key",
    "member_id",
    "index",
    "partition",
    "partition_index",
    "api_key",
    "first_offset",
    "base_offset",
]


class Mismatch(NamedTuple):
    """A field in which the responses differ.

    Attributes:
        path: The field's name after those of the lists around it, such as topics.partitions.offset.
        keys: The names or numbers of the list elements around it.
        kafka_parent: The part of Kafka's response that has the field.
        raftlog_parent: The same part of raftlog's response.
    """

    request: Request
    path: str
    keys: tuple[Any, ...]
    kafka: Any
    raftlog: Any
    kafka_parent: dict[str, Any]
    raftlog_parent: dict[str, Any]

    @property
    def is_error(self) -> bool:
        return self.path.endswith(_ERROR_FIELDS)

    def __str__(self) -> str:
        api, version, values = self.request
        return (
            f"{api} v{version} {self.path} at {self.keys}: Kafka {self.kafka!r:.300}, raftlog {self.raftlog!r:.300}"
            f"\n    request: {values!r:.900}"
        )


def mismatches(
    request: Request,
    kafka: dict[str, Any],
    raftlog: dict[str, Any],
    path: str = "",
    keys: tuple[Any, ...] = (),
) -> Iterator[Mismatch]:
    """Yield the fields that differ. Where the error codes differ, the fields beside them are not compared."""
    errors = [name for name in _ERROR_FIELDS if kafka.get(name) != raftlog.get(name)]
    for name in errors or kafka:
        theirs, ours = kafka.get(name), raftlog.get(name)
        if theirs == ours:
            continue
        if not (_has_parts(theirs) and _has_parts(ours)):
            yield Mismatch(request, path + name, keys, theirs, ours, kafka, raftlog)
            continue
        theirs, ours = _by_key(theirs), _by_key(ours)
        for key in theirs | ours:
            inner = (*keys, key[0])
            if key in theirs and key in ours:
                yield from mismatches(request, theirs[key], ours[key], f"{path}{name}.", inner)
            else:
                yield Mismatch(
                    request,
                    path + name,
                    inner,
                    theirs.get(key, ABSENT),
                    ours.get(key, ABSENT),
                    kafka,
                    raftlog,
                )


def _has_parts(value: Any) -> bool:
    return isinstance(value, list) and all(isinstance(element, dict) for element in value)


def _by_key(elements: list[dict[str, Any]]) -> dict[tuple[Any, int], dict[str, Any]]:
    """Return a list's elements by their name or number, and by how often that has occurred."""
    seen, keyed = Counter[Any](), {}
    for element in elements:
        key = next((element[name] for name in _IDENTIFYING_FIELDS if name in element), None)
        seen[key] += 1
        keyed[key, seen[key]] = element
    return keyed

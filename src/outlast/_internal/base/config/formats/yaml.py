"""Parses YAML 1.2, with the core schema and merge keys.

Values are built directly from parser events. This yields the line of each key, detects duplicate keys, and
prevents tags from constructing objects. An alias refers to the same object as its anchor. Code that copies the result
may duplicate that object for each alias, so such code must limit the size of the copy.

Source: YAML 1.2.2, chapter 10.3.2 (tag resolution of the core schema); yaml.org/type/merge.html.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from copy import deepcopy
from typing import Any, NamedTuple

from outlast._internal.base.config.formats.base import (
    DEPTH_MAX,
    INT_DIGITS_MAX,
    TOO_LARGE,
    TOO_MANY,
    VALUES_MAX,
    Lines,
    Path,
    ReadError,
    ReadLimitError,
)
from outlast._internal.base.config.formats.cache import parsed_once

_NULL = {"", "~", "null", "Null", "NULL"}
_BOOL = {"true": True, "True": True, "TRUE": True, "false": False, "False": False, "FALSE": False}
_INT = re.compile(r"[-+]?[0-9]+|0o[0-7]+|0x[0-9a-fA-F]+")
_FLOAT = re.compile(
    r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?|[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)"
)


class Unquoted(NamedTuple):
    """A plain scalar, whose type is not decided yet."""

    text: str
    line: int

    def resolved(self, *, octal: bool = False) -> object:
        """Return the value in the core schema. Raises ReadError."""
        text = self.text
        if text in _NULL:
            return None
        if text in _BOOL:
            return _BOOL[text]
        if _INT.fullmatch(text):
            if len(text) > INT_DIGITS_MAX:
                raise ReadError(TOO_LARGE, self.line)
            if octal and re.fullmatch("0[0-7]+", text):
                return int(text, 8)
            return int(text, 0) if text[:2] in ("0o", "0x") else int(text)
        if _FLOAT.fullmatch(text):
            return float(text.lower().replace(".inf", "inf").replace(".nan", "nan"))
        return text


@parsed_once
def parse_unresolved(text: str) -> tuple[object, Lines]:
    """Like ``parse_yaml``, but each plain scalar is an ``Unquoted``. Callers share the result."""
    return _Builder(_events(text, is_foreign=False), tags=False, repeated=None, resolves=False).document()


def parse_yaml(
    text: str, *, tags: bool = False, repeated: list[tuple[str, int]] | None = None
) -> tuple[object, Lines]:
    """Return a YAML document's value (None if it is empty) and the line of each key.

    Raises ReadError unless the text is a single valid YAML 1.2 document.

    Args:
        tags: Whether to ignore tags instead of rejecting them. A tagged scalar is then read as a string. This mode
            is for files of programs that use YAML 1.1, so it also reads 0600 as octal.
        repeated: If a list is passed, duplicate keys are allowed, and the last value wins, as in PyYAML. Each
            overridden key is appended to the list with its line number.
    """
    value, lines, overridden = _parsed(text, tags=tags, may_repeat=repeated is not None)
    if repeated is not None:
        repeated += overridden
    return deepcopy(value), dict(lines)


@parsed_once
def _parsed(text: str, *, tags: bool, may_repeat: bool) -> tuple[object, Lines, list[tuple[str, int]]]:
    repeated: list[tuple[str, int]] = []
    events = _events(text, is_foreign=tags)
    return *_Builder(events, tags=tags, repeated=repeated if may_repeat else None).document(), repeated


def _events(text: str, *, is_foreign: bool) -> Iterator[Any]:
    """Yield a text's events. Another program's file shares its events with the review, unless it needs YAML 1.2.

    Each library is imported only when it is needed, because both are slow to load.
    """
    if is_foreign:
        from outlast._internal.base.config.formats.yaml_events import yaml_events

        try:
            yield from yaml_events(text)
        except ReadError as error:
            if isinstance(error, ReadLimitError):
                raise
        else:
            return
    from ruamel.yaml import YAML
    from ruamel.yaml.error import MarkedYAMLError, YAMLError

    try:
        yield from YAML(typ="safe", pure=True).parse(text)
    except MarkedYAMLError as error:
        mark = error.problem_mark or error.context_mark
        problem = re.sub(r"(?<=tag handle).*", "", error.problem or "invalid YAML")
        # Do not chain the parser's error: it quotes the line, which may contain a password.
        raise ReadError(problem, mark.line + 1 if mark else None) from None
    except (YAMLError, ValueError) as error:
        raise ReadError(f"invalid YAML: {error}".splitlines()[0]) from error


class _Builder:
    def __init__(
        self,
        events: Iterator[Any],
        *,
        tags: bool,
        repeated: list[tuple[str, int]] | None,
        resolves: bool = True,
    ) -> None:
        self._resolves = resolves
        self._events = events
        self._tags = tags
        self._repeated = repeated
        self._anchors: dict[str, object] = {}
        self._lines: Lines = {}
        self._key_lines: dict[int, tuple[object, dict[str, int]]] = {}
        """Each parsed mapping and the line numbers of its keys, by the mapping's id().

        The mapping itself is stored so that it stays alive, because Python could otherwise reuse its id.
        """
        self._inherited = 0

    def document(self) -> tuple[object, Lines]:
        value: object = None
        documents = 0
        for event in self._events:
            match _kind(event):
                case "StreamStart" | "DocumentEnd" | "StreamEnd":
                    continue
                case "DocumentStart":
                    documents += 1
                    if documents > 1:
                        raise ReadError("the file must contain only one YAML document", _line(event))
                case _:
                    value = self._value(event, ())
        return value, self._lines

    def _value(self, event: Any, path: Path) -> object:
        if _kind(event) == "Alias":
            if event.anchor not in self._anchors:
                raise ReadError("undefined alias; quote a value that starts with *", _line(event))
            return self._anchors[event.anchor]
        if event.tag is not None and not self._tags:
            raise ReadError("YAML tags are not supported; quote a value that starts with !", _line(event))
        if len(path) > DEPTH_MAX:
            raise ReadError(f"nested more than {DEPTH_MAX} levels deep", _line(event))
        value: object
        if _kind(event) == "Scalar":
            value = self._scalar(event)
        elif _kind(event) == "MappingStart":
            value = self._mapping(path)
        else:
            value = self._sequence(path)
        if event.anchor is not None:
            self._anchors[event.anchor] = value
        return value

    def _scalar(self, event: Any) -> object:
        """Return a scalar's value. Quoted and block scalars are strings."""
        if not event.implicit[0]:
            return event.value
        unquoted = Unquoted(event.value, _line(event))
        return unquoted.resolved(octal=self._tags) if self._resolves else unquoted

    def _mapping(self, path: Path) -> dict[str, object]:
        mapping: dict[str, object] = {}
        key_lines: dict[str, int] = {}
        parents: list[dict[str, object]] | None = None
        while _kind(event := next(self._events)) != "MappingEnd":
            if _kind(event) != "Scalar" or (event.tag is not None and not self._tags):
                raise ReadError("a key must be a plain string", _line(event))
            key = event.value
            # YAML reads leading no-break spaces as part of the key, not as indentation. Without this check, the key
            # would silently land in an outer mapping.
            if event.implicit[0] and key.startswith("\u00a0"):
                raise ReadError("the line is indented with no-break spaces", _line(event))
            if key == "<<" and event.implicit[0]:
                if parents is not None:
                    raise ReadError(
                        "duplicate key '<<'; to merge several mappings, write <<: [*a, *b]", _line(event)
                    )
                parents = self._parents(event, path)
                continue
            if key in mapping:
                if self._repeated is None:
                    raise ReadError(f"duplicate key {key!r}", _line(event))
                self._repeated.append((key, key_lines[key]))
            self._lines[(*path, key)] = key_lines[key] = _line(event)
            mapping[key] = self._value(next(self._events), (*path, key))
        inherited: dict[str, object] = {}
        for parent in parents or ():  # the mapping's own keys win, then those of earlier parents
            for key, value in parent.items():
                self._count_inherited()
                if key not in key_lines:
                    inherited[key] = value
                    self._lines[(*path, key)] = key_lines[key] = self._key_lines[id(parent)][1][key]
                    self._inherit_lines(value, (*path, key))
        mapping = inherited | mapping
        self._key_lines[id(mapping)] = (mapping, key_lines)
        return mapping

    def _parents(self, key: Any, path: Path) -> list[dict[str, object]]:
        """Return the mappings that a merge key refers to."""
        value = self._value(next(self._events), (*path, "<<"))
        named = value if isinstance(value, list) else [value]
        parents = [parent for parent in named if isinstance(parent, dict)]
        if len(parents) < len(named):
            raise ReadError("<< requires a mapping or a list of mappings, as in <<: *name", _line(key))
        return parents

    def _inherit_lines(self, value: object, path: Path) -> None:
        """Record the original line of each key that is nested in a merged value."""
        if isinstance(value, dict) and len(path) <= DEPTH_MAX:
            for key, line in self._key_lines[id(value)][1].items():
                self._count_inherited()
                self._lines[(*path, key)] = line
                self._inherit_lines(value[key], (*path, key))

    def _count_inherited(self) -> None:
        self._inherited += 1
        if self._inherited > VALUES_MAX:
            raise ReadError(TOO_MANY)

    def _sequence(self, path: Path) -> list[object]:
        items: list[object] = []
        while _kind(event := next(self._events)) != "SequenceEnd":
            item = (*path, len(items))
            self._lines[item] = _line(event)
            items.append(self._value(event, item))
        return items


def _kind(event: Any) -> str:
    """Return the kind of an event, such as ``Scalar``. PyYAML and ruamel.yaml give their classes the same names."""
    return type(event).__name__.removesuffix("Event")


def _line(event: Any) -> int:
    return int(event.start_mark.line) + 1

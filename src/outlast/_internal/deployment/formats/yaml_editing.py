"""Sets values in YAML or JSON text, and leaves every other character as it is.

A round trip through a YAML library would normalise indentation and quotes, so this works from the parser's positions.
"""

from __future__ import annotations

import copy
import io
import json
import re
import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from pydantic import JsonValue
from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError
from ruamel.yaml.events import (
    AliasEvent,
    CollectionEndEvent,
    CollectionStartEvent,
    DocumentStartEvent,
    Event,
    MappingStartEvent,
    ScalarEvent,
)
from ruamel.yaml.scalarstring import walk_tree

from outlast._internal.base.config.formats.base import Path
from outlast._internal.deployment.formats.errors import NotEditableError

_PLAIN: Final = re.compile(r"[A-Za-z_/][\w./=-]*|\d+[A-Za-z]{1,3}")
_NOT_TEXT: Final = ("on", "off", "yes", "no", "y", "n", "true", "false", "null")
"""Words that a YAML 1.1 parser reads as a boolean or null, so that they need quotes as strings."""
_MARK: Final = "outlast_edited_value"


@dataclass(slots=True)
class _Node:
    """A YAML value and its span. ``entries`` holds a mapping's key and value nodes, or a list's items by index."""

    event: Event
    start: int
    end: int
    entries: dict[str | int, tuple[_Node, _Node]] = field(default_factory=dict)
    target: _Node | None = None
    is_aliased: bool = False

    @property
    def is_collection(self) -> bool:
        return isinstance(self.event, CollectionStartEvent)

    @property
    def is_flow(self) -> bool:
        return isinstance(self.event, CollectionStartEvent) and bool(self.event.flow_style)

    @property
    def style(self) -> str:
        """A scalar's quote or block indicator, or ""."""
        return (self.event.style or "") if isinstance(self.event, ScalarEvent) else ""

    @property
    def is_empty(self) -> bool:
        return isinstance(self.event, ScalarEvent) and not self.style and not self.event.value


def with_values(text: str, values: Mapping[Path, JsonValue], *, line: int = 1, shared: bool = True) -> str:
    """Return the text with some values set.

    Missing mappings are added. An index just past the end of a list appends an item.

    Args:
        text: One or more YAML documents.
        values: The new values, by path.
        line: A line number that selects the document to change: any line within that document.
        shared: Whether an anchored mapping may be changed, which also changes all its aliases.

    Raises:
        NotEditableError: The text is not YAML, or has a form that cannot be changed in place.
    """
    for path, value in values.items():
        text = _set(text, _document(text, line), path, value, shared=shared)
    return text


def with_switch(text: str, path: Path, *, is_on: bool) -> str:
    """Return the text with the value at ``path`` set to an unquoted true or false. Raises NotEditableError."""
    return re.sub(rf"""(["']?){_MARK}\1""", str(is_on).lower(), with_values(text, {path: _MARK}))


def with_block(text: str, path: Path, items: list[JsonValue]) -> str:
    """Like ``with_values``, but write a list and its scripts on several lines, unless it is inside braces."""
    marked = with_values(text, {path: _MARK})
    if not (place := re.search(rf"(?m)^( *)\w+:( {_MARK})$", marked)):
        return with_values(text, {path: items})
    block, items = io.StringIO(), copy.deepcopy(items)
    walk_tree(items)  # selects the literal style for strings with line breaks
    YAML().dump(items, block)
    lines = textwrap.indent(block.getvalue().rstrip(), place[1] + " " * _indent_step(text))
    return f"{marked[: place.start(2)]}\n{lines}{marked[place.end() :]}"


def with_key_moved(text: str, *, line: int, key: str, path: Path, value: JsonValue) -> str:
    """Return the text with the entry ``key`` moved from line ``line`` to ``path``. Raises NotEditableError.

    The entry's nested lines and comments move with it. If they cannot be moved as text, the entry is removed and
    ``path`` is set to ``value`` instead.
    """
    start = sum(len(before) + 1 for before in text.split("\n")[: line - 1])
    name = re.escape(key)
    block = re.compile(rf"( *){name}:.*(?:(?:\n *(?:#.*)?)*\n\1[ -] *[^\s#].*)*").match(text, start)
    if block is None:
        raise NotEditableError
    rest = text[:start] + text[block.end() + 1 :]
    marked = with_values(rest, {path: _MARK})
    if not (place := re.search(rf"(?m)^( *){name}: {_MARK}$", marked)):
        return with_values(rest, {path: value})
    return marked.replace(place[0], re.sub(rf"(?m)^{block[1]}(?=.)", place[1], block[0]))


def _document(text: str, line: int) -> _Node:
    events, anchors = YAML(typ="safe", pure=True).parse(text), dict[str, _Node]()
    try:
        roots = [
            (event.start_mark.line, _node(next(events), events, anchors))
            for event in events
            if isinstance(event, DocumentStartEvent)
        ]
    except (YAMLError, ValueError, KeyError) as error:
        raise NotEditableError from error
    roots = [(start, root) for start, root in roots if root.is_collection]
    if not roots:
        raise NotEditableError
    return next((root for start, root in reversed(roots) if start < line), roots[0][1])


def _node(event: Event, events: Iterator[Event], anchors: dict[str, _Node]) -> _Node:
    node = _Node(event, event.start_mark.index, event.end_mark.index)
    if isinstance(event, AliasEvent):
        node.target = anchors[event.anchor]
        node.target.is_aliased = True
        return node
    while node.is_collection:
        if isinstance(inner := next(events), CollectionEndEvent):
            node.end = inner.end_mark.index if node.is_flow else node.end
            break
        key = value = _node(inner, events, anchors)
        if isinstance(event, MappingStartEvent):
            value = _node(next(events), events, anchors)
            # The parser may position an empty value after the comments that follow it.
            if value.is_empty and not node.is_flow:
                value.start = value.end = key.end
        node.entries[len(node.entries) if key is value else str(getattr(inner, "value", ""))] = (key, value)
        node.end = value.end
    if anchor := getattr(event, "anchor", None):
        anchors[anchor] = node
    return node


def _inherited(mapping: _Node, key: str | int) -> Iterator[_Node]:
    """Yield the mappings from which ``mapping`` inherits ``key`` through the merge key ``<<``."""
    if "<<" not in mapping.entries:
        return
    named = mapping.entries["<<"][1]
    is_list = named.is_collection and not isinstance(named.event, MappingStartEvent)
    items = [value for _, value in named.entries.values()] if is_list else [named]
    for item in items:
        parent = item.target or item
        if key in parent.entries:
            yield parent
        else:
            yield from _inherited(parent, key)


def _set(text: str, root: _Node, path: Path, value: JsonValue, *, shared: bool) -> str:
    node, step = root, _indent_step(text)
    for depth, key in enumerate(path):
        rest = path[depth + 1 :]
        # If this key is inherited through "<<", edit the mapping that it comes from. Adding the key here would hide
        # the whole inherited value, including the entries that should stay.
        if rest and key not in node.entries:
            node = next(_inherited(node, key), node)
        if node.is_aliased and not shared:
            raise NotEditableError
        if key not in node.entries:
            return _added(text, node, key, _nested(rest, value), step)
        name, child = node.entries[key]
        if not rest or not (child.target or child).is_collection:
            if rest and not child.is_empty and text[child.start : child.end] not in ("~", "null"):
                raise NotEditableError
            return _replaced(text, node, (name, child), _nested(rest, value), step)
        node = child.target or child
    raise NotEditableError


def _nested(path: Path, value: JsonValue) -> JsonValue:
    for key in reversed(path):
        value = [value] if isinstance(key, int) else {key: value}
    return value


def _indent_step(text: str) -> int:
    """Return by how much the file indents a nested mapping."""
    match = re.search(r"^( *)[\w-]+: *\n\1( +)[\w\"']", text, re.MULTILINE)
    return len(match[2]) if match else 2


def _column(text: str, index: int) -> int:
    return index - text.rfind("\n", 0, index) - 1


def _line_end(text: str, index: int) -> int:
    return len(text) if (end := text.find("\n", index)) < 0 else end


def _replaced(text: str, parent: _Node, entry: tuple[_Node, _Node], value: JsonValue, step: int) -> str:
    key, old = entry
    if old.is_aliased or old.style in ("|", ">") or (old.is_collection and not old.is_flow):
        raise NotEditableError
    if old.is_empty and not parent.is_flow and key is not old:
        colon = text.index(":", key.end) + 1
        if not isinstance(value, dict):
            return f"{text[:colon]} {_inline(value)}{text[colon:]}"
        end = _line_end(text, colon)
        return text[:end] + _block(value, _column(text, key.start) + step, step) + text[end:]
    quote = old.style or ('"' if key.style == '"' and parent.is_flow else "")
    # The old value was quoted, so write a number as a string too. The program that reads the file may require a
    # string.
    if old.style and isinstance(value, int | float):
        value = json.dumps(value)
    return text[: old.start] + _inline(value, quote) + text[old.end :]


def _added(text: str, parent: _Node, key: str | int, value: JsonValue, step: int) -> str:
    if isinstance(key, int) == isinstance(parent.event, MappingStartEvent):
        raise NotEditableError
    entries = list(parent.entries.values())
    if parent.is_flow:
        name, last = entries[-1] if entries else (parent, parent)
        quote = '"' if name.style == '"' else ""
        entry = _inline(value, quote) if isinstance(key, int) else _inline({key: value}, quote)[1:-1]
        if not entries:
            return text[: parent.end - 1] + entry + text[parent.end - 1 :]
        indent = text[name.start - _column(text, name.start) : name.start]
        return text[: last.end] + (", " if indent.strip() else f",\n{indent}") + entry + text[last.end :]
    if isinstance(key, int):
        end, dash = _entry_end(text, parent), text.rindex("-", 0, entries[0][0].start)
        return f"{text[:end]}\n{' ' * _column(text, dash)}- {_inline(value)}{text[end:]}"
    # Unless the new value is a mapping, put it after the last scalar entry, not below a long nested section.
    scalars = [entry for _, entry in entries if not entry.is_collection and not isinstance(value, dict)]
    end = _entry_end(text, scalars[-1] if scalars else parent)
    return text[:end] + _block({key: value}, _column(text, entries[0][0].start), step) + text[end:]


def _entry_end(text: str, node: _Node) -> int:
    """Return the offset at which a value's last line ends, not counting a block scalar's trailing line breaks."""
    return _line_end(text, len(text[: node.end].rstrip()))


def _block(mapping: Mapping[str, JsonValue], column: int, step: int) -> str:
    return "".join(
        f"\n{' ' * column}{_inline(key)}:"
        + (_block(value, column + step, step) if isinstance(value, dict) and value else f" {_inline(value)}")
        for key, value in mapping.items()
    )


def _inline(value: JsonValue, quote: str = "") -> str:
    if isinstance(value, dict):
        return "{" + ", ".join(f"{_inline(k, quote)}: {_inline(v, quote)}" for k, v in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(_inline(item, quote) for item in value) + "]"
    if isinstance(value, str) and quote == "'":
        return "'" + value.replace("'", "''") + "'"
    if isinstance(value, str) and not quote and _PLAIN.fullmatch(value) and value.lower() not in _NOT_TEXT:
        return value
    return json.dumps(value)


def mappings_in(value: JsonValue, path: Path = ()) -> Iterator[tuple[Path, dict[str, JsonValue]]]:
    """Yield every mapping in a parsed document with its path, outer ones first."""
    if isinstance(value, dict):
        yield path, value
        for key, below in value.items():
            yield from mappings_in(below, (*path, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from mappings_in(item, (*path, index))

"""Parses YAML 1.1 as Patroni does, which is with PyYAML's ``safe_load``. ``yaml_editing.py`` is the editor.

As in Patroni, ``off`` and ``no`` are false, the last duplicate key wins, and an unknown tag is an error.
"""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Final

import yaml  # type: ignore[import-untyped]  # comes with Patroni

from outlast._internal.base.config.formats.base import (
    TOO_LARGE,
    Path,
    ReadError,
    ReadLimitError,
)
from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.base.config.formats.syntax_errors import syntax_error
from outlast._internal.base.config.formats.yaml_events import bounded_events, read_error, yaml_events
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.errors import YamlLimitError as YamlLimitError
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings

_MERGE_TAG: Final = "tag:yaml.org,2002:merge"
_INTEGER_BITS_MAX: Final = 4096
_LIBYAML_IS_LENIENT: Final = re.compile(r"""[\t?!]|["'\]}]#|[|>][-+\d]*#|.\ufeff""", re.DOTALL)
"""Text that libyaml may accept although PyYAML's own scanner, which Patroni uses, does not."""
_COMMENT_LINE: Final = re.compile(r"(?m)^ *#.*")
_FAILURES: Final = (yaml.YAMLError, ValueError, LookupError, AttributeError, TypeError)
"""The errors that loading can raise. An invalid value, such as the date 2025-13-01, raises a built-in error."""


class _EventLoader(yaml.composer.Composer, yaml.constructor.SafeConstructor, yaml.resolver.Resolver):  # type: ignore[misc]
    """PyYAML's ``SafeLoader``, with events that were parsed already in place of its parser."""

    def __init__(self, events: Iterable[Any]) -> None:
        for base in _EventLoader.__bases__:
            base.__init__(self)
        self._events = deque(events)

    def check_event(self, *kinds: type) -> bool:
        return isinstance(self._events[0], kinds)

    def peek_event(self) -> Any:
        return self._events[0]

    def get_event(self) -> Any:
        return self._events.popleft()


@dataclass(frozen=True, slots=True)
class YamlFile:
    """A parsed file. It is cached and shared, so nothing in it may be changed.

    Attributes:
        root: The setting that represents the whole file.
        entries: Every section, value and list item by its dotted name, outer ones first.
        repeated: The keys that a later duplicate in the same section overrides.
    """

    root: FileSetting
    data: Mapping[Any, Any]
    entries: Mapping[str, FileSetting]
    repeated: Sequence[FileSetting]

    def settings(self, host: str = "") -> FileSettings:
        """Return the entries as ``FileSettings``, in which a missing key has the line of its section."""
        return FileSettings(self.root, dict(self.entries), host=host)


@parsed_once
def read_yaml(source: Source, kind: str) -> YamlFile:
    """Parse a file that holds one mapping. Raises ConfigError, or its subclass YamlLimitError.

    Args:
        kind: The format, such as ``patroni`` or ``vip-manager``. Only ``patroni`` is held to PyYAML's
            stricter scanner, which rejects some tabs that other programs accept.
    """
    try:
        return _load(_EventLoader(_events(source.text, kind)), FileSetting(kind, source.file, 1))
    except ReadLimitError as error:
        raise YamlLimitError(error.message, file=source.file, line=error.line, hint=error.hint) from None
    except ReadError as error:
        raise syntax_error(error, source.text, source.file) from None
    except yaml.MarkedYAMLError as error:
        raise syntax_error(read_error(error), source.text, source.file) from None
    except _FAILURES:
        reason = "a value looks like a date or a number, but is not a valid one"
        raise ConfigError(reason, file=source.file, line=1, hint="put the value in quotes") from None


def _events(text: str, kind: str) -> Iterable[Any]:
    """Return libyaml's events, or those of PyYAML's own scanner if the two may disagree."""
    if kind != "patroni" or not _LIBYAML_IS_LENIENT.search(_COMMENT_LINE.sub("", text)):
        try:
            return yaml_events(text)
        except ReadError as error:
            if isinstance(error, ReadLimitError):
                raise
    return bounded_events(text, is_strict=True)


def is_malformed(text: str) -> bool:
    """Return whether libyaml rejects the syntax of a text's first document.

    This predicts what Go programs such as etcd do, because Go's YAML parser is a port of libyaml.
    """
    if not yaml.__with_libyaml__:
        return False
    try:
        for event in bounded_events(text):
            if isinstance(event, yaml.DocumentEndEvent):
                break
    except ReadError as error:
        return not isinstance(error, ReadLimitError) and not yaml.reader.Reader.NON_PRINTABLE.search(text)
    return False


def line_with_no_break_space(text: str) -> int | None:
    """Return the first line on which a no-break space changes what valid YAML means, or None.

    That is so at either end of an unquoted key or value, and after a colon or a dash. Prose may have them elsewhere.
    """
    with suppress(ReadError):
        for event in yaml_events(text) if "\u00a0" in text else ():
            is_plain = isinstance(event, yaml.ScalarEvent) and not event.style
            if is_plain and re.search(r"^(-|[\w.-]+:)?\u00a0|\u00a0(#|$)", event.value):
                return text.count("\n", 0, text.find("\u00a0", event.start_mark.index)) + 1
    return None


def settings_of(data: object, root: FileSetting, origins: Mapping[str, FileSetting]) -> FileSettings:
    """Return the settings of a document that was merged from several sources. ``data`` becomes the root's value.

    Args:
        origins: The file and line of each entry, by dotted name. An entry that is not listed gets the location of
            its section.
    """
    settings = FileSettings(replace(root, value=data))
    waiting = [("", data)]
    for section, value in waiting:  # The list grows during the loop.
        if not isinstance(value, dict | list):
            continue
        children = value.items() if isinstance(value, dict) else enumerate(value)
        for key, inner in children:
            name = _name(section, str(key))
            origin = origins[name] if name in origins else settings[name]
            settings.entries[name] = origin if origin.value is inner else replace(origin, value=inner)
            waiting.append((name, inner))
    return settings


def _name(section: str, key: str) -> str:
    """Return an entry's dotted name.

    A key of ``postgresql.parameters`` is converted to lower case. Any other key that contains a dot is quoted.
    """
    if section.endswith("postgresql.parameters"):
        key = key.lower()
    elif "." in key:
        key = f'"{key}"'
    return f"{section}.{key}" if section else key


def _load(loader: Any, root: FileSetting) -> YamlFile:
    node = loader.get_single_node()
    if node is None:
        raise ConfigError("the file is empty", file=root.file, line=1)
    repeated = [FileSetting(root.kind, root.file, _line(key), (key.value,)) for key in _repeated_keys(node)]
    data = loader.construct_document(node)  # this also resolves the merge keys in the nodes
    if not isinstance(data, dict):
        raise ConfigError("the file must be a mapping of settings", file=root.file, line=1)
    entries: dict[str, FileSetting] = {}
    waiting: list[tuple[str, Path, Any, object]] = [("", (), node, data)]
    for section, path, section_node, value in waiting:  # The list grows during the loop.
        for key, line, inner_node, inner in _children(loader, section_node, value):
            if isinstance(inner, int) and inner.bit_length() > _INTEGER_BITS_MAX:
                raise ReadLimitError(TOO_LARGE, line)
            name = _name(section, str(key))
            entries[name] = FileSetting(root.kind, root.file, line, (*path, key), inner)
            waiting.append((name, (*path, key), inner_node, inner))
    return YamlFile(root, data, entries, repeated)


def _children(loader: Any, node: Any, value: object) -> Iterator[tuple[str | int, int, Any, object]]:
    """Yield the key or index, the line, the node and the value of each entry of a mapping or a list."""
    if isinstance(value, dict) and isinstance(node, yaml.MappingNode):
        pairs = {loader.construct_object(key): (key, inner) for key, inner in node.value}
        for name, (key, inner) in pairs.items():
            yield str(name), _line(key), inner, value.get(name)
    elif isinstance(value, list):
        for index, (inner, item) in enumerate(zip(node.value, value, strict=True)):
            yield index, _line(inner), inner, item


def _repeated_keys(root: Any) -> list[Any]:
    """Return the keys that a later duplicate overrides."""
    replaced: dict[Any, Any] = {}
    waiting = [root]
    for node in waiting:  # The list grows during the loop.
        if isinstance(node, yaml.SequenceNode):
            waiting += node.value
        elif isinstance(node, yaml.MappingNode):
            waiting += [part for pair in node.value for part in pair]
            keys = [
                key for key, _ in node.value if isinstance(key, yaml.ScalarNode) and key.tag != _MERGE_TAG
            ]
            last = {key.value: key for key in keys}
            replaced |= {id(key): key for key in keys if last[key.value] is not key}
    return list(replaced.values())


def _line(node: Any) -> int:
    return int(node.start_mark.line) + 1

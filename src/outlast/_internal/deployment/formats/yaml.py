"""Parses YAML 1.1 as Patroni does, which is with PyYAML's ``safe_load``. ``yaml_editing.py`` is the editor.

As in Patroni, ``off`` and ``no`` are false, the last duplicate key wins, and an unknown tag is an error.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, Final

import yaml  # type: ignore[import-untyped]  # comes with Patroni

from outlast._internal.base.config.formats.base import TOO_LARGE, TOO_MANY, VALUES_MAX, Path, ReadError
from outlast._internal.base.config.formats.syntax_errors import syntax_error
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings

_MERGE_TAG: Final = "tag:yaml.org,2002:merge"
_INTEGER_BITS_MAX: Final = 4096
_DEPTH_MAX: Final = 500
"""The maximum nesting depth.

Only nesting through aliases can exceed it. If the text itself is nested this deeply, PyYAML hits Python's recursion
limit first.
"""
_QUOTED_WORD: Final = re.compile(r"""(?:(?<=alias)|(?<=anchor)|(?<=handle)) ['"].*""")
"""Matches the part of a PyYAML error message that quotes the input. It is removed because it may be a password."""
_LIBYAML_IS_LENIENT: Final = re.compile(r"""[\t?!]|["'\]}]#|[|>][-+\d]*#|.\ufeff""", re.DOTALL)
"""Text that libyaml may accept although PyYAML's own scanner, which Patroni uses, does not."""
_FAILURES: Final = (yaml.YAMLError, ValueError, LookupError, AttributeError, TypeError, RecursionError)
"""The errors that loading can raise. An invalid value, such as the date 2025-13-01, raises a built-in error."""


class YamlLimitError(ConfigError):
    """Raised when a YAML file exceeds Outlast's limits, although the program that it configures may accept it."""


class _FastLoader(yaml.composer.Composer, getattr(yaml, "CSafeLoader", object)):  # type: ignore[misc]
    """libyaml's parser with PyYAML's composer. The composer in C would overflow the stack on deep nesting."""

    def __init__(self, text: str) -> None:
        yaml.CSafeLoader.__init__(self, text)
        yaml.composer.Composer.__init__(self)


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


@lru_cache(maxsize=256)
def read_yaml(source: Source, kind: str) -> YamlFile:
    """Parse a file that holds one mapping. Raises ConfigError, or its subclass YamlLimitError.

    Args:
        kind: The format, such as ``patroni`` or ``vip-manager``. Only ``patroni`` is held to PyYAML's
            stricter scanner, which rejects some tabs that other programs accept.
    """
    root = FileSetting(kind, source.file, 1)
    if yaml.__with_libyaml__ and not (kind == "patroni" and _LIBYAML_IS_LENIENT.search(source.text)):
        try:
            return _load(_FastLoader(source.text), root)
        except _FAILURES:
            pass  # Fall back to PyYAML's pure-Python parser, whose result is authoritative.
    try:
        return _load(yaml.SafeLoader(source.text), root)
    except _FAILURES as error:
        # The cause is hidden, because PyYAML's error quotes the line, which may hold a password.
        raise _error(error, source) from None


def is_malformed(text: str) -> bool:
    """Return whether libyaml rejects the syntax of a text's first document.

    This predicts what Go programs such as etcd do, because Go's YAML parser is a port of libyaml.
    """
    if not yaml.__with_libyaml__:
        return False
    try:
        for event in yaml.parse(text, yaml.CSafeLoader):
            if isinstance(event, yaml.DocumentEndEvent):
                break
    except _FAILURES as error:
        return isinstance(error, yaml.scanner.ScannerError | yaml.parser.ParserError)
    return False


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
    repeated = [
        FileSetting(root.kind, root.file, _line(key), (key.value,)) for key in _repeated_keys(node, root.file)
    ]
    data = loader.construct_document(node)  # this also resolves the merge keys in the nodes
    if not isinstance(data, dict):
        raise ConfigError("the file must be a mapping of settings", file=root.file, line=1)
    entries: dict[str, FileSetting] = {}
    waiting: list[tuple[str, Path, Any, object]] = [("", (), node, data)]
    for section, path, section_node, value in waiting:  # The list grows during the loop.
        for key, line, inner_node, inner in _children(loader, section_node, value):
            if len(path) > _DEPTH_MAX:
                raise YamlLimitError(f"nested more than {_DEPTH_MAX} levels deep", file=root.file, line=line)
            if isinstance(inner, int) and inner.bit_length() > _INTEGER_BITS_MAX:
                raise YamlLimitError(TOO_LARGE, file=root.file, line=line)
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


def _repeated_keys(root: Any, file: str) -> list[Any]:
    """Return the keys that a later duplicate overrides. Raises YamlLimitError if the aliases expand too far."""
    replaced: dict[Any, Any] = {}
    waiting = [root]
    for node in waiting:  # The list grows during the loop.
        if len(waiting) > 2 * VALUES_MAX:  # Each value also has a node for its key.
            raise YamlLimitError(
                f"the file {TOO_MANY}", file=file, hint="remove what its program does not read"
            )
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


def _error(error: Exception, source: Source) -> ConfigError:
    if isinstance(error, RecursionError):
        return ConfigError("the file is nested too deeply", file=source.file, line=1)
    if isinstance(error, yaml.reader.ReaderError):
        line = source.text.count("\n", 0, error.position) + 1
        return ConfigError("the line contains a control character", file=source.file, line=line)
    if not isinstance(error, yaml.MarkedYAMLError):
        reason = "a value looks like a date or a number, but is not a valid one"
        return ConfigError(reason, file=source.file, line=1, hint="put the value in quotes")
    # The parser detects a missing colon or an unclosed quote only later, so report the line where the token
    # starts.
    starts_earlier = error.context in ("while scanning a simple key", "while scanning a quoted scalar")
    line = (error.context_mark if starts_earlier else error.problem_mark).line + 1
    if "tag" in f"{error.context} {error.problem}".split():
        reason = "cannot read a value that starts with !"
        return ConfigError(reason, file=source.file, line=line, hint="put the value in quotes")
    is_fragment = error.problem in ("second occurrence", "but found another document")
    reason = _QUOTED_WORD.sub("", error.context if is_fragment else error.problem)
    return syntax_error(ReadError(reason, line), source.text, source.file)

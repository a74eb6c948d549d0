"""Reads Kubernetes resources from YAML or JSON as kubectl does, and sets values in their text.

As in kubectl, ``on`` and ``no`` are booleans, a date is a string, an anchor may be redefined, and the last
duplicate key wins.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

import yaml  # type: ignore[import-untyped]  # comes with Patroni
from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path, ReadError, ReadLimitError
from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.base.config.formats.syntax_errors import syntax_error
from outlast._internal.base.config.formats.yaml_events import bounded_events
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.errors import NotEditableError, YamlLimitError
from outlast._internal.deployment.formats.yaml_editing import with_values

MANIFEST_BYTES_MAX: Final = 64 << 20
"""The size limit for a manifest, in bytes. It is large because a rendered chart's CRDs take several megabytes."""
_VALUES_MAX: Final = 500_000
"""The most values that one document may have once its aliases are expanded."""
_DEPTH_MAX: Final = 100
_SEPARATOR: Final = re.compile(r"^(?=---(?:\s|$))", re.MULTILINE)
_DEFINITION: Final = re.compile(r"""^kind:[ \t]*["']?CustomResourceDefinition\b""", re.MULTILINE)
_SURROGATES: Final = re.compile(r"\\\\|(\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2})")
_WORDS: Final[Mapping[str, bool | None]] = {
    spelling: value
    for words, value in (("y yes on true", True), ("n no off false", False), ("null ~", None))
    for word in words.split()
    for spelling in (word, word.title(), word.upper())
}
_DECIMAL: Final = re.compile(r"[-+]?(0|[1-9][0-9_]{0,30})")
_OCTAL: Final = re.compile(r"0o?[0-7]{1,30}")
_HEXADECIMAL: Final = re.compile(r"0x[0-9a-fA-F]{1,15}")
_FRACTION: Final = re.compile(r"[-+]?([0-9]{1,30}(\.[0-9]*)?|\.[0-9]+)([eE][-+]?[0-9]{1,2})?")


@dataclass(frozen=True, slots=True)
class _Located:
    """A parsed value with its line number and its child entries."""

    value: Any
    line: int
    entries: Mapping[str | int, _Located] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ManifestDocument:
    """One YAML document of a file: the text between two ``---`` separators.

    Attributes:
        start: The document's offset in the file's text.
        line: The number of the document's first line in the file.
    """

    file: str
    text: str
    start: int
    line: int


@dataclass(frozen=True, eq=False)
class ManifestResource:
    """A Kubernetes resource in a file.

    Attributes:
        prefix: The resource's path in the document. It is empty unless the resource is an item of a list.
    """

    document: ManifestDocument
    prefix: Path
    _root: _Located

    @property
    def data(self) -> dict[str, Any]:
        """The resource's content as JSON data.

        A YAML alias and its anchor share one object, so changing one would change both. Before you change the result,
        copy it with a JSON round trip, which separates them.
        """
        return dict(self._root.value)

    @property
    def file(self) -> str:
        """The name of the resource's file."""
        return self.document.file

    @cached_property
    def group(self) -> str:
        """The resource's API group, such as ``postgresql.cnpg.io``, or "" for the core group."""
        return self._text("apiVersion").rpartition("/")[0]

    @cached_property
    def kind(self) -> str:
        """The resource's kind, such as ``Cluster``."""
        return self._text("kind")

    @cached_property
    def name(self) -> str:
        """The resource's name, or ""."""
        return self._text("metadata", "name")

    @cached_property
    def namespace(self) -> str:
        """The resource's namespace, or "" if the manifest does not set one."""
        return self._text("metadata", "namespace")

    def get(self, *path: str | int) -> Any:
        """Return the value at a path of keys and indexes, or None."""
        located, is_found = self._closest(path)
        return located.value if is_found else None

    def line_of(self, *path: str | int) -> int:
        """Return the line number of a key. For a missing key, return the line of its closest existing parent."""
        return self._closest(path)[0].line

    def _text(self, *path: str) -> str:
        value = self.get(*path)
        return "" if value is None or isinstance(value, dict | list) else str(value)

    def _closest(self, path: Path) -> tuple[_Located, bool]:
        located = self._root
        for key in path:
            if key not in located.entries:
                return located, False
            located = located.entries[key]
        return located, True


def resources_in(source: Source) -> list[ManifestResource]:
    """Return a file's resources, except CustomResourceDefinitions. Raises ConfigError for invalid syntax."""
    return [resource for document in documents_in(source) for resource in resources_of(document)]


def documents_in(source: Source) -> Iterator[ManifestDocument]:
    """Yield a file's documents without parsing them, except CustomResourceDefinitions."""
    start, line = 0, 1
    for text in _SEPARATOR.split(source.text):
        if text.strip() and not _DEFINITION.search(text):
            yield ManifestDocument(source.file, text, start, line)
        start, line = start + len(text), line + text.count("\n")


def resources_of(document: ManifestDocument, *, needs_version: bool = True) -> list[ManifestResource]:
    """Return the resource in a document, or the items of its list. Raises ConfigError for invalid syntax."""
    root = _parse(document)
    return list(_resources(document, (), root, needs_version)) if root else []


def data_of(document: ManifestDocument) -> Any:
    """Return the content of a document that need not be a resource. Raises ConfigError for invalid syntax."""
    root = _parse(document)
    return root.value if root else None


def _resources(
    document: ManifestDocument, prefix: Path, located: _Located, needs_version: bool
) -> Iterator[ManifestResource]:
    value = located.value
    if isinstance(value, list):
        for index, item in located.entries.items():
            yield from _resources(document, (*prefix, index), item, needs_version)
    elif (
        isinstance(value, dict)
        and isinstance(value.get("kind"), str)
        and ("apiVersion" in value or not needs_version)
    ):
        if value["kind"].endswith("List") and "items" in value:
            yield from _resources(document, (*prefix, "items"), located.entries["items"], needs_version)
        elif value["kind"] != "CustomResourceDefinition":
            yield ManifestResource(document, prefix, located)


@parsed_once
def _parse(document: ManifestDocument) -> _Located | None:
    try:
        events = bounded_events(_as_yaml(document.text), _DEPTH_MAX, _VALUES_MAX)
        roots = [
            _DocumentBuilder(document, events).build(next(events))
            for event in events
            if isinstance(event, yaml.DocumentStartEvent)
        ]
    except ReadLimitError as error:
        raise YamlLimitError(
            error.message, file=document.file, line=document.line + (error.line or 1) - 1
        ) from None
    except ReadError as error:
        cause = syntax_error(error, document.text, document.file)
        line = document.line + (cause.line or 1) - 1
        raise ConfigError(
            f"invalid YAML: {cause.reason}", file=document.file, line=line, hint=cause.hint
        ) from None
    return roots[0] if roots else None


def _as_yaml(text: str) -> str:
    """Make JSON text valid YAML by decoding escaped surrogate pairs, such as emoji, which YAML does not allow."""
    text = text.removeprefix("\ufeff")
    if not text.lstrip().startswith(("{", "[")):
        return text
    return _SURROGATES.sub(lambda match: json.loads(f'"{match[1]}"') if match[1] else match[0], text)


class _DocumentBuilder:
    """Builds the values of one document from the parser's events."""

    def __init__(self, document: ManifestDocument, events: Iterator[Any]) -> None:
        self._document = document
        self._events = events
        self._anchors: dict[str, _Located] = {}

    def build(self, event: Any) -> _Located:
        """Return the value that starts with an event."""
        line = self._document.line + event.start_mark.line
        if isinstance(event, yaml.AliasEvent):
            if event.anchor not in self._anchors:
                raise self._error("invalid YAML: an alias has no anchor", line)
            return replace(self._anchors[event.anchor], line=line)
        if isinstance(event, yaml.ScalarEvent):
            is_plain = not event.style and not (event.tag or "").endswith(":str")
            located = _Located(_plain_value(event.value) if is_plain else event.value, line)
        else:
            located = self._collection(isinstance(event, yaml.MappingStartEvent), line)
        if event.anchor:
            self._anchors[event.anchor] = located
        return located

    def _collection(self, is_mapping: bool, line: int) -> _Located:
        entries: dict[str | int, _Located] = {}
        while not isinstance(event := next(self._events), yaml.CollectionEndEvent):
            item = self.build(event)
            if not is_mapping:
                entries[len(entries)] = item
                continue
            if isinstance(item.value, dict | list):
                raise self._error("invalid YAML: a key is not text, as in an unrendered template", item.line)
            value = self.build(next(self._events))
            if item.value == "<<":
                parents = value.entries.values() if isinstance(value.value, list) else [value]
                for merged in parents:
                    entries = {**merged.entries, **entries}
            else:
                key = item.value if isinstance(item.value, str) else json.dumps(item.value)
                entries[key] = _Located(value.value, item.line, value.entries)
        values = {key: entry.value for key, entry in entries.items()}
        return _Located(values if is_mapping else list(values.values()), line, entries)

    def _error(self, reason: str, line: int) -> ConfigError:
        return ConfigError(reason, file=self._document.file, line=line)


def _plain_value(text: str) -> JsonValue:
    if not text or text in _WORDS:
        return _WORDS.get(text)
    if _DECIMAL.fullmatch(text):
        return int(text.replace("_", ""))
    if _OCTAL.fullmatch(text):
        return int(text, 8)
    if _HEXADECIMAL.fullmatch(text):
        return int(text, 16)
    return float(text) if _FRACTION.fullmatch(text) else text


def with_resource_values(text: str, resource: ManifestResource, values: Mapping[Path, JsonValue]) -> str:
    """Set values in one resource, and return the file's new text. Every other character stays as it is.

    Args:
        text: The text from which the resource was read.
        values: The new values, by their path in the resource. Missing sections are added.

    Raises:
        NotEditableError: A value cannot be edited in the text, or the edit would also change another value through a
            YAML alias.
    """
    document = resource.document
    if not text.startswith(document.text, document.start):
        raise NotEditableError
    in_document = {(*resource.prefix, *path): value for path, value in values.items()}
    edited = with_values(document.text.replace("\r\n", "\n"), in_document, shared=False)
    if "\r\n" in document.text:
        edited = edited.replace("\n", "\r\n")
    try:
        after = {found.prefix: found for found in resources_of(replace(document, text=edited))}
    except ConfigError as error:
        raise NotEditableError from error
    if any(after[resource.prefix].get(*path) != value for path, value in values.items()):
        raise NotEditableError
    return text[: document.start] + edited + text[document.start + len(document.text) :]

"""Parses and applies ``--set key=value``, which overrides one setting of a cluster or a drill."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from pydantic import JsonValue

from outlast._internal.base.config.document import Document, Place, did_you_mean, parse_value
from outlast._internal.base.config.sections import SECTIONS
from outlast._internal.base.config.settings import known_keys, scope_of
from outlast._internal.base.errors import ConfigError

_PART = r'(?:"[^"]+"|[^".=\s]+)'
_OVERRIDE = re.compile(rf"(?P<key>{_PART}(?:\.{_PART})*)=(?P<value>.*)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Override:
    """A parsed --set argument.

    Attributes:
        path: The parts of the dotted key.
        text: The original ``key=value`` text.
    """

    path: tuple[str, ...]
    value: JsonValue
    text: str

    @property
    def place(self) -> Place:
        """The ``--set`` argument, as the location to show in an error message about this value."""
        return Place(f"--set {self.text}")


def parse_override(text: str) -> Override:
    """Parse ``key=value``. The value is YAML, and a part of the key that contains a dot must be in double quotes.

    Raises ConfigError if the text has another form or the setting is unknown.
    """
    place = f"--set {text}"
    match = _OVERRIDE.fullmatch(text)
    if match is None:
        raise ConfigError("expected KEY=VALUE", file=place, hint="for example: --set sync=off")
    path = tuple(part.strip('"') for part in re.findall(_PART, match["key"]))
    if scope_of(path[0]) is None:
        raise ConfigError(
            "unknown setting", file=place, key=path[0], hint=did_you_mean(path[0], known_keys())
        )
    return Override(path, parse_value(match["value"], place=place, path=path), text)


def split_overrides(texts: Iterable[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split overrides into those for the cluster and those for the drill, for a command that accepts both."""
    overrides = [parse_override(text) for text in texts]
    cluster = tuple(override.text for override in overrides if scope_of(override.path[0]) == "cluster")
    drill = tuple(override.text for override in overrides if scope_of(override.path[0]) == "drill")
    return cluster, drill


def apply_overrides(
    document: Document, texts: Iterable[str], *, has_setting: Callable[[str], bool], what: str
) -> Document:
    """Return the document with the overrides applied. If a key is repeated, the last one wins.

    Args:
        has_setting: Returns whether a top-level key is valid in this kind of document.
        what: The kind of document, such as "cluster", for the error about an invalid key.
    """
    for override in map(parse_override, texts):
        if not has_setting(override.path[0]):
            raise ConfigError(f"unknown {what} setting", file=override.place.file, key=override.path[0])
        document = _with_override(document, override)
    return document


def _with_override(document: Document, override: Override) -> Document:
    """Apply one override.

    Some sections have a short form: ``etcd: any`` means ``etcd: {program: any}``, where ``program`` is the section's
    ``shorthand`` key. Overriding the short form or a single key keeps the section's other values.
    """
    path, key = override.path, override.path[0]
    present = document.data.get(key)
    is_text_extended = len(path) > 1 and isinstance(present, str)
    is_text_set = len(path) == 1 and isinstance(override.value, str) and isinstance(present, dict)
    if (is_text_extended or is_text_set) and key in SECTIONS and (shorthand := SECTIONS[key].shorthand):
        if is_text_extended:
            document = document.with_value((key,), {shorthand: present}, document.place((key,)))
        else:
            path = (key, shorthand)
    return document.with_value(path, override.value, override.place)

"""``--set key=value``: one key of a cluster or a drill, set from the command line."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from pydantic import JsonValue

from outlast.config.document import Document, Place, did_you_mean, parse_value
from outlast.config.sections import SECTIONS
from outlast.config.settings import known_keys, scope_of
from outlast.errors import ConfigError

_PART = r'(?:"[^"]+"|[^".=\s]+)'
_OVERRIDE = re.compile(rf"(?P<key>{_PART}(?:\.{_PART})*)=(?P<value>.*)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Override:
    """A parsed --set. path: the dotted key's parts. text: as it was given."""

    path: tuple[str, ...]
    value: JsonValue
    text: str

    @property
    def place(self) -> Place:
        """Return where an error about this value points."""
        return Place(f"--set {self.text}")


def parse_override(text: str) -> Override:
    """Return the override that ``key=value`` means; the value is YAML. A part with a dot in it is quoted.

    Raises ConfigError when it is not of that form, or no setting has that key.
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
    return Override(path, parse_value(match["value"], place=place), text)


def split_overrides(texts: Iterable[str]) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the overrides of the cluster and those of the drill, for a command that takes both."""
    overrides = [parse_override(text) for text in texts]
    cluster = tuple(override.text for override in overrides if scope_of(override.path[0]) == "cluster")
    drill = tuple(override.text for override in overrides if scope_of(override.path[0]) == "drill")
    return cluster, drill


def apply_overrides(
    document: Document, texts: Iterable[str], *, has_setting: Callable[[str], bool], what: str
) -> Document:
    """Return the document with the overrides set, the last one winning.

    has_setting: whether this document may hold a key. what: its name for the error when a key is another's.
    """
    for override in map(parse_override, texts):
        if not has_setting(override.path[0]):
            raise ConfigError(f"unknown {what} setting", file=override.place.file, key=override.path[0])
        document = _with_override(document, override)
    return document


def _with_override(document: Document, override: Override) -> Document:
    """Set one value. Where a section is text or a mapping that holds the text, setting one form keeps the other."""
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

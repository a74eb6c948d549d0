"""The code that all importers share: source files, the notes about their lines, and the redaction of secrets."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import StrEnum
from itertools import pairwise
from pathlib import Path
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import Document, parse_document, read_text
from outlast._internal.base.config.formats.base import Lines
from outlast._internal.base.config.formats.templates import first_statement, unfilled
from outlast._internal.base.config.formats.yaml import parse_yaml
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import ReplacedPart
from outlast._internal.base.secrets import cut_at_secret, hide
from outlast._internal.base.secrets.names import mentions_secret

SHOWN_CHARS: Final = 60


def tolerant_yaml(text: str, repeated: list[tuple[str, int]] | None = None) -> tuple[object, Lines]:
    """Parse YAML and ignore its tags, because users' files contain tags such as ``!vault`` and ``!reset``."""
    return parse_yaml(text, tags=True, repeated=repeated)


class Action(StrEnum):
    """What the import did with a line."""

    TAKEN = "taken"
    CHANGED = "changed"
    LEFT_OUT = "left out"


@dataclass(frozen=True, slots=True)
class At:
    """A location in a user's file. ``line`` starts at 1, and is None if it is unknown."""

    file: str
    line: int | None
    key: str

    def __post_init__(self) -> None:
        if not self.key.replace(".", "").isidentifier():
            object.__setattr__(self, "key", cut_at_secret(self.key))

    def error(self, message: str, *, hint: str | None = None) -> ConfigError:
        """Return a ConfigError for this location."""
        return ConfigError(message, file=self.file, key=self.key or None, line=self.line, hint=hint)


@dataclass(frozen=True, slots=True)
class ImportNote:
    """What the import did with one line of a user's file, and why.

    Attributes:
        words: The explanation for the user. It must not contain a password.
        harmless: Whether changing or omitting the line has no effect on failover or durability. If it is False, a
            changed or omitted line is reported as a difference that can affect the results; see
            ``LabDifference.decisive``.
        key: The cluster file key that the line sets, or ``("nodes", NAME)`` for a node.
        item: The list entry that the line sets, if the key holds a list.
        replaces: The part of the user's cluster for which the lab runs a substitute, if any.
    """

    at: At
    action: Action
    words: str
    harmless: bool = False
    key: tuple[str | int, ...] = ()
    item: str = ""
    replaces: ReplacedPart | None = None


@dataclass(frozen=True, slots=True)
class Source:
    """A user's file: its path as given, and its text."""

    file: str
    text: str

    @classmethod
    def read(cls, file: str) -> Source:
        """Read a file. Raises ConfigError if it is unreadable, too large, not text, or a template.

        A template statement such as ``{% for host in hosts %}`` determines which other lines exist, so a file that
        starts a line with one is rejected. A statement inside a YAML value is accepted, because it affects only
        that value.
        """
        source = cls(file, read_text(Path(file)))
        if (statement := first_statement(source.text)) and not source.is_yaml():
            raise unfilled(statement[0], file=file, line=statement[1])
        return source

    def is_yaml(self) -> bool:
        """Return whether every document in the file is a YAML mapping."""
        try:
            for document in self.documents():
                document.yaml()
        except ConfigError:
            return False
        return True

    @property
    def name(self) -> str:
        """The file's base name, in lower case."""
        return Path(self.file).name.lower()

    def documents(self) -> Iterator[Source]:
        """Yield each document of a YAML file, padded so that its line numbers match those of the file."""
        lines = self.text.splitlines()
        starts = [number for number, line in enumerate(lines) if re.match(r"---(\s|$)", line)]
        bounds = [0, *(number + 1 for number in starts), len(lines) + 1]
        for start, end in pairwise(bounds):
            text = "\n".join(lines[start : end - 1])
            if re.search(r"^[^#\s]", text, re.MULTILINE):
                yield replace(self, text="\n" * start + text)

    def yaml(self, repeated: list[tuple[str, int]] | None = None) -> Document:
        """Parse the text as YAML, ignoring tags. Raises ConfigError. See ``parse_yaml`` for ``repeated``."""
        return parse_document(self.text, file=self.file, parser=lambda text: tolerant_yaml(text, repeated))


def merged(value: JsonValue) -> JsonValue:
    """Return the value with its YAML merge keys (``<<: *anchor``) resolved. Source: yaml.org/type/merge.html."""
    if isinstance(value, list):
        return [merged(item) for item in value]
    if not isinstance(value, dict):
        return value
    above = value.get("<<")
    inherited: dict[str, JsonValue] = {}
    for item in reversed(above if isinstance(above, list) else [above]):
        below = merged(item)
        inherited |= below if isinstance(below, dict) else {}
    return inherited | {key: merged(item) for key, item in value.items() if key != "<<"}


def is_secret(key: str) -> bool:
    """Return whether a key's name suggests that it holds a password or another secret."""
    return mentions_secret(key)


def without_secrets(text: str) -> str:
    """Replace everything that looks like a password with ``…``."""
    return hide(text, mark="…")


def shown(value: object) -> str:
    """Format a value for a note: truncated, on one line and with passwords redacted."""
    if isinstance(value, bool):
        return "on" if value else "off"
    text = " ".join(without_secrets(str(value)).split())
    return text if len(text) <= SHOWN_CHARS else text[: SHOWN_CHARS - 1] + "…"

"""Reads values from a user's configuration file, and records the unread ones as not imported."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import replace

from pydantic import JsonValue

from outlast._internal.base.config.document import Document, dotted, kind_of, parse_document
from outlast._internal.base.config.formats.base import DEPTH_MAX, Path
from outlast._internal.base.config.importers.base import At, is_secret
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.harmless import is_password

Mapped = dict[str, JsonValue]


def located_document(file: str, data: object, line_of: Callable[..., int]) -> Document:
    """Return parsed data as a ``Document``. ``line_of`` takes a value's keys. Raises ConfigError."""
    lines: dict[Path, int] = {}

    def with_text_keys(value: object, *path: str | int) -> object:
        if path:
            lines[path] = line_of(*path)
        if isinstance(value, dict) and len(path) <= DEPTH_MAX:
            return {str(key): with_text_keys(inner, *path, str(key)) for key, inner in value.items()}
        if isinstance(value, list) and len(path) <= DEPTH_MAX:
            return [with_text_keys(item, *path, index) for index, item in enumerate(value)]
        return value

    return parse_document("", file=file, parser=lambda _: (with_text_keys(data), lines))


class Walk:
    """Gives an importer the values of a parsed file, and remembers which of them were read.

    ``rest`` then records the unread values as not imported. The records go into ``draft``, the cluster that is
    being imported.
    """

    def __init__(self, document: Document, draft: Draft, file: str) -> None:
        self._document = document
        self._file = file
        self._seen: set[Path] = set()
        self.draft = draft

    def at(self, *path: str | int) -> At:
        """Return the file and line of the value at a path."""
        return At(self._file, self._document.place(path).line, dotted(path))

    def get(self, *path: str | int) -> JsonValue:
        """Return the value at a path, or None if there is none, and mark it as read.

        Raises ConfigError if a value on the way is not a mapping.
        """
        self._seen.add(path)
        here: JsonValue = dict(self._document.data)
        for depth, part in enumerate(path):
            if isinstance(here, dict):
                here = here.get(str(part))
            elif isinstance(here, list) and isinstance(part, int):
                here = here[part] if part < len(here) else None
            elif here is not None:
                raise self.at(*path[:depth]).error(f"must be a mapping, got {kind_of(here)}")
        return here

    def mapping(self, *path: str | int) -> Mapped:
        """Return the mapping at a path, or {} if there is none. Raises ConfigError for anything else.

        Its entries do not count as read yet.
        """
        value = self.get(*path)
        self._seen.discard(path)
        if value is None:
            return {}
        if not isinstance(value, dict):
            raise self.at(*path).error(f"must be a mapping, got {kind_of(value)}")
        return value

    def items(self, *path: str | int) -> list[JsonValue]:
        """Return the list at a path, or [] if there is none. Raises ConfigError for anything else."""
        value = self.get(*path)
        if value is None:
            return []
        if not isinstance(value, list):
            raise self.at(*path).error(f"must be a list, got {kind_of(value)}")
        return value

    def text(self, *path: str | int) -> str:
        """Return the text at a path, or "" if there is none. Raises ConfigError for a mapping or a list."""
        value = self.get(*path)
        if isinstance(value, dict | list):
            raise self.at(*path).error(f"must be a string, got {kind_of(value)}")
        return "" if value is None else str(value)

    def leave_out(self, why: str, *path: str | int, harmless: bool = False) -> None:
        """Note that the value at a path, with everything below it, is not imported.

        Does nothing if there is no value.
        """
        if (value := self.get(*path)) is not None:
            self.draft.leave_out(self.at(*path), why, harmless=harmless or value in ("", [], {}))

    def rest(self, why: str, *path: str | int, harmless: str = "") -> None:
        """Record every unread value below a path as not imported, with the reason ``why``.

        For a password or another secret, the reason says instead that secrets are never imported.

        Args:
            harmless: A regular expression for the dotted keys, relative to the path, whose omission is harmless.
        """
        for leaf in list(self._leaves(self.get_unseen(*path), path)):
            self._seen.add(leaf)
            secret = any(is_secret(str(part)) for part in leaf)
            # In YAML, an unquoted brace or comma can turn all or part of a password into a key without a value. So do
            # not print a key without a value if that key or one of its siblings names a secret.
            siblings = self.get_unseen(*leaf[:-1])
            is_stray = self.get_unseen(*leaf) is None and (
                secret or (isinstance(siblings, dict) and any(map(is_secret, siblings)))
            )
            self.draft.leave_out(
                replace(self.at(*leaf), key=dotted(leaf[:-1])) if is_stray else self.at(*leaf),
                "passwords and keys are not imported; run `outlast credentials` to see the generated ones"
                if secret
                else why,
                harmless=is_password(str(leaf[-1]))
                or self.get_unseen(*leaf) in (None, "", [], {})
                or bool(harmless and re.fullmatch(harmless, dotted(leaf[len(path) :]))),
            )

    def get_unseen(self, *path: str | int) -> JsonValue:
        """Return the value at a path without marking it as read."""
        was = path in self._seen
        value = self.get(*path)
        if not was:
            self._seen.discard(path)
        return value

    def _leaves(self, value: JsonValue, path: Path) -> Iterator[Path]:
        if path in self._seen or (value is None and path not in self._document.places):
            return
        if isinstance(value, dict) and value:
            for key, below in value.items():
                yield from self._leaves(below, (*path, key))
        elif path:
            yield path

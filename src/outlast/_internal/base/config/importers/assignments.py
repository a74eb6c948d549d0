"""Parses files with one ``name = value`` assignment per line, with comments, quotes and optional sections."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from outlast._internal.base.config.importers.base import At, Source

_SECTION = re.compile(r"\s*\[(?P<name>[^\]]+)\]\s*(?:[#;].*)?")


@dataclass(frozen=True, slots=True)
class Assignment:
    """A ``name = value`` line of a file. ``section`` is "" if the line precedes the first section header."""

    at: At
    section: str
    name: str
    value: str


def assignments(source: Source) -> Iterator[Assignment]:
    """Yield each assignment in a file, without a trailing comment or the single quotes around its value.

    Raises ConfigError for a line that is not an assignment, an include, a section header or a comment.
    """
    section = ""
    for number, line in enumerate(source.text.splitlines(), start=1):
        text = line.strip()
        if not text or text[0] in "#;":
            continue
        if header := _SECTION.fullmatch(text):
            section = header["name"].strip()
            continue
        name, equals, value = text.partition("=")
        at = At(source.file, number, f"{section}.{name.strip()}" if section else name.strip())
        if text.startswith("%include") or name.split()[:1] in (["include"], ["include_dir"]):
            yield Assignment(At(source.file, number, "include"), section, "include", text)
            continue
        if not equals:
            parts = text.split(None, 1)  # the = is optional in postgresql.conf and similar files
            if len(parts) != 2 or not re.fullmatch(r"[A-Za-z_][\w.]*", parts[0]):
                raise At(source.file, number, section).error(
                    "invalid assignment", hint="each line must be NAME = VALUE, a [section] or a comment"
                )
            name, value = parts
            at = At(source.file, number, f"{section}.{name}" if section else name)
        yield Assignment(at, section, name.strip().strip("'\""), _plain(value))


def _plain(value: str) -> str:
    text = value.strip()
    if text[:1] == "'":
        quoted = re.match(r"'((?:[^'\\]|\\.|'')*)'", text)
        if quoted:
            return quoted[1].replace("''", "'").replace("\\'", "'")
    return re.sub(r"\s+[#;].*$", "", text).strip()

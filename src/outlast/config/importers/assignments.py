"""Files of assignments, one a line: ``name = value`` with comments, quotes and, in some, sections."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from outlast.config.importers.base import At, Source

_SECTION = re.compile(r"\s*\[(?P<name>[^\]]+)\]\s*(?:[#;].*)?")


@dataclass(frozen=True, slots=True)
class Assignment:
    """One assignment. section: "" before the first one."""

    at: At
    section: str
    name: str
    value: str


def assignments(source: Source) -> Iterator[Assignment]:
    """Yield each assignment of a file. Quotes around a value go, a comment after it too.

    Raises ConfigError for a line that is neither assignment, section nor comment.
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
            parts = text.split(None, 1)  # postgresql.conf and its kin let the sign out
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

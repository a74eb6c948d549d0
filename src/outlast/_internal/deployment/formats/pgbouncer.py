"""Parses and edits pgbouncer.ini. Source: libusual's cfparser.c, and PgBouncer's loader.c.

A comment must be on a line of its own. A value runs to the end of its line, and any quotes, ``;`` or ``#`` are part
of it.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from outlast._internal.base.config.formats.base import INCLUDED_MAX
from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.base.config.importers.base import Source

GENERAL: Final = "pgbouncer"
"""The name of the section that holds PgBouncer's general settings."""
INCLUDE: Final = "%include"
HEADER: Final = "[]"
_HEADER: Final = re.compile(r"\[([^\]]*)\]\s*(.*)")
_ENTRY: Final = re.compile(r"""(?:'([^']+)'|"([^"]+)"|([\w.*-]++))[ \t]*=[ \t]*(.*)""")
_INCLUDE: Final = re.compile(r"%include[ \t]+(.*)")
_OPTION: Final = re.compile(r"(?<!\S)([^\s=]++)\s*+=\s*+(?:'((?>(?:[^']|'')*))'|(\S*))")
_AUTH_LINE: Final = re.compile(r';|"(?>(?:[^"]|"")*)"[^"]*"(?>(?:[^"]|"")*)"')


class PgbouncerLine(NamedTuple):
    """A line of pgbouncer.ini that is neither blank nor a comment.

    Attributes:
        name: The setting's key, ``HEADER`` for a section header, ``INCLUDE`` for an include directive, or "" if the
            line does not parse.
        value: The value, or the whole text of a line that does not parse.
    """

    section: str
    name: str
    value: str
    file: str
    line: int

    @property
    def is_setting(self) -> bool:
        """Whether the line is a ``key = value`` setting."""
        return self.name not in ("", HEADER, INCLUDE)


@dataclass(slots=True)
class PgbouncerFile:
    """A parsed configuration.

    Attributes:
        file: The name of the main file.
        lines: The lines in the order in which PgBouncer reads them. An include directive appears only if it
            was not followed.
        paths: The main file and those that it includes.
        loops: The directives by which a file includes itself.
        unread: The included paths that were not read because of ``INCLUDED_MAX``.
    """

    file: str
    lines: list[PgbouncerLine] = field(default_factory=list)
    paths: list[str] = field(default_factory=list)
    loops: list[PgbouncerLine] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)


@dataclass(slots=True)
class PgbouncerReader:
    """Parses the lines of pgbouncer.ini and its included files, and tracks the current section.

    As in PgBouncer, an included file starts in the current section. A section that it opens stays current after
    that file ends.
    """

    section: str = ""

    def lines(self, source: Source) -> Iterator[PgbouncerLine]:
        """Yield a file's lines. The caller must read an included file as soon as its ``INCLUDE`` line is yielded."""
        for number, name, value in _entries(source.text):
            if name == HEADER:
                self.section = value
            yield PgbouncerLine(self.section, name, "" if name == HEADER else value, source.file, number)


@parsed_once
def _entries(content: str) -> Sequence[tuple[int, str, str]]:
    """Return the number, the name and the value of each line. A header's value is the name of its section."""
    entries = []
    for number, written in enumerate(content.split("\n"), start=1):
        text = written.strip()
        if header := _HEADER.fullmatch(text):
            entries.append((number, HEADER, header[1]))
            text = header[2]
        if include := _INCLUDE.fullmatch(text):
            entries.append((number, INCLUDE, include[1]))
        elif entry := _ENTRY.fullmatch(text):
            entries.append((number, entry[1] or entry[2] or entry[3], entry[4]))
        elif text and not text.startswith(("#", ";")):
            entries.append((number, "", text))
    return entries


def parse_pgbouncer(path: str, read: Callable[[str], Source | None]) -> PgbouncerFile:
    """Return a configuration with the files that it includes.

    PgBouncer resolves a relative path in its working directory, which is assumed to be the main file's
    directory.

    Args:
        read: Returns the file at a path, or None if the file is missing.
    """
    main = read(path) or Source("", "")
    parsed, reader = PgbouncerFile(main.file, paths=[path]), PgbouncerReader()

    def add(source: Source, outer: tuple[str, ...]) -> None:
        for line in reader.lines(source):
            if line.name == INCLUDE:
                target = posixpath.normpath(posixpath.join(posixpath.dirname(path), line.value))
                if target in outer:
                    parsed.loops.append(line)
                elif len(parsed.paths) > INCLUDED_MAX:
                    parsed.unread.append(target)
                elif included := read(target):
                    parsed.paths.append(target)
                    add(included, (*outer, target))
                    continue
            parsed.lines.append(line)

    add(main, (path,))
    return parsed


def options_of(value: str) -> dict[str, str]:
    """Return the ``name=value`` options of an entry in ``[databases]``, ``[users]`` or ``[peers]``."""
    return {name: quoted.replace("''", "'") or plain for name, quoted, plain in _OPTION.findall(value)}


def without_option(line: str, name: str) -> str:
    """Return a line of ``[databases]``, ``[users]`` or ``[peers]`` without its option ``name``."""
    key, equals, value = line.partition("=")
    return key + equals + _OPTION.sub(lambda option: "" if option[1] == name else option[0], value)


def with_general_setting(text: str, name: str, value: str) -> str:
    """Return the text with a ``[pgbouncer]`` setting changed. A new setting goes below the section's last header."""
    lines = text.split("\n")
    stated = [line for line in _general_lines(text) if line.name == name]
    for line in stated:
        lines[line.line - 1] = re.sub(
            r"(=[ \t]*).*", lambda old: old[1] + value, lines[line.line - 1], count=1
        )
    headers = [line.line for line in _general_lines(text) if line.name == HEADER]
    if headers and not stated:
        lines.insert(headers[-1], f"{name} = {value}")
    return "\n".join(lines)


def with_last_general_setting(text: str, name: str, value: str) -> str:
    """Return the text with a setting added at the end of the ``[pgbouncer]`` section."""
    lines = text.split("\n")
    last = max((line.line for line in _general_lines(text)), default=len(lines))
    lines.insert(last, f"{name} = {value}")
    return "\n".join(lines)


def comment_after_options(value: str) -> str:
    """Return the text that starts with ``;`` or ``#`` after a database's options, or "".

    The user meant it as a comment, but PgBouncer reads it as part of the value.
    """
    position = 0
    for option in _OPTION.finditer(value):
        if value[position : option.end()].lstrip().startswith((";", "#")):
            break
        position = option.end()
    rest = value[position:].lstrip()
    return rest if rest.startswith((";", "#")) else ""


def with_comment_above(text: str, number: int, comment: str) -> str:
    """Return the text with ``comment`` moved from the end of line ``number`` to a new line above it."""
    lines = text.split("\n")
    lines[number - 1 : number] = [comment, lines[number - 1].rstrip().removesuffix(comment).rstrip()]
    return "\n".join(lines)


def _general_lines(text: str) -> Iterator[PgbouncerLine]:
    return (line for line in PgbouncerReader(GENERAL).lines(Source("", text)) if line.section == GENERAL)


def auth_file_entries(text: str) -> dict[str, str]:
    """Return each user's password or hash in an ``auth_file``."""
    entries = re.findall(r'(?m)^\s*"([^"]+)"\s+"((?:[^"\n]|"")*)"', text)
    return {name: secret.replace('""', '"') for name, secret in entries}


def secret_form(secret: str) -> str:
    """Return the prefix of a hash in an ``auth_file`` (``md5`` or ``SCRAM-``), or "" for a plaintext password."""
    return "".join(re.findall(r"^(?:md5|SCRAM-)", secret))


def broken_auth_line(text: str) -> int | None:
    """Return the number of the first line of an ``auth_file`` that is neither an entry nor a ``;`` comment.

    PgBouncer stops reading there or, if a quote is missing, takes the following lines for a part of that entry.
    """
    for number, line in enumerate(text.split("\n"), start=1):
        if line.strip() and not _AUTH_LINE.match(line.strip()):
            return number
    return None

"""Parses and edits the ``name = value`` lines of postgresql.conf, repmgr.conf and pgpool.conf.

The parameter ``kind`` selects the syntax: ``postgresql``, ``repmgr`` or ``pgpool``. The first two are the same,
because repmgr 5 has a copy of PostgreSQL's scanner. In a quoted string, Pgpool-II keeps the backslashes, and does
not read ``''`` as a quote. Sources: guc-file.l, configfile-scan.l and pool_config.l.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.config.formats.base import INCLUDED_MAX as INCLUDED_MAX
from outlast._internal.base.config.formats.base import INCLUDES_ITSELF
from outlast._internal.base.config.formats.cache import parsed_once

INCLUDES: Final = ("include", "include_if_exists", "include_dir")

_BLANKS: Final = " \t\r"
_LETTER: Final = r"(?:[A-Za-z_]|[^\x00-\x7f])"
_ID: Final = rf"{_LETTER}(?:{_LETTER}|[0-9])*"
_NAME: Final = re.compile(rf"[ \t\r]*({_ID}(?:\.{_ID})*)(?:[ \t\r]*=[ \t\r]*|[ \t\r]+|(?='))")
_STRING: Final = re.compile(r"'((?:[^'\\]|\\.|'')*)'")
_PGPOOL_STRING: Final = re.compile(r"'((?:\\'|[^'])*)'")
_BARE_VALUE: Final = re.compile(
    rf"{_LETTER}(?:{_LETTER}|[-0-9.:/])*"
    r"|[-+]?(?:[0-9]+|0x[0-9a-fA-F]+(?![a-fA-F]))[a-zA-Z]*"
    r"|[-+]?[0-9]*\.[0-9]*(?:[Ee][-+]?[0-9]+)?"
)
_QUALIFIED_NAME: Final = re.compile(rf"{_ID}\.{_ID}")
"""Matches ``a.b``. PostgreSQL's scanner reads that as a parameter name, so such a value needs quotes."""
_PGPOOL_TOKEN: Final = re.compile(
    rf"#.*|{_PGPOOL_STRING.pattern}|{_LETTER}(?:{_LETTER}|[-0-9.:/])*"
    r"|[-+]?[0-9]*\.[0-9]*(?:[Ee][-+]?[0-9]+)?|[-+]?(?:0x[0-9a-fA-F]+|[0-9]+)[a-zA-Z]*|[^ \t\r]"
)
_ESCAPE: Final = re.compile(r"''|\\([0-7]{1,3}|.)")
_PLACEHOLDER: Final = re.compile(r"[$<{]|@\w+@|__\w+__|%\w{2,}%|(^|= *)\[[A-Za-z][\w-]{2,}\]")
_CONTROLS: Final = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t"}
AUTO_CONF: Final = "postgresql.auto.conf"


@dataclass(frozen=True, slots=True)
class ConfLine:
    """A line that is neither blank nor a comment.

    Attributes:
        key: The setting's name as it is written, or "" if the line has none.
        value: The value without quotes and escapes, or None if the value cannot be parsed.
        span: Where the value is in the line, with its quotes.
        error: Why PostgreSQL's scanner refuses the line, or "". The message never quotes the line. repmgr 4 allowed a
            value without quotes, so ``value`` is still set if missing quotes are the only error. Pgpool-II accepts some
            lines that PostgreSQL's scanner refuses.
        unread: The paths that an include directive names, but that were not read because of ``INCLUDED_MAX``.
    """

    number: int
    text: str
    key: str = ""
    value: str | None = None
    span: tuple[int, int] = (0, 0)
    error: str = ""
    unread: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The setting's name in lower case. PostgreSQL ignores the case of names, but repmgr and Pgpool-II do not."""
        return self.key.lower()


@parsed_once
def parse_conf(text: str, kind: str = "postgresql") -> tuple[ConfLine, ...]:
    """Return the lines of one file. Include directives are returned as ordinary lines, and are not followed."""
    if kind != "pgpool":
        return _scanned(text)
    return tuple(
        _parse_line(line.number, line.text, kind) if _ESCAPE.search(line.text) else line
        for line in _scanned(text)
    )


@parsed_once
def _scanned(text: str) -> tuple[ConfLine, ...]:
    return tuple(
        _parse_line(number, line, "postgresql")
        for number, line in enumerate(text.split("\n"), start=1)
        if line.lstrip(_BLANKS)[:1] not in ("", "#")
    )


def is_conf(text: str) -> bool:
    """Return whether PostgreSQL's scanner accepts every line of a text."""
    return not any(line.error for line in parse_conf(text))


def pgpool_refuses(line: str) -> bool:
    """Return whether Pgpool-II reports a syntax error for a line.

    Pgpool-II's parser accepts any token as a value. It reads the following token as the name of another setting, even
    on the same line.
    """
    tokens = (found[0] for found in _PGPOOL_TOKEN.finditer(line) if not found[0].startswith("#"))
    for name in tokens:
        if not re.fullmatch(_ID, name):
            return True
        if next(tokens, "") == "=":
            next(tokens, "")
    return False


def _parse_line(number: int, line: str, kind: str) -> ConfLine:
    head = _NAME.match(line)
    if head is None:
        return ConfLine(number, line, error="the line is neither NAME = VALUE nor a # comment")
    key, start = head[1], head.end()
    error = "a name cannot have more than one dot" if key.count(".") > 1 else ""
    if not line.startswith("'", start):
        bare = line[start:].partition("#")[0].rstrip(_BLANKS)
        if not bare:
            error = "the setting has no value; write an empty one as ''"
        elif not _BARE_VALUE.fullmatch(bare) or _QUALIFIED_NAME.fullmatch(bare):
            error = "the value needs single quotes"
        return ConfLine(number, line, key, bare, (start, start + len(bare)), error)
    string = (_PGPOOL_STRING if kind == "pgpool" else _STRING).match(line, start)
    if string is None:
        return ConfLine(number, line, key, error="the quote is not closed on this line")
    rest = line[string.end() :].partition("#")[0].strip(_BLANKS)
    if rest not in ("", ";"):
        return ConfLine(number, line, key, error="there is more text after the closing quote")
    value = string[1] if kind == "pgpool" else _ESCAPE.sub(_unescaped, string[1])
    return ConfLine(
        number, line, key, value, string.span(), "a line cannot end in a semicolon" if rest else error
    )


def _unescaped(escape: re.Match[str]) -> str:
    code = escape[1] or "'"
    return chr(int(code, 8) % 256) if code[0] in "01234567" else _CONTROLS.get(code, code)


def has_placeholder(text: str) -> bool:
    """Return whether a text seems to hold a placeholder, such as ``$HOST``, that a script fills in later."""
    return _PLACEHOLDER.search(text) is not None


def include_target(path: str, name: str) -> str:
    """Resolve the include target ``name`` relative to the including file ``path``."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(path), name))


def included_paths(directive: str, target: str, paths: Collection[str]) -> list[str]:
    """Return the files among ``paths`` that an include directive reads, in reading order.

    pg_hba.conf has the same include directives.
    """
    if directive != "include_dir":
        return [target] if target in paths else []
    inside = (path for path in paths if posixpath.dirname(path) == target)
    return sorted(path for path in inside if re.fullmatch(r"[^.].*\.conf", posixpath.basename(path)))


def lines_with_includes(
    path: str, paths: Collection[str], read: Callable[[str], str], kind: str = "postgresql"
) -> Iterator[tuple[str, ConfLine]]:
    """Yield each line with its file's path, in the order in which the program reads them.

    An include directive is replaced by the included lines. The directive itself is yielded only if it matches
    no file, or with an error if it closes a loop. Beyond ``INCLUDED_MAX`` files, it is yielded as a plain
    ``include``, like that of a missing file, with the files in ``unread``.

    Args:
        paths: All files of the host.
        read: Returns the text at a path.
    """
    opened: list[str] = []

    def walk(current: str, outer: tuple[str, ...]) -> Iterator[tuple[str, ConfLine]]:
        opened.append(current)
        for line in parse_conf(read(current), kind):
            others = []
            if line.name in INCLUDES and line.value:
                others = included_paths(line.name, include_target(current, line.value), paths)
            if not {*outer, current}.isdisjoint(others):
                yield current, replace(line, key="", value=None, error=INCLUDES_ITSELF)
                continue
            if not others or len(opened) + len(others) > INCLUDED_MAX + 1:
                yield current, replace(line, key="include", unread=tuple(others)) if others else line
                continue
            for other in others:
                yield from walk(other, (*outer, current))

    return walk(path, ())


def conf_values(
    path: str, paths: Collection[str], read: Callable[[str], str], kind: str = "postgresql"
) -> dict[str, str]:
    """Return the effective value of each setting. See ``lines_with_includes`` for the arguments."""
    return {
        line.name: line.value
        for _, line in lines_with_includes(path, paths, read, kind)
        if line.value is not None and line.name not in INCLUDES
    }


def with_assignment(text: str, name: str, value: object, kind: str = "postgresql") -> str:
    """Return the text with a setting's last assignment changed, or with a new line if there is none.

    A changed line keeps its comment. A new line goes below the setting's commented-out default, if there is
    one.
    """
    lines = text.split("\n")
    settings = [line for line in parse_conf(text, kind) if line.value is not None]
    if stating := [line for line in settings if line.name == name.lower()]:
        index, (start, end) = stating[-1].number - 1, stating[-1].span
        old = lines[index]
        stays_bare = old[start : start + 1] != "'" and re.fullmatch(r"\w+", str(value))
        is_plain_word = isinstance(value, str) and stays_bare and _BARE_VALUE.fullmatch(value)
        lines[index] = old[:start] + (str(value) if is_plain_word else _literal(value, kind)) + old[end:]
        return "\n".join(lines)
    tight = sum(line.text.startswith(f"{line.key}=") for line in settings)
    equals = "=" if tight > len(settings) / 2 else " = "
    lines.insert(_place_for(name, lines), f"{name}{equals}{_literal(value, kind)}")
    return "\n".join(lines)


def _place_for(name: str, lines: list[str]) -> int:
    """Return the index for a new setting: below its commented default, or else at the end."""
    default = re.compile(rf"#[ \t]*{re.escape(name)}[ \t]*=", re.IGNORECASE)
    index = next((index + 1 for index, line in enumerate(lines) if default.match(line)), None)
    if index is None:
        return len(lines) if lines[-1] else len(lines) - 1
    # Skip the continuation lines of the default's comment.
    while index < len(lines) and re.match(r"[ \t]+#", lines[index]):
        index += 1
    return index


def _literal(value: object, kind: str) -> str:
    if isinstance(value, bool):
        return "on" if value else "off"
    if isinstance(value, int | float) and _BARE_VALUE.fullmatch(str(value)):
        return str(value)
    if kind == "pgpool":
        return "'" + re.sub(r"(?<!\\)'", r"\\'", str(value)) + "'"
    return "'" + str(value).replace("\\", "\\\\").replace("\n", "\\n").replace("'", "''") + "'"

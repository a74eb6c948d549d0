"""Splits a SQL script into statements where psql would, without holding the script in memory."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from outlast._internal.postgres.own_data.source import DataFile, raw

NAME: Final = r'(?:"(?:[^"]|"")+"|[\w$]+)'
COPY: Final = rf"COPY\s+(?:{NAME}\.)*{NAME}\s*(?:\((?:\"[^\"]*\"|[^\")])*\)\s*)?FROM\s+STDIN\b"
_TOKEN: Final = re.compile(
    r"""--|/\*|['";()\\]|(?<![\w$])(?:E'|\$(?:[^\W\d]\w*)?\$|(?<!\.)(?:ATOMIC|CASE|END)(?![\w$]))""",
    re.IGNORECASE,
)
_COMMENT_MARK: Final = re.compile(r"/\*|\*/")
_ESCAPED_END: Final = re.compile(r"(?>(?:[^'\\]|\\.|'')*)'", re.DOTALL)
_ROWS_END: Final = frozenset({"\\.", "\\.\n", "\\.\r\n", "\\.\r"})
_CHUNK_CHARS: Final = 1 << 17


@dataclass(frozen=True, slots=True)
class SqlStatement:
    """A statement without its comments and semicolon, or a psql command. ``rows`` is the data of a COPY FROM stdin."""

    text: str
    line: int
    rows: Iterator[bytes] | None = None

    def match(self, pattern: str) -> re.Match[str] | None:
        """Match the start of the statement, in any letter case."""
        return re.match(pattern, self.text, re.IGNORECASE | re.DOTALL)


def unquoted(name: str) -> str:
    """Return the name that a quoted or unquoted identifier, or a string literal, denotes."""
    return name[1:-1].replace(name[0] * 2, name[0]) if name[0] in "\"'" else name.lower()


class SqlScript:
    """The statements of one file. Iteration resumes where it stopped, and raises ConfigError if the file ends early.

    Attributes:
        dumped_major: The major version of the dumped server, once pg_dump's header has been read.
        is_unfinished: Whether pg_dump's opening comment has been read but its closing comment has not.
    """

    def __init__(self, file: DataFile, lines: Iterator[str]) -> None:
        self.dumped_major: int | None = None
        self.is_unfinished = False
        self._file, self._lines = file, lines
        self._line, self._number, self._at = "", 0, 0
        self._backslash_escapes = False

    def __iter__(self) -> Iterator[SqlStatement]:
        while statement := self._statement():
            if setting := statement.match(r"SET\s+standard_conforming_strings\s*(?:=|TO)\s*'?(\w+)"):
                self._backslash_escapes = setting[1].lower() in ("off", "false")
            if statement.match(COPY):
                rows = self._rows(statement.line)
                yield SqlStatement(statement.text, statement.line, rows)
                for _unread in rows:
                    pass
            else:
                yield statement

    def _statement(self) -> SqlStatement | None:
        parts: list[str] = []
        first = parentheses = blocks = 0
        while self._at < len(self._line) or self._advance():
            found = _TOKEN.search(self._line, self._at)
            before = self._take(found.start() if found else len(self._line))
            token = self._take(found.end()) if found else ""
            if not first and (before.strip() or token not in ("", "--", "/*", ";")):
                first, parts = self._number, []
            parts.append(before)
            if token == "\\":
                return self._psql_command(is_alone=not "".join(parts).strip())
            if token == ";" and first and not parentheses and not blocks:
                break
            word = token.upper()
            parentheses = max(0, parentheses + (word == "(") - (word == ")"))
            if blocks and not parentheses and not before.upper().endswith(" AS "):
                blocks += (word == "CASE") - (word == "END")
            elif word == "ATOMIC" and "".join(parts).rstrip().upper().endswith("BEGIN"):
                blocks = 1
            parts.append(self._completed(token))
        return SqlStatement("".join(parts).strip(), first) if first else None

    def _advance(self) -> bool:
        self._line, self._at = next(self._lines, ""), 0
        self._number += 1
        if "\0" in self._line:
            raise self._file.error("this is neither SQL text nor a pg_dump archive", self._number)
        return bool(self._line)

    def _take(self, end: int) -> str:
        taken, self._at = self._line[self._at : end], end
        return taken

    def _psql_command(self, *, is_alone: bool) -> SqlStatement:
        if not is_alone:
            raise self._file.error(
                "a backslash command inside a statement is not supported",
                self._number,
                hint="end the statement with a semicolon, and check its quotes",
            )
        return SqlStatement("\\" + self._take(len(self._line)).strip(), self._number)

    def _completed(self, token: str) -> str:
        """Read to the end of the quoted text or the comment that ``token`` opens.

        Return the quoted text, or whitespace for a comment. A token that opens neither is returned unchanged.
        """
        if token == "--":
            self._note(self._take(len(self._line)).strip())
            return "\n"
        if token == "/*":
            first, depth = self._number, 1
            while depth:
                if mark := _COMMENT_MARK.search(self._line, self._at):
                    self._at, depth = mark.end(), depth + (1 if mark[0] == "/*" else -1)
                elif not self._advance():
                    raise self._unclosed("comment", first)
            return "\n" * (self._number - first) or " "
        return self._quoted(token) if token.endswith(("'", '"', "$")) else token

    def _quoted(self, opening: str) -> str:
        has_escapes = opening.upper() == "E'" or (opening == "'" and self._backslash_escapes)
        first, parts = self._number, [opening]
        while True:
            if has_escapes:
                if end := _ESCAPED_END.match(self._line, self._at):
                    return "".join(parts) + self._take(end.end())
            elif (closing := self._line.find(opening, self._at)) >= 0:
                return "".join(parts) + self._take(closing + len(opening))
            parts.append(self._take(len(self._line)))
            if not self._advance():
                raise self._unclosed("quoted text", first)

    def _note(self, comment: str) -> None:
        if version := re.match(r"Dumped from database version (\d\d?)\b", comment):
            self.dumped_major = int(version[1])
        elif comment in ("PostgreSQL database dump", "PostgreSQL database dump complete"):
            self.is_unfinished = not comment.endswith("complete")

    def _rows(self, first: int) -> Iterator[bytes]:
        chunk: list[str] = []
        size = 0
        for line in self._lines:
            self._number += 1
            if line in _ROWS_END:
                yield raw("".join(chunk))
                return
            chunk.append(line)
            if (size := size + len(line)) >= _CHUNK_CHARS:
                yield raw("".join(chunk))
                chunk, size = [], 0
        raise self._file.error(
            "the rows of this COPY never end",
            first,
            hint="check that the file is complete; a line with only \\. ends them",
        )

    def _unclosed(self, what: str, line: int) -> Exception:
        return self._file.error(
            f"the {what} that starts here never ends",
            line,
            hint="close it, or check that the file is complete",
        )

"""Reads quoted and unquoted values at given positions of a text that is searched for secrets."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

_CONTEXT_CHARS: Final = 300
MAX_VALUE_CHARS: Final = 4096
"""The most characters that are read for one value.

Like `_CONTEXT_CHARS`, this keeps the search time linear in a file's size, even if the file is one long line.
"""

_QUOTED: Final = re.compile(
    r"""(?P<mark>''(?=[^\s',;)}\]])|""(?=\w)|\\{1,3}['"]) (?>'{4}|\\\\\\.|.)+? (?P=mark)  # quoted inside a quoted value
    | ' (?>(?:'\\''|'"'"'|\\.|''|[^'\\\n]++)*) '
    | " (?>(?:\\.|""|[^"\\\n]++)*) " """,
    re.VERBOSE,
)
_BARE: Final = re.compile(r"""(?!['"])(?>(?:\\[^'"\n]|[^\s'"\\]++|\\?['"]++(?=\w))+)""")
_PREFIXED: Final = re.compile(r".'[^\s'][^'\n]{,200}'(?!\w)")
"""Matches a string with a prefix, as the shell, Python and SQL write it."""
_TIMESTAMP: Final = re.compile(r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[\d.,]* ")
_LOG_PREFIX_END: Final = re.compile(
    r"""(?: \b(?:TRACE|DEBUG|INFO|NOTICE|LOG|DETAIL|WARN|WARNING|ERROR|FATAL)\]?:?
    | \d:\d\d:\d\d[\d.,:+Z-]*+\]? | \[\d++\]:?  # a time, a process
    | ^[\w.-]++[ ]++\| | \bstd(?:out|err)(?::|[ ]F)  # Compose, Patroni and Kubernetes
    )$""",
    re.VERBOSE,
)
_COMMENT: Final = re.compile(r"^\s*(?:[;!]|//|--\s)|(?:^|\s)#")


class SecretPlace(NamedTuple):
    """The position of a possible secret in a file's text.

    Attributes:
        value: The value without quotes and escapes.
        user: The user whose password it is, or "". A hash or an encoding may depend on it.
        form: How the password is encoded: "basic" for HTTP basic authentication, "pcp" for a hash in pcp.conf, and
            otherwise "".
    """

    start: int
    end: int
    value: str
    user: str = ""
    form: str = ""


class SourceText:
    """A text that is searched for secrets, with helpers that read around a position.

    Attributes:
        path: The path of a file that must still work once its secrets are replaced. It selects the file's syntax.
        is_message: Whether the text has no path: it is a log, an error or a setting's value. A message is full of
            harmless identifiers, so a string is not a secret merely because it looks random. Its syntax is unknown,
            so a doubtful value after a secret's name is a secret.
    """

    def __init__(self, path: str, text: str) -> None:
        self.path = path
        self.text = re.sub(r"\r(?!\n)", "\n", text)  # a lone CR ends a line too, and no position changes
        self.is_message = not path
        self.is_script = self.is_python = self.is_environment = self.is_yaml = False
        if path:
            self.is_script = text.startswith("#!") or path.endswith((".sh", ".py", ".service"))
            self.is_python = path.endswith(".py") or bool(re.match("#!.*python", text))
            self.is_environment = bool(re.search(r"env(?:ironment)?$|/(?:default|sysconfig)/", path))
            self.is_yaml = path.endswith((".yml", ".yaml", ".json"))
        # Lowering a character outside ASCII can change the text's length.
        self._lower = text.encode("ascii", "replace").decode().lower()

    def has_any(self, cues: Sequence[str]) -> bool:
        """Return whether the text contains one of these lower-case strings, in any case."""
        return any(map(self._lower.__contains__, cues))

    def matches(self, pattern: str, cues: Sequence[str]) -> Iterator[re.Match[str]]:
        """Yield a pattern's matches. In a message, only the lines with a cue, and the line after each, are searched.

        Args:
            cues: Lower-case strings. They are found far faster than a pattern, and few lines of a log have one.
        """
        for start, end in self._around(cues) if self.is_message else [(0, len(self.text))]:
            yield from re.compile(pattern, re.MULTILINE).finditer(self.text, start, end)

    def _around(self, cues: Sequence[str]) -> list[tuple[int, int]]:
        """Return the spans that ``matches`` searches, in order and without overlaps."""
        spans = []
        for cue in filter(self._lower.__contains__, cues):
            end = 0
            while (position := self._lower.find(cue, end)) >= 0:
                end = self.line_end(position)
                spans.append((self.text.rfind("\n", 0, position) + 1, self.line_end(end + 1)))
        joined: list[tuple[int, int]] = []
        for start, end in sorted(spans):
            if joined and start <= joined[-1][1]:
                joined[-1] = (joined[-1][0], end)
            else:
                joined.append((start, end))
        return joined

    def line_end(self, position: int) -> int:
        end = self.text.find("\n", position)
        return len(self.text) if end < 0 else end

    def before(self, position: int) -> str:
        """Return the text of the line before `position`, at most `_CONTEXT_CHARS` characters.

        A log's timestamp is left out, because a program may have printed a line of a file after it.
        """
        before = self.text[max(0, position - _CONTEXT_CHARS) : position].rpartition("\n")[2]
        return _TIMESTAMP.sub("", before) if self.is_message else before

    def after(self, position: int) -> str:
        """Return the text of the line from `position` on, at most `MAX_VALUE_CHARS` characters."""
        return self.text[position : position + MAX_VALUE_CHARS].partition("\n")[0].removesuffix("\r")

    def starts_line(self, position: int) -> bool:
        """Return whether a position is at the start of its line, apart from indentation and a log's prefix."""
        before = self.before(position).strip()
        return not before or (self.is_message and bool(_LOG_PREFIX_END.search(before)))

    def is_in_comment(self, position: int) -> bool:
        return not self.is_message and bool(_COMMENT.search(self.before(position)))

    def is_in_quotes(self, position: int) -> bool:
        before = self.before(position)
        return bool(before.count("'") % 2 or before.count('"') % 2)

    def is_quoted(self, place: SecretPlace) -> bool:
        return self.text.endswith(("'", '"'), 0, place.start)

    def place(self, start: int, end: int) -> SecretPlace:
        """Return the value that is written between two positions."""
        written, quote = self.text[start:end], self.text[start - 1 : start]
        if quote == "'":
            return SecretPlace(start, end, re.sub(r"""'\\''|'"'"'|''""", "'", written))
        if quote == '"':
            return SecretPlace(start, end, re.sub(r'\\([\\"$`])|"(")', r"\1\2", written))
        return SecretPlace(start, end, re.sub(r"\\(.)", r"\1", written))

    def word(self, start: int, stops: str = "") -> tuple[SecretPlace, int] | None:
        """Return the word or the quoted text at a position, and the position after it.

        Args:
            stops: Characters that end an unquoted word, besides white space.
        """
        if self.text.startswith(("$'", "b'", "E'"), start) and _PREFIXED.match(self.text, start):
            start += 1
        limit = start + MAX_VALUE_CHARS
        if quoted := _QUOTED.match(self.text, start, limit):
            mark_chars = len(quoted["mark"] or "'")
            return self.place(start + mark_chars, quoted.end() - mark_chars), quoted.end()
        if not (bare := _BARE.match(self.text, start, limit)):
            return None
        stop = re.search(rf"(?<!\\)[{re.escape(stops)}]", bare[0]) if stops else None
        end = start + stop.start() if stop else bare.end()
        return (self.place(start, end), end) if end > start else None

    def after_user(self, place: SecretPlace, separator: str = ":") -> SecretPlace | None:
        """Return the password of a value such as ``user:password``."""
        written = self.text[place.start : place.end]
        user = re.match(rf"(?>(?:\$\{{[^}}]*\}}|[\w$.@\\/-])*){separator}(?!//)(?=.)", written)
        if not user:
            return None
        password = place.value.split(separator, user[0].count(separator))[-1]
        return SecretPlace(place.start + user.end(), place.end, password)

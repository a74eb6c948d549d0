"""Builds edits of haproxy.cfg. An edit finds its line by number, and keeps that line's indentation and comment.

An edit raises NotEditableError if the text to change is not literally on the line, for example because a
variable holds it.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.deployment.formats.haproxy.sections import Section, options_in
from outlast._internal.deployment.formats.haproxy.words import split_words, written_words
from outlast._internal.deployment.formats.settings import Edit


def _on_line(at: At, change: Callable[[str], str]) -> Edit:
    def edit(text: str) -> str:
        lines, index = text.split("\n"), (at.line or 1) - 1
        lines[index] = change(lines[index])
        return "\n".join(lines)

    return edit


def _values(line: str) -> list[str]:
    """Return each word of a line, without its quotes and escapes."""
    return ["".join(split_words(word[0])) for word in written_words(line)]


def _spliced(line: str, start: int, stop: int, new: str) -> str:
    """Return a line with the words from index ``start`` up to ``stop`` replaced by ``new``. ``start`` must be >= 1."""
    words = written_words(line)
    gap = line[words[start - 1].end() : words[start].start()] if start < stop else " "
    return line[: words[start - 1].end()] + (gap + new if new else "") + line[words[stop - 1].end() :]


def _option_span(line: str, name: str) -> tuple[int, int] | None:
    """Return the start and stop word indexes of a server option's last occurrence on a line, or None."""
    spans = [
        (index, index + 1 + bool(value)) for index, key, value in options_in(_values(line)) if key == name
    ]
    return spans[-1] if spans else None


def _indentation(line: str) -> str:
    return line.removesuffix(line.lstrip())


def set_arguments(at: At, kept: int, arguments: str) -> Edit:
    """Return the edit that keeps the first ``kept`` words of a line and replaces the rest with ``arguments``."""
    return _on_line(at, lambda line: _spliced(line, kept, len(written_words(line)), arguments))


def replace_text(at: At, old: str, new: str, *, start: int = 1) -> Edit:
    """Return the edit that replaces ``old`` with ``new`` once on a line. The first ``start`` words are skipped."""

    def change(line: str) -> str:
        for word in written_words(line)[start:]:
            if old in word[0]:
                return line[: word.start()] + word[0].replace(old, new, 1) + line[word.end() :]
        raise NotEditableError

    return _on_line(at, change)


def set_option(at: At, name: str, value: str = "") -> Edit:
    """Return the edit that changes or adds an option of a server or default-server line."""

    def change(line: str) -> str:
        end = len(written_words(line))
        start, stop = _option_span(line, name) or _option_span(line, f"no-{name}") or (end, end)
        return _spliced(line, start, stop, f"{name} {value}".strip())

    return _on_line(at, change)


def remove_option(at: At, name: str) -> Edit:
    """Return the edit that removes an option from a server or default-server line."""

    def change(line: str) -> str:
        if (span := _option_span(line, name)) is None:
            raise NotEditableError
        return _spliced(line, *span, "")

    return _on_line(at, change)


def add_line_before(at: At, new: str) -> Edit:
    """Return the edit that adds a line before another, with the same indentation."""
    return _on_line(at, lambda line: f"{_indentation(line)}{new}\n{line}")


def add_to_section(section: Section, new: str) -> Edit:
    """Return the edit that adds a line right after a section's header, ahead of any ``.if`` block in the section."""

    def edit(text: str) -> str:
        first = section.lines[0].at if section.lines else section.at
        indentation = _indentation(text.split("\n")[(first.line or 1) - 1])
        return _on_line(section.at, lambda header: f"{header}\n{indentation}{new}")(text)

    return edit


def copy_server(at: At, name: str, old_host: str, new_host: str) -> Edit:
    """Return the edit that duplicates a ``server`` line, and gives the copy another name and host."""

    def change(line: str) -> str:
        copy = line[: written_words(line)[-1].end()]
        if _values(copy)[0] != "server" or old_host not in copy:
            raise NotEditableError
        for unique in ("id", "guid", "cookie"):
            if span := _option_span(copy, unique):
                copy = _spliced(copy, *span, "")
        copy = re.sub(rf"(?<![\w.-]){re.escape(old_host)}(?![\w.-])", lambda _: new_host, copy)
        return f"{line}\n{_spliced(copy, 1, 2, name)}"

    return _on_line(at, change)


def end_last_line(text: str) -> str:
    """Return a text with a line end after its last line."""
    return f"{text}\n"

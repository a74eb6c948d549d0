"""Finds the lines that a mistake or a patch changes. Both are numbered as in the files with the mistake."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import groupby
from pathlib import Path
from typing import Final

_FILE_HEADER: Final = re.compile(r"^--- (.*)\n\+\+\+ (.*)\n", re.MULTILINE)
_HUNK_HEADER: Final = re.compile(r"^@@ -(\d+)(?:,(\d+))? .*\n", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class ChangedBlock:
    """Consecutive lines that are removed, and those that take their place.

    Attributes:
        file: The path in the directory of hosts.
        removed: The lines' numbers. If there are none, the range starts at the line that follows the added ones.
        added: The new lines, without surrounding white space.
    """

    file: str
    removed: range
    added: tuple[str, ...]

    def has_line(self, file: str, line: int) -> bool:
        """Return whether a line is in the block. Both neighbours stand for a missing line."""
        neighbours = (self.removed.start - 1, self.removed.start)
        return file == self.file and line in (self.removed or neighbours)


def undoing_blocks(mistaken: Path, sound: Path) -> Iterator[ChangedBlock]:
    """Yield the changes that turn a directory of hosts with a mistake into the one without it."""
    for name in sorted(_file_names(mistaken) | _file_names(sound)):
        old, new = _lines(mistaken / name), _lines(sound / name)
        if old == new and os.access(mistaken / name, os.X_OK) != os.access(sound / name, os.X_OK):
            yield ChangedBlock(name, range(1, 1), ())
        matcher = SequenceMatcher(None, old, new, autojunk=False)
        for kind, old_start, old_end, start, end in matcher.get_opcodes():
            if kind != "equal":
                added = tuple(line.decode(errors="replace").strip() for line in new[start:end])
                yield ChangedBlock(name, range(old_start + 1, old_end + 1), added)


def patch_blocks(patch: str, files: Path) -> Iterator[ChangedBlock]:
    """Yield the changes that a unified diff makes in the directory of hosts ``files``."""
    for old_name, new_name, hunks in _sections(_FILE_HEADER, patch):
        name = old_name if new_name == "/dev/null" else new_name
        for start, count, body in _sections(_HUNK_HEADER, hunks):
            first_line = int(start) + 1 if count == "0" else int(start)
            yield from _hunk_blocks(name_within(files, name.rstrip("\t")), first_line, body)


def name_within(files: Path, name: str) -> str:
    """Return a reported file's path in the directory of hosts, whatever the working directory was."""
    return name.rpartition(f"{files.parent.name}/{files.name}/")[2]


def _sections(header: re.Pattern[str], text: str) -> Iterator[tuple[str, str, str]]:
    """Return the two groups of each header, with the text below it."""
    parts = header.split(text)
    return zip(parts[1::3], parts[2::3], parts[3::3], strict=True)


def _hunk_blocks(file: str, number: int, body: str) -> Iterator[ChangedBlock]:
    lines = [line for line in body.split("\n") if line.startswith((" ", "-", "+"))]
    for is_context, group in groupby(lines, key=lambda line: line.startswith(" ")):
        block = list(group)
        added = tuple(line[1:].strip() for line in block if line.startswith("+"))
        end = number + len(block) - len(added)
        if not is_context:
            yield ChangedBlock(file, range(number, end), added)
        number = end


def _file_names(root: Path) -> set[str]:
    return {str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()}


def _lines(path: Path) -> list[bytes]:
    return path.read_bytes().splitlines(keepends=True) if path.is_file() else []

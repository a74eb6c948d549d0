"""Finds the file or template in a Compose project that a container's file came from, so that a fix can edit it."""

from __future__ import annotations

import itertools
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from difflib import SequenceMatcher
from pathlib import Path
from typing import Final

_FILES_MAX: Final = 5000
_FILE_BYTES_MAX: Final = 256 << 10
_SHARED_LINES_MIN: Final = 3
_SETTING: Final = re.compile(r"""\s*(\w+)\s*[:=]\s*["']?([\w.]+)["']?\s*(?:#.*)?""")

LineEdits = dict[tuple[Path, int, int], list[str]]
"""Maps (file, start index, end index) to the lines that replace that range of the file's lines."""


class ProjectSources:
    """The text files in a project's directories, as they were when the assessment began."""

    def __init__(self, compose_files: Sequence[Path]) -> None:
        self.lines: dict[Path, list[str]] = {}
        self.compose_files = [file.resolve() for file in compose_files]
        found = (path for file in self.compose_files for path in _files_below(file.parent))
        for path in (*self.compose_files, *itertools.islice(found, _FILES_MAX)):
            with suppress(OSError, UnicodeDecodeError):
                if path.is_file() and not path.is_symlink() and path.stat().st_size <= _FILE_BYTES_MAX:
                    self.lines[path] = path.read_bytes().decode().splitlines(keepends=True)

    def trace(self, rendered: Path, changed: str, variables: Mapping[str, str]) -> LineEdits | None:
        """Return the edits to the project's files that should produce a given change in a container's file.

        Return None if the origin of a changed line cannot be found.

        Args:
            rendered: The path of a copy of the container's file, as it is now.
            changed: The text that the container's file should have.
            variables: The container's environment variables.
        """
        old, new = rendered.read_text(errors="replace").splitlines(), changed.splitlines()
        source = self._source_of(rendered, old)
        edits: LineEdits = {}
        for kind, start, end, new_start, new_end in SequenceMatcher(
            None, old, new, autojunk=False
        ).get_opcodes():
            added = new[new_start:new_end]
            if kind == "equal":
                continue
            # Trace each replaced line separately, since their sources may differ.
            if end - start == len(added):
                parts = [(at, at + 1, [line]) for at, line in enumerate(added, start)]
            else:
                parts = [(start, end, added)]
            for first, last, lines in parts:
                own = self._in_source(source, old, range(first, last), lines) if source else {}
                if not own and last - first == len(lines) == 1:
                    own = self._in_variables(old[first], lines[0], variables, source)
                if not own:
                    return None
                edits |= own
        return edits

    def restated(
        self, key: str, old: str, new: str, variables: Mapping[str, str], earlier: LineEdits
    ) -> LineEdits:
        """Return the edits of the commands, lines and variables that give a setting such as ``scope.name`` a value.

        They include the `earlier` edits of the same lines.
        """
        name = key.partition(".")[2]
        edits = self._in_variables(f"{name}={old}", f"{name}={new}", variables, None)
        stated = re.compile(
            rf"""^([^#]*\b{re.escape(key)}(?:\s*=\s*|\s+(?i:to\s+)?)["']?){re.escape(old)}\b"""
        )
        for path, lines in self.lines.items():
            for at, original in enumerate(lines):
                line = "".join(earlier.get((path, at, at + 1), original))
                if match := stated.match(line):
                    edits[path, at, at + 1] = [match[1] + new + line[match.end() :]]
        return edits

    def place_of(self, rendered: Path, line: int) -> tuple[Path, int] | None:
        """Return the project file and line number that a line in a container's file came from, or None.

        `rendered` is a copy of the container's file. Line numbers start at 1.
        """
        old = rendered.read_text(errors="replace").splitlines()
        if (source := self._source_of(rendered, old)) is None:
            return None
        at = self._places(source, old, with_variables=True).get(line - 1)
        return None if at is None else (source, at + 1)

    def edited(self, edits: LineEdits) -> dict[Path, str]:
        """Return the new text of each file."""
        files = {path: list(self.lines[path]) for path, _, _ in edits}
        for (path, start, end), lines in sorted(edits.items(), reverse=True):
            files[path][start:end] = lines
        return {path: "".join(lines) for path, lines in files.items()}

    def _source_of(self, rendered: Path, lines: Sequence[str]) -> Path | None:
        """Return the project file that shares the most lines with a container's file, or None if too few match."""
        wanted = {line.strip() for line in lines} - {""}

        def likeness(path: Path) -> tuple[int, bool, int]:
            shared = wanted.intersection(line.strip() for line in self.lines[path])
            return len(shared), path.name.startswith(rendered.name), -len(self.lines[path])

        best = max(self.lines, key=likeness)
        return best if likeness(best)[0] >= min(_SHARED_LINES_MIN, len(wanted)) else None

    def _places(self, source: Path, old: Sequence[str], *, with_variables: bool) -> dict[int, int]:
        """Map each line index of a container's file (`old`) to the index of the same line in the project file `source`.

        If `with_variables` is set, lines that differ but are in corresponding positions match too, because `source`
        may be a template with a variable on that line.
        """
        rendered, stated = ([line.strip() for line in text] for text in (old, self.lines[source]))
        matcher, places = SequenceMatcher(None, rendered, stated, autojunk=False), dict[int, int]()
        for kind, start, end, source_start, source_end in matcher.get_opcodes():
            if kind == "equal" or (with_variables and end - start == source_end - source_start):
                places.update(zip(range(start, end), range(source_start, source_end), strict=True))
        return places

    def _in_source(
        self, source: Path, old: Sequence[str], replaced: range, added: Sequence[str]
    ) -> LineEdits:
        """Return the edit of `source` that corresponds to replacing a range of lines in a container's file, or {}.

        `old` holds the lines of the container's file, `replaced` the indexes of the lines to replace, and `added`
        the new lines. The replaced lines must occur literally in `source`. If `replaced` is empty, the new lines are
        inserted, and the line before them need not match literally.
        """
        lines, places = self.lines[source], self._places(source, old, with_variables=not replaced)
        anchors = list(replaced) or [replaced.start - 1]
        if not all(at in places for at in anchors) or places[anchors[-1]] - places[anchors[0]] >= len(
            anchors
        ):
            return {}
        anchor, end = lines[places[anchors[0]]], places[anchors[-1]] + 1
        indent = _indent(anchor).removesuffix(_indent(old[anchors[0]]))
        ending = "\r\n" if anchor.endswith("\r\n") else "\n"
        new = [f"{indent}{line}{ending}" for line in added]
        if not replaced and not anchor.endswith("\n"):
            return {(source, end - 1, end): [anchor + ending, *new]}
        return {(source, end - len(replaced), end): new}

    def _in_variables(
        self, old: str, new: str, variables: Mapping[str, str], source: Path | None
    ) -> LineEdits:
        """Return the edits that change a setting by changing a variable in a Compose file or an env file.

        The variable must have the setting's old value. It must also be named after the setting, or be used for the
        setting in `source`.
        """
        before, after, edits = _SETTING.fullmatch(old), _SETTING.fullmatch(new), LineEdits()
        if not before or not after or before[1] != after[1]:
            return {}
        files = [path for path in self.lines if path in self.compose_files or path.name.endswith(".env")]
        template = "".join(self.lines[source]) if source else ""
        used = re.findall(rf"""(?m)^\s*{before[1]}\s*[:=]\s*["']?\$\{{?(\w+)""", template)
        names = [
            name
            for name, value in variables.items()
            if value == before[2] and (name in used or f"_{name}".endswith(f"_{before[1].upper()}"))
        ]
        for name, path in itertools.product(names, files):
            stated = re.compile(rf"""(\b{name}\s*(?::-|[:=])\s*["']?){re.escape(before[2])}\b""")
            for at, line in enumerate(self.lines[path]):
                if stated.search(line):
                    edits[path, at, at + 1] = [stated.sub(rf"\g<1>{after[2]}", line)]
        return edits


def _indent(line: str) -> str:
    return line[: len(line) - len(line.lstrip(" \t"))]


def _files_below(top: Path) -> Iterator[Path]:
    """Yield the files that may be the source of a container's file.

    Documentation is skipped. A README that quotes a configuration file could be mistaken for that file's source.
    """
    for folder, folders, names in os.walk(top):
        folders[:] = sorted(name for name in folders if not name.startswith(".") and name != "node_modules")
        yield from (Path(folder, name) for name in sorted(names) if not name.endswith((".md", ".rst")))

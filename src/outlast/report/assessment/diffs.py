"""Classifies the lines of a unified diff, so that the terminal and the page colour them alike."""

from __future__ import annotations

from typing import Final, Literal

DiffLineKind = Literal["file", "hunk", "added", "removed", "context"]

_KINDS: Final[dict[str, DiffLineKind]] = {"@": "hunk", "+": "added", "-": "removed"}


def diff_lines(diff: str) -> list[tuple[DiffLineKind, str]]:
    """Return each line of one file's diff with its kind."""
    lines: list[tuple[DiffLineKind, str]] = []
    in_header = True
    for line in diff.removesuffix("\n").split("\n") if diff else ():
        in_header = in_header and line.startswith(("--- ", "+++ "))
        lines.append(("file" if in_header else _KINDS.get(line[:1], "context"), line.removesuffix("\r")))
    return lines

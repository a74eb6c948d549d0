"""The declaration of a history format. A plugin lists each ``FormatDefinition`` under ``formats``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from typing import Final, TextIO

from outlast._internal.base.registry import Registry
from outlast._internal.results.history.op import Ops


@dataclass(frozen=True, slots=True)
class FormatDefinition:
    """A format that ``outlast check --format`` accepts. Its reader raises HistoryError for invalid input.

    Attributes:
        name: The format's name in the plugin's ``formats``.
        read_text: The reader of a text format. It takes a stream and the name of the file.
        read_path: The reader of any other format. It takes a file or directory, and the name of the checker's model
            (such as a register) against which the history will be checked.
        model: The model that the format is designed for, if there is one.
        begins: A function for detecting the format. It takes the beginning of a text, and returns whether the text is
            in this format. The built-in formats are tried first.
        marker: For a format that is stored as a directory, a glob pattern for a file that every such directory
            contains.
        rank: The format's position in listings, lowest first.
    """

    name: str
    read_text: Callable[[TextIO, str | None], Ops] | None = None
    _: KW_ONLY
    read_path: Callable[[Path, str | None], Ops] | None = None
    model: str = ""
    begins: Callable[[str], bool] | None = None
    marker: str = ""
    rank: int = 1000

    def __post_init__(self) -> None:
        if (self.read_text is None) == (self.read_path is None):
            raise TypeError(f"the format {self.name} must define either read_text or read_path")


FORMAT_DEFINITIONS: Final[Registry[FormatDefinition]] = Registry("formats", FormatDefinition)


def format_names() -> tuple[str, ...]:
    """Return the names of all formats, ordered by rank."""
    return tuple(each.name for each in sorted(FORMAT_DEFINITIONS.values(), key=lambda each: each.rank))

"""How a format of histories is declared. A plugin lists each ``FormatDefinition`` under ``formats``."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from pathlib import Path
from typing import Final, TextIO

from outlast.history.op import Ops
from outlast.registry import Registry


@dataclass(frozen=True, slots=True)
class FormatDefinition:
    """One format that ``outlast check --format`` takes. Its reader raises HistoryError for what it cannot read.

    Attributes:
        name: Its name in the plugin's ``formats``.
        read_text: Reads a text, given as a stream and the name of its file.
        read_path: Reads anything else, given its file or directory and the model that will judge it.
        model: The model that it is made for, if there is one.
        begins: Whether a text begins in this format. The built-in formats are tried first.
        marker: A glob pattern that finds a file in any directory of this format.
        rank: Its place in listings, lowest first.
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
    """Return the names of all formats."""
    return tuple(each.name for each in sorted(FORMAT_DEFINITIONS.values(), key=lambda each: each.rank))

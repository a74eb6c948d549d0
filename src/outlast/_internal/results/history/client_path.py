"""The programs that a run's clients passed on their way to the primary."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON, Documented

CLIENT_PATH: Final = "client_path"
"""The key of the path in a run's notes."""


@dataclass(frozen=True, slots=True)
class PathStage(Documented):
    """One program on the path, with the hosts that may serve it.

    Attributes:
        address: The virtual address that the program moves, or "" if it accepts connections itself.
    """

    program: str
    hosts: tuple[str, ...]
    port: int = 0
    address: str = ""


@dataclass(frozen=True, slots=True)
class ClientPath(Documented):
    """The stages in the order in which a connection passes them. The last one is the database servers."""

    stages: tuple[PathStage, ...] = ()


def stored_path(notes: Mapping[str, JSON]) -> ClientPath | None:
    """Return the path in a run's notes, or None if it was not traced."""
    stored = notes.get(CLIENT_PATH)
    return ClientPath.from_document(stored) if isinstance(stored, dict) else None

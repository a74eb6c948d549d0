"""The terms in which an import records what it knows, and how it knows it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum, StrEnum

from outlast.config.importers.base import At


class Fact(StrEnum):
    """One of the six facts that decide which cluster an import describes."""

    MANAGER = "manager"
    NODES = "nodes"
    ROLES = "roles"
    SYNC = "sync"
    TIMING = "timing"
    VERSION = "version"


class Basis(StrEnum):
    """How a fact is known."""

    READ = "read"
    ASSUMED = "assumed"
    UNKNOWN = "unknown"


class Precedence(IntEnum):
    """How strong the source of a value is. Any integer between these levels is valid too."""

    DEFAULT = 0
    """The real program's default, for a key that no file states."""
    WEAK = 10
    """A source that ordinary configuration overrides, such as an image's tag or a chart's values."""
    FILE = 20
    """Ordinary configuration."""
    OVERRIDE = 30
    """A source that overrides ordinary configuration, such as an environment variable or a node's own value."""
    OPTION = 100
    """An option of ``outlast import``. Readers do not use it."""


@dataclass(frozen=True, slots=True)
class Evidence:
    """Why a fact is believed: a place, a reason, or both."""

    basis: Basis
    at: At | None = None
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Caveat:
    """A warning: a way in which the lab may behave differently from the user's cluster."""

    at: At | None
    text: str


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """What the user stated beside the files. Each option overrides the files.

    Attributes:
        system: The cluster manager.
        nodes: The number of nodes.
        cluster: The cluster to import, if the files describe several.
        settings: ``KEY=VALUE`` settings of the cluster file.
    """

    system: str | None = None
    nodes: int | None = None
    cluster: str | None = None
    settings: tuple[str, ...] = ()

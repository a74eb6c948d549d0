"""The types with which an import records what it knows about a cluster, and how it knows it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum, StrEnum

from outlast._internal.base.config.importers.base import At
from outlast._internal.base.lab_differences import ReplacedPart


class Fact(StrEnum):
    """A key property of an imported cluster. The import reports whether each one was read, assumed or is unknown."""

    MANAGER = "manager"
    NODES = "nodes"
    ROLES = "roles"
    SYNC = "sync"
    TIMING = "timing"
    VERSION = "version"


class Basis(StrEnum):
    """Whether a property of the cluster was read from the user's files, was assumed, or is unknown."""

    READ = "read"
    ASSUMED = "assumed"
    UNKNOWN = "unknown"


class Precedence(IntEnum):
    """The precedence of a value's source: higher overrides lower. Any integer between these levels is valid too."""

    DEFAULT = 0
    """The real program's default, for a key that no file states."""
    WEAK = 10
    """A source that ordinary configuration overrides, such as Patroni's base postgresql.conf."""
    FILE = 20
    """Ordinary configuration."""
    OVERRIDE = 30
    """A source that overrides ordinary configuration, such as an environment variable or a node's own value."""
    OPTION = 100
    """An option of ``outlast import``. Importers do not use this level."""


@dataclass(frozen=True, slots=True)
class FactEvidence:
    """The evidence for a property of an imported cluster: a location in a file, a reason, or both."""

    basis: Basis
    at: At | None = None
    reason: str = ""


@dataclass(frozen=True, slots=True)
class ImportedFact:
    """A key property of an imported cluster: its value in the cluster file, and the evidence for it."""

    name: Fact
    value: str
    evidence: FactEvidence

    @property
    def source(self) -> str:
        """Where the value came from, as a report prints it: ``read: patroni.yml:12`` or ``assumed: REASON``."""
        basis, at, reason = self.evidence.basis, self.evidence.at, self.evidence.reason
        if at is None:
            return f"{basis}: {reason}"
        return f"{basis}: {reason} ({location(at)})" if reason else f"{basis}: {location(at)}"


@dataclass(frozen=True, slots=True)
class Caveat:
    """A warning from an import.

    Unless the warning is ``harmless``, it also counts as a difference between the lab and the user's files. A run
    with such a difference cannot pass without ``--accept-differences``.
    """

    at: At | None
    text: str
    harmless: bool = False
    about_sync: bool = False
    replaces: ReplacedPart | None = None

    def __str__(self) -> str:
        return self.text if self.at is None else f"{location(self.at)}: {self.text}"


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """The command-line options of an import. Each option overrides the files.

    Attributes:
        system: The cluster manager.
        nodes: The number of nodes.
        cluster: The cluster to import, if the files describe several.
        settings: ``KEY=VALUE`` settings of the cluster file.
        is_whole_cluster: Whether the files are taken to be all there is, so that no unseen program promotes a standby.
    """

    system: str | None = None
    nodes: int | None = None
    cluster: str | None = None
    settings: tuple[str, ...] = ()
    is_whole_cluster: bool = False


def location(at: At) -> str:
    """Return ``file:line``, or the file alone if the line is not known."""
    return at.file if at.line is None else f"{at.file}:{at.line}"

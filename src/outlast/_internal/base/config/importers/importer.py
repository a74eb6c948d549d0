"""The protocols that importers implement. An importer reads one format of configuration file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol, runtime_checkable

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.importers.base import Source


class Importer(Protocol):
    """Reads one format of configuration file into a draft: the cluster file under construction."""

    @property
    def name(self) -> str:
        """The importer's name for ``--format``."""
        ...

    @property
    def rank(self) -> int:
        """The importer's position in the order of detection and reading, lowest first.

        Formats with better node names have lower ranks, so that the nodes get their names from those files.
        """
        ...

    def fits(self, source: Source) -> bool:
        """Return whether a file appears to be in this importer's format. Must not raise."""
        ...

    def read(self, source: Source, draft: Any) -> None:
        """Add the file's settings to ``draft``, the cluster file under construction.

        For each line, also note whether and how it was imported. Raises ConfigError with the file and line.
        """
        ...


@runtime_checkable
class ReadsNodes(Protocol):
    """An importer that can read the configuration of a single container of a Compose project."""

    def read_node(self, document: Document, file: str, draft: Any, node: Any) -> None:
        """Add a parsed document's settings to ``draft``, the cluster file under construction, as ``read`` does.

        Args:
            node: The node in the draft that the document belongs to, or None if that is unknown.
        """
        ...


@runtime_checkable
class ReadsTogether(Protocol):
    """An importer whose files depend on each other, so that it needs all of them at once."""

    def read_together(self, sources: Sequence[Source], draft: Any) -> None:
        """Like ``read``, but for all the files in this importer's format, in the order that the user gave."""
        ...


@runtime_checkable
class ChecksSettings(Protocol):
    """An importer that can validate settings by running the installed program that they configure."""

    def refusals(self, settings: Mapping[str, str]) -> Mapping[str, str]:
        """Return the reason for each refused setting, by name."""
        ...

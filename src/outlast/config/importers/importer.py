"""The protocols that importers implement. An importer reads one format of configuration file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol, runtime_checkable

from outlast.config.document import Document
from outlast.config.importers.base import Source


class Importer(Protocol):
    """Reads one kind of file into a draft of a cluster. The caller supplies the draft."""

    @property
    def name(self) -> str:
        """The importer's name for ``--format``."""
        ...

    @property
    def rank(self) -> int:
        """The importer's order. Lower ranks are tried and read first, because they provide the best node names."""
        ...

    def fits(self, source: Source) -> bool:
        """Return whether a file looks like one of this kind. Never raises."""
        ...

    def read(self, source: Source, draft: Any) -> None:
        """Put the file's settings into the draft, with a note for each line. Raises ConfigError with file and line."""
        ...


@runtime_checkable
class ReadsNodes(Protocol):
    """An importer that the Compose importer can call to read the configuration of a single container."""

    def read_node(self, document: Document, file: str, draft: Any, node: Any) -> None:
        """Read a parsed document into the draft, as ``read`` does.

        Args:
            node: The node in the draft that the document belongs to, or None if that is unknown.
        """
        ...


@runtime_checkable
class ReadsTogether(Protocol):
    """An importer whose files override each other, so that it needs all of them at once."""

    def read_together(self, sources: Sequence[Source], draft: Any) -> None:
        """Like ``read``, for all files of its kind in the order in which they were given."""
        ...


@runtime_checkable
class ChecksSettings(Protocol):
    """An importer that can ask its installed program which settings it refuses."""

    def refusals(self, settings: Mapping[str, str]) -> Mapping[str, str]:
        """Return the reason for each refused setting, by name."""
        ...

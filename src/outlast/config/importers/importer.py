"""An importer: the reader of one kind of configuration file."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol, runtime_checkable

from outlast.config.document import Document
from outlast.config.importers.base import Source


class Importer(Protocol):
    """Reads one kind of file into a draft of a cluster. The caller supplies the draft."""

    @property
    def name(self) -> str:
        """Its name for ``--format``."""
        ...

    @property
    def rank(self) -> int:
        """Importers of a lower rank are tried and read first, because they name the nodes best."""
        ...

    def fits(self, source: Source) -> bool:
        """Return whether a file looks like one of this kind. Never raises."""
        ...

    def read(self, source: Source, draft: Any) -> None:
        """Put the file's settings into the draft, with a note for each line. Raises ConfigError with file and line."""
        ...


@runtime_checkable
class ReadsNodes(Protocol):
    """An importer that a Compose project's reader asks for the configuration which one container gets."""

    def read_node(self, document: Document, file: str, draft: Any, node: Any) -> None:
        """Like ``read``. node: the draft's node that the document belongs to, or None if that is not known."""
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

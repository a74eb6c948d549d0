"""The protocol of a reader of one kind of file."""

from __future__ import annotations

from typing import Protocol

from outlast.config.importers.base import Source
from outlast.plugins.postgres.importers.draft import Draft


class Importer(Protocol):
    """Reads one kind of file into a draft of a cluster."""

    @property
    def name(self) -> str:
        """``patroni``, ``haproxy``, …: what ``--format`` says."""
        ...

    @property
    def rank(self) -> int:
        """Importers of a lower rank are tried and read first: they name the nodes best."""
        ...

    def fits(self, source: Source) -> bool:
        """Return whether a file looks like one of this kind; never raises."""
        ...

    def read(self, source: Source, draft: Draft) -> None:
        """Put what the file says into the draft, with a note for each line. Raises ConfigError naming file and line."""
        ...

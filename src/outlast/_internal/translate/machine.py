"""The interface through which ``outlast import`` asks about the programs that are installed on this machine."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol


class Machine(Protocol):
    """Answers an importer's questions about the programs on the machine on which the lab will run."""

    def major(self, wanted: int | None) -> int | None:
        """Return the installed major version that matches ``wanted`` (None means any), or None if none does."""
        ...

    def with_libraries(self, libraries: tuple[str, ...]) -> int | None:
        """Return the newest major version that has the most of these libraries, or None if none has any."""
        ...

    def lacking(self, major: int | None, libraries: tuple[str, ...]) -> tuple[str, ...]:
        """Return the preload libraries, among ``libraries``, that PostgreSQL ``major`` lacks."""
        ...

    def refused(self, major: int | None, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return the error for each parameter that PostgreSQL ``major`` rejects, by name."""
        ...

    def refused_by_pgpool(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return the error for each setting that the installed Pgpool-II rejects, by name."""
        ...

    def refused_by_pgbouncer(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return the error for each setting that the installed PgBouncer rejects, by name."""
        ...

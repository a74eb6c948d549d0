"""What an import needs to know about the programs that are installed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol


class Machine(Protocol):
    """What an import has to know of the machine that the lab will be on."""

    def major(self, wanted: int | None) -> int | None:
        """Return the major version that would run where wanted is asked for; None when there is none such."""
        ...

    def with_libraries(self, libraries: tuple[str, ...]) -> int | None:
        """Return the newest major version that has the most of these libraries, None when none has any."""
        ...

    def lacking(self, major: int | None, libraries: tuple[str, ...]) -> tuple[str, ...]:
        """Return which of these libraries to preload a version lacks."""
        ...

    def refused(self, major: int | None, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return what PostgreSQL of a version says against parameters, by name; {} when it takes all."""
        ...

    def refused_by_pgpool(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return what the installed Pgpool-II says against settings, by name."""
        ...

    def refused_by_pgbouncer(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        """Return what the installed PgBouncer says against settings, by name."""
        ...

"""Test files in another program's language, which describe their own cluster. ``outlast drill FILE`` runs them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, Protocol

from outlast.registry import Registry
from outlast.report.suite_report import CodeCheckReport
from outlast.run.request import RunRequest


class ForeignDrill(Protocol):
    """A file that has been read and checked."""

    async def run(self, request: RunRequest) -> CodeCheckReport:
        """Run it on a lab of its own, and remove the lab."""
        ...


DRILL_FORMATS: Final[Registry[Callable[[Path, Sequence[str]], ForeignDrill]]] = Registry("drill_formats")
"""By file suffix, with its dot: a function that reads a file, given the settings that choose programs and versions.

It raises ConfigError for a mistake in the file, and UnavailableError if this machine cannot run it.
"""


def format_of(name: str) -> str | None:
    """Return the suffix of a file in such a format, or None for an ordinary drill."""
    suffix = Path(name).suffix
    return suffix if suffix not in ("", ".yaml") and suffix in DRILL_FORMATS else None

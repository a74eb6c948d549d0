"""Lets ``outlast drill FILE`` run test files in another program's format. Such a file describes its own cluster."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, Protocol

from outlast._internal.base.registry import Registry
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.results.report.suite_report import CodeCheckReport


class ForeignDrill(Protocol):
    """A test file in another program's format that has been parsed and validated."""

    async def run(self, request: RunRequest) -> CodeCheckReport:
        """Run the test on a new lab, and then remove the lab."""
        ...


DRILL_FORMATS: Final[Registry[Callable[[Path, Sequence[str]], ForeignDrill]]] = Registry("drill_formats")
"""The readers of test files, keyed by file suffix including the dot.

A reader takes the file's path and the settings that select programs and versions. It raises ConfigError if
the file is invalid, and UnavailableError if this machine cannot run it.
"""


def format_of(name: str) -> str | None:
    """Return a file's suffix if it is in ``DRILL_FORMATS``, or None for an ordinary drill."""
    suffix = Path(name).suffix
    return suffix if suffix not in ("", ".yaml") and suffix in DRILL_FORMATS else None

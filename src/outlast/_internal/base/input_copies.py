"""Redirects a run that was sent from another machine to the copies of the user's files that came with it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from outlast._internal.base.errors import ConfigError


@dataclass(slots=True)
class InputCopies:
    """The copies that this process has received.

    Attributes:
        by_path: Each copy, by the path in the run's settings. None if the run was started on this machine.
    """

    by_path: Mapping[Path, Path] | None = None

    @property
    def is_remote_run(self) -> bool:
        """Whether the paths in the run's settings belong to another machine."""
        return self.by_path is not None

    def locate(self, path: Path) -> Path:
        """Return where to read one of the user's files. Raises ConfigError if a remote run has no copy of it."""
        if self.by_path is None:
            return path
        if path not in self.by_path:
            raise not_sent(str(path))
        return self.by_path[path]


def not_sent(file: str) -> ConfigError:
    """Return the error for a file that a remote run needs, but did not receive."""
    return ConfigError("this file was not sent to the worker", file=file, hint="omit --executor")


INPUT_COPIES = InputCopies()

"""Where a stored run keeps the copies of its programs' configuration files."""

from __future__ import annotations

from pathlib import Path
from typing import Final

CONFIG_FOLDER: Final = "config"


def configuration_folder(store: str) -> str:
    """Return the directory with a run's configuration files, or "" if the run has none."""
    folder = Path(store, CONFIG_FOLDER)
    return str(folder) if store and folder.is_dir() else ""

"""Finds a stored run by its path, by its name, or as ``last``."""

from __future__ import annotations

import contextlib
import os
import re
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.hosts.state import run_folder, run_folders, runs_folder

LAST: Final = "last"
RUN_FILE: Final = "run.json"
_INPUTS_FILE: Final = "inputs.json"

_KINDS: Final = {
    RUN_FILE: "",
    "assessment.json": "is an assessment, not a single run",
    "campaign.json": "is a campaign, not a single run",
    "matrix.json": "is a matrix, not a single run",
    "suite.json": "is a suite, not a single run",
    "live.json": "has not finished",
    _INPUTS_FILE: "is an assessment that has not started a run",
}
"""The files whose presence marks a directory as a stored result.

Each file maps to the reason why such a directory is not a single finished run, or to "" if it is one.
"""
_STARTED: Final = re.compile(r"\d{8}T\d{6}Z")


def directory_with(file: str, text: str) -> Path | None:
    """Return the directory that ``text`` names, if that directory contains ``file``. Otherwise return None.

    ``text`` may be a path or the name of a stored run.
    """
    for place in (Path(text), run_folder(text)):
        with contextlib.suppress(OSError, ValueError):  # name too long, permission denied, or a NUL byte
            if (place / file).is_file():
                return place
    return None


def resolve_last(text: str) -> str:
    """If ``text`` is ``last``, return the path of the latest run. Otherwise return ``text`` unchanged.

    The latest run is the one that started last, even if it has not finished, so that the user cannot mistake an older
    run's pass for the result of their last command. A stored run that is itself called ``last`` takes precedence.

    Raises:
        ConfigError: No run is stored.
    """
    if text != LAST or _marker(text) is not None:
        return text
    dated = [(match[0], folder) for folder in run_folders() if (match := _STARTED.match(folder.name))]
    latest: list[tuple[str, int, Path]] = []
    for started, folder in reversed(dated):
        if latest and started != latest[0][0]:
            break
        if (marker := _marker(str(folder))) is not None:
            # The start time in a run's name has a resolution of one second, so the modification time breaks ties.
            latest.append((started, (folder / marker).stat().st_mtime_ns, folder))
    if not latest:
        raise ConfigError(
            f"cannot find the last run: no runs are stored in {runs_folder()}",
            hint="run a drill first, for example: outlast drill primary-power-off --profile fast",
        )
    return str(max(latest)[-1])


def find_run(text: str) -> Path:
    """Return the directory of a finished run, given its path, its name or ``last``. Raises ConfigError."""
    place = resolve_last(text)
    if (folder := directory_with(RUN_FILE, place)) is not None:
        return folder
    if (marker := _marker(place)) is None:
        raise ConfigError(f"{text[:200]} is not a stored run", hint="run 'outlast ls runs' to list them")
    name = Path(place).name
    subject = name if place == text else f"the last run, {name},"
    advice = f"run 'outlast report {text}' to see it"
    if marker == _INPUTS_FILE:
        advice = "wait if it is still running"
    raise ConfigError(
        f"{subject} {_KINDS[marker]}", hint=f"{advice}, or choose another from 'outlast ls runs'"
    )


def run_reference(store: str) -> str:
    """Return a reference to a stored run: its name if that resolves to the run, else its path."""
    name = Path(store).name
    is_found = not os.path.lexists(name) and run_folder(name) == Path(store)
    return name if is_found else store


def _marker(text: str) -> str | None:
    return next((file for file in _KINDS if directory_with(file, text) is not None), None)

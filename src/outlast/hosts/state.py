"""Where Outlast keeps what it makes: one state folder, one cache folder, nothing else.

    STATE/labs/<lab>/    a lab that is up: its hosts' files, sockets, specification; removed with it
    STATE/runs/<run>/    a stored run; kept until a person deletes it
    CACHE/               what can be made again: database seeds

A lab's folder is made before anything else of the lab and removed after everything else, so whatever is
left of a lab can be found from it: it is the journal of what was made.
"""

from __future__ import annotations

import contextlib
import os
import secrets
from pathlib import Path
from typing import Final

from outlast.clock import timestamp
from outlast.errors import UnavailableError
from outlast.former_name import FORMER_NAME, VARIABLES, variable

RUNS: Final = "OUTLAST_RUNS"
"""The variable by which a campaign keeps the stores of its runs together."""

STARTED_PROJECT: Final = "compose.json"
"""In the folder of an attached lab: ``up --compose`` started its Compose project, so ``down`` removes it."""


def _base(name: str, xdg: str, default: str) -> Path:
    chosen = variable(name)
    if chosen:
        return Path(chosen).absolute()
    return default_folder(xdg, default, "outlast")


def default_folder(xdg: str, default: str, name: str) -> Path:
    """Return the folder name in the place that the variable xdg names, else in default below the home folder.

    Source: XDG Base Directory Specification.
    """
    root = os.environ.get(xdg)
    return (Path(root) if root else Path.home() / default) / name


def _made(folder: Path) -> Path:
    try:
        folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        raise UnavailableError(
            f"cannot create directory {folder}: {error.strerror}",
            hint="set OUTLAST_STATE and OUTLAST_CACHE to writable directories",
        ) from error
    return folder


def state_folder() -> Path:
    """Return $OUTLAST_STATE, else $XDG_STATE_HOME/outlast, else ~/.local/state/outlast."""
    return _made(_base("OUTLAST_STATE", "XDG_STATE_HOME", ".local/state"))


def cache_folder() -> Path:
    """Return $OUTLAST_CACHE, else $XDG_CACHE_HOME/outlast, else ~/.cache/outlast."""
    return _made(_base("OUTLAST_CACHE", "XDG_CACHE_HOME", ".cache"))


def labs_folder() -> Path:
    """Return the folder that holds a folder for each lab."""
    return _made(state_folder() / "labs")


def runs_folder() -> Path:
    """Return the folder that holds a folder for each stored run: $OUTLAST_RUNS, else runs in the state folder."""
    return _made(Path(os.environ.get(RUNS) or state_folder() / "runs"))


def former_state_folder() -> Path:
    """Return where Holdfast kept its state: $HOLDFAST_STATE, else its default. The folder is not made."""
    chosen = os.environ.get(VARIABLES["OUTLAST_STATE"])
    return (
        Path(chosen).absolute() if chosen else default_folder("XDG_STATE_HOME", ".local/state", FORMER_NAME)
    )


def run_folder(name: str) -> Path:
    """Return the folder of the stored run with this name: ours, or Holdfast's if only that one exists."""
    own, former = runs_folder() / name, former_state_folder() / "runs" / name
    return former if not os.path.exists(own) and os.path.exists(former) else own  # noqa: PTH110 - never raises


def run_folders() -> list[Path]:
    """Return the folders of all stored runs, the oldest first.

    Holdfast's are among them, unless a variable confines Outlast to one place and none names Holdfast's.
    """
    folders = {}
    is_confined = os.environ.get("OUTLAST_STATE") and not os.environ.get(VARIABLES["OUTLAST_STATE"])
    if not is_confined and not os.environ.get(RUNS):
        with contextlib.suppress(OSError):
            folders = _subfolders(former_state_folder() / "runs")
    folders |= _subfolders(runs_folder())
    return [folders[name] for name in sorted(folders)]


def _subfolders(parent: Path) -> dict[str, Path]:
    return {folder.name: folder for folder in parent.iterdir() if folder.is_dir()}


def new_run_folder(name: str) -> Path:
    """Make and return a folder for a run: its time, its name, and a few letters against collisions."""
    folder = runs_folder() / f"{timestamp()}-{name}-{secrets.token_hex(2)}"
    folder.mkdir(mode=0o700)
    return folder

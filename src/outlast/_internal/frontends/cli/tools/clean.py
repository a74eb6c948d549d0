"""``outlast clean``: shows and removes the stored runs and the cache, which outlive labs."""

from __future__ import annotations

import os
import shutil
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.errors import HistoryError
from outlast._internal.base.wording import plural
from outlast._internal.frontends.cli.options import Duration, json_option
from outlast._internal.frontends.cli.output import print_json, say
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import cache_folder, runs_folder
from outlast._internal.postgres.builds.install import fetched_folder
from outlast._internal.results.history.assessment_store import is_in_use, load_assessment
from outlast._internal.results.history.store import is_stored

MIB: Final = 1024 * 1024


@dataclass(frozen=True, slots=True)
class Kept:
    """One category of stored data. ``option`` is the command-line option that removes it."""

    what: str
    folder: Path
    option: str
    entries: tuple[Path, ...]

    @property
    def size_bytes(self) -> int:
        """The total size of the files. A file that disappears during the count is ignored."""
        return sum(_size_bytes(entry) for entry in self.entries)


@click.command()
@click.option("--runs", is_flag=True, help="Remove stored runs, including their reports.")
@click.option(
    "--cache",
    is_flag=True,
    help="Remove the cache. If no lab is running, this includes downloaded programs.",
)
@click.option(
    "--older-than",
    type=Duration(),
    metavar="D",
    help="Remove only items older than this, such as 12h or 30d.",
)
@json_option
def clean(runs: bool, cache: bool, older_than: float | None, as_json: bool) -> None:
    """Show how much disk space can be freed in the stored runs and the cache, and optionally free it.

    Running labs are not affected. Remove them with 'outlast down'.
    """
    kept = (
        Kept(
            "stored runs",
            runs_folder(),
            "--runs",
            tuple(filter(_finished, _entries(runs_folder(), older_than))),
        ),
        Kept(
            "cache", cache_folder(), "--cache", tuple(filter(_is_idle, _entries(cache_folder(), older_than)))
        ),
    )
    chosen = {"--runs": runs, "--cache": cache}
    sizes = {store.what: store.size_bytes for store in kept}
    for store in kept:
        if chosen[store.option]:
            for entry in store.entries:
                shutil.rmtree(entry) if entry.is_dir() and not entry.is_symlink() else entry.unlink()
    if as_json:
        print_json(
            {
                "kept": [
                    {
                        "what": store.what,
                        "folder": str(store.folder),
                        "entries": len(store.entries),
                        "bytes": sizes[store.what],
                        "removed": chosen[store.option],
                    }
                    for store in kept
                ],
                "labs": list(lookup.labs()),
            }
        )
        return
    for store in kept:
        end = "removed" if chosen[store.option] else f"remove with 'outlast clean {store.option}'"
        size = f"{sizes[store.what] / MIB:.0f} MiB"
        say(
            f"{store.what}: {plural(len(store.entries), 'entry', 'entries')}, {size} in {store.folder}"
            + (f"; {end}" if store.entries else "")
        )
    if labs := lookup.labs():
        say(f"labs: {', '.join(labs)}; remove with 'outlast down'")


def _entries(folder: Path, older_than_s: float | None) -> tuple[Path, ...]:
    before = time.time() - (older_than_s or 0)
    return tuple(entry for entry in sorted(folder.iterdir()) if entry.lstat().st_mtime <= before)


def _finished(run: Path) -> bool:
    """Return whether a stored run is safe to remove.

    The run must not be in use. If its result has not been stored, it may still be in progress, so it is then
    removable only while no lab exists.
    """
    # Checking that no lab exists is not enough, because an assessment has no lab while it runs its simulation.
    if is_in_use(run):
        return False
    return is_stored(run) or _is_ended_assessment(run) or not lookup.labs()


def _is_ended_assessment(folder: Path) -> bool:
    """Return whether a directory holds an assessment that has ended and was not interrupted.

    Interrupted assessments are excluded, because a running assessment is stored as "interrupted" too.
    """
    try:
        return load_assessment(folder).ended != "interrupted"
    except HistoryError:
        return False


def _is_idle(entry: Path) -> bool:
    """Return whether to allow removing a cache entry. Downloaded programs are kept while a lab exists."""
    return entry.name not in (fetched_folder().name, "patroni", "programs") or not lookup.labs()


def _size_bytes(entry: Path) -> int:
    if entry.is_file():
        return entry.stat().st_size
    total = 0
    for folder, _folders, files in os.walk(entry):
        for name in files:
            try:
                total += Path(folder, name).lstat().st_size
            except FileNotFoundError:
                continue
    return total


COMMANDS: Final = (clean,)

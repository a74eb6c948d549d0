"""Finds the history in a directory of Jepsen's store.

Jepsen writes each run to ``store/TEST/TIME/`` and links ``store/latest`` and ``store/TEST/latest`` to the last one.
A test with independent keys also has ``independent/KEY/history.edn``. Source: jepsen.store, jepsen.independent.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast._internal.base.errors import HistoryError

_HISTORIES: Final = {
    "history.edn": "jepsen-edn",
    "history.edn.gz": "jepsen-edn",
    "history.txt": "jepsen-txt",
    "history.txt.gz": "jepsen-txt",
}
"""The history files in order of preference. ``history.txt`` comes last, because it has no timestamps."""
_BINARY: Final = ("test.jepsen", "test.fressian")


def is_jepsen_run(folder: Path) -> bool:
    """Return whether a directory holds any of the files that Jepsen writes for a run."""
    return any((folder / name).is_file() for name in (*_HISTORIES, *_BINARY, "jepsen.log"))


def store_history(folder: Path, format_: str | None = None) -> Path | None:
    """Return the history file of a Jepsen run, or None for a directory that is not Jepsen's.

    Args:
        folder: The directory of one run.
        format_: The preferred format, if both history.edn and history.txt exist.

    Raises:
        HistoryError: The run has no readable history, or only subdirectories hold histories.
    """
    present = [name for name in _HISTORIES if (folder / name).is_file()]
    if present:
        return folder / next((name for name in present if _HISTORIES[name] == format_), present[0])
    if binary := next((name for name in _BINARY if (folder / name).is_file()), None):
        raise HistoryError(
            f"history.edn is missing, and Outlast cannot read Jepsen's binary {binary}",
            file=str(folder),
            hint="if the run finished, write history.edn from the test's REPL: "
            '(jepsen.store/write-history! (jepsen.store/test "PATH"))',
        )
    if (folder / "jepsen.log").is_file():
        hint = "check jepsen.log to see whether the run ended before it saved its history"
        raise HistoryError("this Jepsen run has no history.edn", file=str(folder), hint=hint)
    for pattern in ("latest/history.edn", "*/history.edn", "*/*/history.edn"):
        if runs := sorted(folder.glob(pattern)):
            hint = f"specify one of them, such as {runs[-1].parent}"
            raise HistoryError(
                "this directory has no Jepsen history of its own, but its subdirectories do",
                file=str(folder),
                hint=hint,
            )
    return None

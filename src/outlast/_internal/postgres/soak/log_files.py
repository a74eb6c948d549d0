"""Writes the soak's log files. Each line is written immediately, so the logs are complete even after a crash.

    test-<ts>.log        every line that is shown on the screen, except the status line
    results-<ts>.log     each node's row counts, from every validation (a comparison of the nodes' data)
    failovers-<ts>.log   one line for each promotion
    row-counts-<ts>.csv  one row for each validation
    summary-report.txt   written at the end: configuration, criteria, results and failovers

The file names and line formats are stable, so that scripts can parse them.
"""

from __future__ import annotations

import csv
from collections.abc import Callable, Sequence
from datetime import datetime
from io import TextIOWrapper
from pathlib import Path
from types import TracebackType
from typing import Final, TextIO

from outlast._internal.base.errors import ConfigError

TITLE: Final = "PostgreSQL HA Cluster"
RULE: Final = "=" * 32

Screen = Callable[[str], None]


class SoakLogs:
    """Writes the log files of one soak. Raises ConfigError if the directory is not writable.

    Args:
        folder: The log directory, which is created if necessary.
        screen: A function that displays each log line.
    """

    def __init__(self, folder: Path, nodes: int, screen: Screen) -> None:
        self._screen = screen
        self.stamp = datetime.now().strftime("%Y%m%d-%H%M%S")
        self.folder = folder
        names = {
            "log": f"test-{self.stamp}.log",
            "results": f"results-{self.stamp}.log",
            "failovers": f"failovers-{self.stamp}.log",
            "row_counts": f"row-counts-{self.stamp}.csv",
            "summary": "summary-report.txt",
        }
        self.files = {kind: folder / name for kind, name in names.items()}
        try:
            folder.mkdir(parents=True, exist_ok=True)
            self._open: dict[str, TextIO] = {
                kind: _appending(self.files[kind]) for kind in ("log", "results", "failovers", "row_counts")
            }
            self.summary(["The soak has not finished yet."])
        except OSError as error:
            raise ConfigError(
                f"cannot write to the directory: {error.strerror or error}", key="--log-dir", file=str(folder)
            ) from error
        self._rows = csv.writer(self._open["row_counts"], lineterminator="\n")
        self._rows.writerow(
            [
                "Timestamp",
                "ElapsedSeconds",
                "TakeoverCount",
                "TotalRows",
                *(f"Node{number}" for number in range(1, nodes + 1)),
                "HealthyNodes",
                "Status",
            ]
        )

    def __enter__(self) -> SoakLogs:
        return self

    def __exit__(
        self, _kind: type[BaseException] | None, _error: BaseException | None, _trace: TracebackType | None
    ) -> None:
        for file in self._open.values():
            file.close()

    def line(self, message: str, level: str = "INFO") -> None:
        """Display and log one line. ``level`` is INFO, FAILOVER, REPORT, SUCCESS or WARNING."""
        entry = f"[{datetime.now():%H:%M:%S}] [{level}] {message}"
        self._screen(entry)
        self._open["log"].write(entry + "\n")

    def node(self, line: str) -> None:
        """Log a node's row counts, and add them to the results file."""
        self.line(line, "REPORT")
        self._open["results"].write(line + "\n")

    def promoted(self, node: str) -> None:
        """Log a promotion, and add it to the failovers file."""
        self.line(f"✓ {node} promoted to primary", "FAILOVER")
        self._open["failovers"].write(f"{datetime.now():%Y-%m-%d %H:%M:%S} - Promoted {node} to primary\n")

    def counts(
        self,
        elapsed_s: float,
        takeovers: int,
        total: int | None,
        nodes: Sequence[int | None],
        healthy: int,
        status: str,
    ) -> None:
        """Append a row to the CSV file. The cell of a node that did not respond is left blank."""
        row = [f"{datetime.now():%Y-%m-%d %H:%M:%S}", int(elapsed_s), takeovers, _blank(total)]
        self._rows.writerow([*row, *(_blank(count) for count in nodes), healthy, status])

    def summary(self, lines: Sequence[str]) -> None:
        """Write the summary report, replacing any earlier one."""
        self.files["summary"].write_text("\n".join(lines) + "\n", encoding="utf-8")

    def written(self, kind: str) -> list[str]:
        """Return the lines written so far to the file ``files[kind]``."""
        return self.files[kind].read_text(encoding="utf-8").splitlines()


def node_line(name: str, counts: tuple[int, int, int, int] | None) -> str:
    """Format a node's line in a validation report. ``counts`` are the total, inserts, updates and deletes."""
    total, inserts, updates, deletes = ("ERROR",) * 4 if counts is None else map(str, counts)
    return f"{name} | Total: {total} | Inserts: {inserts} | Updates: {updates} | Deletes: {deletes}"


def progress_line(elapsed_s: float, duration_s: float, healthy: int, nodes: int) -> str:
    """Return the line that is shown while the soak runs."""
    elapsed = min(int(elapsed_s), int(duration_s))
    left = int(duration_s) - elapsed
    return (
        f"[{elapsed}/{duration_s:g}] Elapsed: {elapsed // 60:02d}m {elapsed % 60:02d}s | "
        f"Remaining: {left // 60:02d}m {left % 60:02d}s | Nodes: {healthy}/{nodes}"
    )


def _appending(path: Path) -> TextIOWrapper:
    return path.open("a", buffering=1, encoding="utf-8")


def _blank(count: int | None) -> int | str:
    return "" if count is None else count

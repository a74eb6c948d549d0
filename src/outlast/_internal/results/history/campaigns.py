"""Stores a campaign: its plan, and one row for each finished run.

campaign.json   {"format": "outlast-campaign", "version": 1, "document": the plan}
runs.jsonl      The journal, with one row for each finished run.
runs.parquet    The same rows, for other programs. ``CampaignStore.close`` writes it.
attempts.jsonl  The journal of the attempts that ended without a verdict.
stores/         The stored runs that did not pass.
"""

from __future__ import annotations

import contextlib
import fcntl
import io
import json
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast._internal.base.documents import Documented
from outlast._internal.base.errors import HistoryError, UnavailableError
from outlast._internal.base.files import atomic_path, write_atomic
from outlast._internal.results.history.attempts import InconclusiveAttempt
from outlast._internal.results.history.envelope import read_envelope
from outlast._internal.results.history.journal import Journal

if TYPE_CHECKING:
    from arro3.core import Schema

FILE: Final = "campaign.json"
FORMAT: Final = "outlast-campaign"
VERSION: Final = 1
DRILL: Final = "drill"
SYSTEM: Final = "system"
"""``DRILL`` and ``SYSTEM`` are special keys in a cell, the ``key=value`` pairs that define a group of runs.

``DRILL`` selects the drill, and ``SYSTEM`` selects the preset or cluster file. Any other key is a setting.
"""
_ROWS: Final = "runs.jsonl"
_ATTEMPTS: Final = "attempts.jsonl"
_PARQUET: Final = "runs.parquet"
_STORES: Final = "stores"


@dataclass(frozen=True, slots=True)
class CampaignPlan:
    """The plan of a campaign, which repeats a drill many times for each group of settings (a cell).

    Attributes:
        drill: The names of the drills, or the ``chaos`` command, for display.
        cells: The ``key=value`` settings of each group of runs.
        command: The ``outlast`` arguments for one run, without the cell's settings and the seed.
        seed: The seed of each cell's first run. It increases by one with each run.
        digest: A digest of the resolved inputs, so that a campaign is resumed only if they are unchanged.
        reuse_labs: Whether a run may reuse the lab of an earlier run.
    """

    drill: str
    cells: tuple[tuple[str, ...], ...]
    command: tuple[str, ...]
    seed: int
    replay: str
    started: str
    digest: str
    reuse_labs: bool = False


@dataclass(frozen=True, slots=True)
class CampaignRun(Documented):
    """The row of a finished run. A measurement is None if no check produced it.

    Attributes:
        settings: The settings of the run's cell, which is its group of runs in the campaign.
        number: The run's number within its cell.
        tries: How many times the run was started.
        signature: What failed and why, without the details that vary between runs. It is "" for a pass or an error.
        reason: The reason for the verdict, in one line. It is "" for a pass.
        outage_s: The downtime that was compared with the limit. It may be the time for which new connections failed,
            instead of the workload's own downtime.
        store: The run's directory. It is "" for an error, and for a pass, whose data is not kept.
        is_repeat: Whether this run is the repeat, on a new lab, of a run that failed on a reused lab. It has the same
            ``number`` as that run. Repeats do not count towards any failure rate.
    """

    settings: str
    number: int
    seed: int
    verdict: str
    tries: int = 1
    signature: str = ""
    reason: str = ""
    outage_s: float | None = None
    rejoin_s: float | None = None
    acked: int | None = None
    acked_lost: int | None = None
    two_writers_s: float | None = None
    duration_s: float | None = None
    started: str = ""
    replay: str = ""
    store: str = ""
    postgresql_version: str | None = None
    version_warning: str | None = None
    fast_forward: bool = False
    on_reused_lab: bool = False
    is_repeat: bool = False
    connect_outage_s: float | None = None


class CampaignRows:
    """A campaign's plan and rows, in memory.

    Attributes:
        repeats: The repeated runs, keyed by the settings and the number of the original run.
    """

    def __init__(self, plan: CampaignPlan, runs: Sequence[CampaignRun] = ()) -> None:
        self.plan = plan
        self.runs = [run for run in runs if not run.is_repeat]
        self.repeats = {(run.settings, run.number): run for run in runs if run.is_repeat}
        self.inconclusive_attempts: list[InconclusiveAttempt] = []

    def add_attempt(self, attempt: InconclusiveAttempt) -> None:
        """Add an attempt that ended without a verdict."""
        self.inconclusive_attempts.append(attempt)

    def add(self, run: CampaignRun) -> None:
        """Add the row of a finished run."""
        if run.is_repeat:
            self.repeats[run.settings, run.number] = run
        else:
            self.runs.append(run)

    def discard(self, store: str) -> None:
        """Discard the stored data of a run that passed or is being retried. This base class does nothing."""

    def close(self) -> None:
        """Finish the campaign after its last run. This base class does nothing."""


class CampaignStore(CampaignRows):
    """A campaign on disk. Each row is written as soon as it is added."""

    def __init__(
        self, folder: Path, plan: CampaignPlan, runs: Sequence[CampaignRun] = (), end: int = 0
    ) -> None:
        """Open a campaign in ``folder``. Raises HistoryError.

        Args:
            runs: The finished runs. The default is those in the journal.
            end: Ignored, because the journal finds its own end.
        """
        self.folder = folder
        self._rows = Journal(folder / _ROWS, CampaignRun)
        self._attempts = Journal(folder / _ATTEMPTS, InconclusiveAttempt)
        super().__init__(plan, runs or self._rows.records)
        self.inconclusive_attempts += self._attempts.records

    @classmethod
    def create(cls, folder: Path, plan: CampaignPlan) -> CampaignStore:
        """Store a plan in an existing directory. Raises HistoryError if it cannot be written."""
        try:
            stored = {"format": FORMAT, "version": VERSION, "document": asdict(plan)}
            write_atomic(folder / FILE, json.dumps(stored, indent=1), synced=True)
            (folder / _STORES).mkdir(exist_ok=True)
        except OSError as error:
            raise HistoryError(f"cannot store the campaign: {error}", file=str(folder)) from error
        return cls(folder, plan)

    @classmethod
    def load(cls, folder: Path) -> CampaignStore:
        """Return a stored campaign. Raises HistoryError if it cannot be read."""
        path = folder / FILE
        stored = read_envelope(path, "campaign", VERSION)
        try:
            plan = dict(stored["document"])
            plan["cells"] = tuple(tuple(cell) for cell in plan["cells"])
            plan["command"] = tuple(plan["command"])
            return cls(folder, CampaignPlan(**plan))
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise HistoryError(f"not a valid campaign: {error}", file=str(path)) from error

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Lock the campaign until the block ends. Raises UnavailableError if another process is running it."""
        with (self.folder / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError:
                raise UnavailableError(
                    f"another process is already running the campaign {self.folder.name}"
                ) from None
            yield

    @property
    def stores(self) -> Path:
        """The directory in which the campaign's runs are stored."""
        return self.folder / _STORES

    def add(self, run: CampaignRun) -> None:
        """Append a run's row and sync it to disk. Raises HistoryError if that fails."""
        self._rows.append(run)
        super().add(run)

    def add_attempt(self, attempt: InconclusiveAttempt) -> None:
        """Append an attempt and sync it to disk. Raises HistoryError if that fails."""
        self._attempts.append(attempt)
        super().add_attempt(attempt)

    def discard(self, store: str) -> None:
        """Delete a stored run, together with the rest of its subdirectory of ``stores``."""
        if Path(store).is_relative_to(self.stores):
            shutil.rmtree(self.stores / Path(store).relative_to(self.stores).parts[0], ignore_errors=True)

    def close(self) -> None:
        """Delete the stored runs that no row refers to, and write the rows as Parquet. Raises HistoryError."""
        kept = {Path(run.store).parent.name for run in (*self.runs, *self.repeats.values()) if run.store}
        for folder in self.stores.iterdir():
            if folder.name not in kept:
                shutil.rmtree(folder, ignore_errors=True)
        if not self.runs:
            return
        # Imported late, because code that only reads a campaign does not need it.
        from arro3.io import read_json, write_parquet

        # The journal's file may end with a partial row, which Arrow would reject.
        rows = "\n".join(json.dumps(run.to_document()) for run in self._rows.records)
        try:
            with atomic_path(self.folder / _PARQUET) as new:
                write_parquet(read_json(io.BytesIO(rows.encode()), _schema()), str(new))
        except OSError as error:
            raise HistoryError(f"cannot store the campaign: {error}", file=str(self.folder)) from error


def _schema() -> Schema:
    """Return the Arrow schema of the rows, which is derived from the fields of ``CampaignRun``."""
    # Imported late, because code that only reads a campaign does not need it.
    from arro3.core import DataType, Field, Schema

    kinds = {
        "int": DataType.int64(),
        "float": DataType.float64(),
        "str": DataType.string(),
        "bool": DataType.bool(),
    }
    return Schema(
        [Field(column.name, kinds[str(column.type).partition(" ")[0]]) for column in fields(CampaignRun)]
    )

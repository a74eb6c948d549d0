"""The store of a campaign: what was asked for, and one row for each run that has ended.

campaign.json   {"format": "outlast-campaign", "version": 1, "document": the plan}
runs.jsonl      one JSON object a run, on the disk before the next run begins; what was killed half-way through
                a line is not there
runs.parquet    the same rows for other programs, written whenever a campaign stops
stores/         the stores of runs that did not pass
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING, Final

from outlast.errors import HistoryError, UnavailableError
from outlast.files import atomic_path, write_atomic
from outlast.history.envelope import read_envelope

if TYPE_CHECKING:
    from arro3.core import Schema

FILE: Final = "campaign.json"
FORMAT: Final = "outlast-campaign"
VERSION: Final = 1
DRILL: Final = "drill"
SYSTEM: Final = "system"
"""The keys by which a cell names its drill, and its preset or cluster file. Any other key is a setting."""
_ROWS: Final = "runs.jsonl"
_PARQUET: Final = "runs.parquet"
_STORES: Final = "stores"


@dataclass(frozen=True, slots=True)
class CampaignPlan:
    """What a campaign runs. drill: its name. cells: the settings of each group of runs, ``key=value``.

    command: the words of ``outlast`` that make one run, without its cell's settings and its seed. seed: of the first
    run of each cell; the next has one more. digest: of all that was resolved, so that only the same goes on.
    reuse_labs: whether a run may take the lab of an earlier one.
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
class CampaignRun:
    """A run that has ended. settings, number: which one of the plan it was. tries: how often it was begun.

    signature: what failed and why, without what differs from run to run; "" for a pass. reason: in a sentence.
    store: its folder, "" for a pass, whose store is not kept. Figures are None where no check measured them.
    is_repeat: it repeats, on a fresh lab, the run of the same number that failed on a reused one; it is in no rate.
    outage_s: the downtime that was held to the limit, which may be that of new connections.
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
    """A campaign's plan and its rows, in memory. repeats: by the settings and number of the run that each repeats."""

    def __init__(self, plan: CampaignPlan, runs: Sequence[CampaignRun] = ()) -> None:
        self.plan = plan
        self.runs = [run for run in runs if not run.is_repeat]
        self.repeats = {(run.settings, run.number): run for run in runs if run.is_repeat}

    def add(self, run: CampaignRun) -> None:
        """Add the row of a run that has ended."""
        if run.is_repeat:
            self.repeats[run.settings, run.number] = run
        else:
            self.runs.append(run)

    def discard(self, store: str) -> None:
        """Give up the store of a run that passed or is started again. By default, it stays."""

    def close(self) -> None:
        """Finish after the last run."""


class CampaignStore(CampaignRows):
    """A campaign's folder: its plan, and its rows as they come."""

    def __init__(
        self, folder: Path, plan: CampaignPlan, runs: Sequence[CampaignRun] = (), end: int = 0
    ) -> None:
        """end: bytes of the file of rows that hold whole ones."""
        super().__init__(plan, runs)
        self.folder = folder
        self._end = end

    @classmethod
    def create(cls, folder: Path, plan: CampaignPlan) -> CampaignStore:
        """Store a plan in a folder that is there. Raises HistoryError when it cannot be written."""
        try:
            stored = {"format": FORMAT, "version": VERSION, "document": asdict(plan)}
            write_atomic(folder / FILE, json.dumps(stored, indent=1), synced=True)
            (folder / _STORES).mkdir(exist_ok=True)
        except OSError as error:
            raise HistoryError(f"cannot store the campaign: {error}", file=str(folder)) from error
        return cls(folder, plan)

    @classmethod
    def load(cls, folder: Path) -> CampaignStore:
        """Return a stored campaign. Raises HistoryError naming the file, and the line, that cannot be read."""
        path = folder / FILE
        stored = read_envelope(path, "campaign", VERSION)
        try:
            plan = dict(stored["document"])
            plan["cells"] = tuple(tuple(cell) for cell in plan["cells"])
            plan["command"] = tuple(plan["command"])
            return cls(folder, CampaignPlan(**plan), *_read_rows(folder / _ROWS))
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise HistoryError(f"not a valid campaign: {error}", file=str(path)) from error

    @contextlib.contextmanager
    def locked(self) -> Iterator[None]:
        """Be the only process that runs the campaign for the length of a with block. Raises UnavailableError."""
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
        """The folder of the runs' own stores."""
        return self.folder / _STORES

    def add(self, run: CampaignRun) -> None:
        """Write the row of a run to the disk. Raises HistoryError when that cannot be done."""
        path = self.folder / _ROWS
        try:
            with path.open("r+b" if path.exists() else "wb") as file:
                file.truncate(self._end)  # what a campaign had begun to write when it was killed
                file.seek(self._end)
                file.write(json.dumps(asdict(run)).encode() + b"\n")
                file.flush()
                os.fsync(file.fileno())
                self._end = file.tell()
        except OSError as error:
            raise HistoryError(f"cannot store a run: {error}", file=str(path)) from error
        super().add(run)

    def discard(self, store: str) -> None:
        """Remove the store of a run that is not kept, with all that the run had beside it."""
        if Path(store).is_relative_to(self.stores):
            shutil.rmtree(self.stores / Path(store).relative_to(self.stores).parts[0], ignore_errors=True)

    def close(self) -> None:
        """Remove what runs have left that have no row, and write the rows as Parquet. Raises HistoryError."""
        kept = {Path(run.store).parent.name for run in (*self.runs, *self.repeats.values()) if run.store}
        for folder in self.stores.iterdir():
            if folder.name not in kept:
                shutil.rmtree(folder, ignore_errors=True)
        if not self.runs:
            return
        from arro3.io import read_json, write_parquet  # here: who only reads a campaign does without

        try:
            with atomic_path(self.folder / _PARQUET) as new:
                write_parquet(read_json(str(self.folder / _ROWS), _schema()), str(new))
        except OSError as error:
            raise HistoryError(f"cannot store the campaign: {error}", file=str(self.folder)) from error


def _read_rows(path: Path) -> tuple[list[CampaignRun], int]:
    """Return the rows of all whole lines, and where these end. O(bytes). Raises ValueError, TypeError."""
    text = path.read_bytes() if path.exists() else b""
    end = text.rfind(b"\n") + 1
    rows = json.loads(b"[" + b",".join(text[:end].splitlines()) + b"]")
    return [CampaignRun(**row) for row in rows], end


def _schema() -> Schema:
    """Return the columns of the rows for Arrow: numbers, texts and flags."""
    from arro3.core import DataType, Field, Schema  # here, for the same reason

    kinds = {
        "int": DataType.int64(),
        "float": DataType.float64(),
        "str": DataType.string(),
        "bool": DataType.bool(),
    }
    return Schema([Field(one.name, kinds[str(one.type).partition(" ")[0]]) for one in fields(CampaignRun)])

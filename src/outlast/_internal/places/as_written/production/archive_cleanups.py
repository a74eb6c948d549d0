"""Finds the scheduled jobs that delete files from the WAL archive, and how old a backup can be when one runs."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from outlast._internal.deployment.commands import with_constants
from outlast._internal.deployment.formats.timers import next_time
from outlast._internal.deployment.hosts import Stack
from outlast._internal.places.as_written.production.archive import (
    archive_directories,
    is_inside,
    restored_directories,
)
from outlast._internal.places.as_written.production.backup_jobs import BackupJob, other_jobs

_DELETES: Final = re.compile(
    r"(?<![\w.-])(rm|unlink|-delete|--remove-source-files|tmpwatch|tmpreaper)(?![\w.-])"
)
_PATH: Final = re.compile(r"(?<![\w.:/})*-])/\w[\w./-]*")
_BY_AGE: Final = re.compile(r"\s-[acm](time|min)\s|\btmp(watch|reaper)\b")
_BY_CHANGE_TIME: Final = re.compile(r"""\s-c(time|min)\s+["']?\+?(\d{0,6})""")
_BY_OTHER_FILE: Final = re.compile(r"\s-[ac]?newer|\s-[no]t\s")
_HORIZON: Final = timedelta(days=62)
"""The span of the schedules that is compared. It holds a whole period of a monthly backup."""
_STEP: Final = timedelta(minutes=59)
"""Of the runs of a frequent job, one in this span is looked at."""


@dataclass(frozen=True, slots=True)
class ArchiveCleanup:
    """A job that deletes from the WAL archive, which is in `directories`."""

    job: BackupJob
    directories: tuple[str, ...]

    def backup_age(self, backups: Sequence[BackupJob]) -> timedelta:
        """Return the greatest age of the newest backup at a run of this job.

        The age is zero if the job does not delete by age, or if the schedules do not show it.
        """
        oldest = timedelta()
        schedules = [job.calendar for job in backups if not job.doubt]
        if not _BY_AGE.search(self.job.code) or _BY_OTHER_FILE.search(self.job.code) or not all(schedules):
            return oldest
        calendar = sorted({expression for schedule in schedules for expression in schedule})
        first = backup = next_time(calendar, datetime.now(UTC))
        while first and backup and backup < first + _HORIZON:
            following = next_time(calendar, backup)
            if not following:
                break
            for run in _runs_between(self.job, backup, following):
                oldest = max(oldest, run - backup)
            backup = following if following > backup + _STEP else next_time(calendar, backup + _STEP)
        return oldest

    def change_time_doubt(self, age: timedelta) -> str:
        """Return a clause if the job may delete files of this age by their change time, which cannot be set, or ""."""
        for unit, number in _BY_CHANGE_TIME.findall(self.job.code):
            count = int(number or 0)
            kept = timedelta(days=count + 1) if unit == "time" else timedelta(minutes=count)
            if age > kept:
                return f"with -c{unit}, it may delete WAL that the newest backup needs. Use -m{unit} to test that"
        return ""


def _runs_between(job: BackupJob, start: datetime, end: datetime) -> Iterator[datetime]:
    calendar = job.calendar or ("hourly",)  # a timer with only an interval can fire at any time
    run = next_time(calendar, start)
    while run and run < end:
        yield run
        run = next_time(calendar, run + _STEP)


def archive_cleanups(stack: Stack) -> list[ArchiveCleanup]:
    """Return the jobs that clean the archive, apart from those that also take a backup."""
    jobs = list(other_jobs(stack))
    if not jobs:
        return []
    directories = sorted({*archive_directories(stack), *restored_directories(stack)})
    cleanups = []
    for job in jobs:
        code = with_constants(job.code)
        paths = [
            posixpath.normpath(path) for path in _PATH.findall(" ".join([code, *job.variables.values()]))
        ]
        named = [
            directory
            for directory in directories
            if is_inside(directory, paths) or any(is_inside(path, [directory]) for path in paths)
        ]
        if "pg_archivecleanup" in code or (named and _DELETES.search(code)):
            cleanups.append(ArchiveCleanup(job, tuple(named)))
    return cleanups

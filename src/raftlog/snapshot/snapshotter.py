"""Takes snapshots while the node goes on: the state is named in the event loop, synced and saved in a thread."""

from __future__ import annotations

import asyncio
import logging
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from raftlog.config import SnapshotSettings
from raftlog.core.types import ProgressState, SnapshotPoint
from raftlog.errors import RaftlogError
from raftlog.metrics import Histogram
from raftlog.node.ready_loop import ReadyLoop
from raftlog.snapshot.files import Snapshot, SnapshotFolder, sync_files

log = logging.getLogger("raftlog")


class Snapshotter:
    """Takes a snapshot after so many entries or so much time, then lets the log go of what it covers.

    fail: told when the disk refuses, which stops the node. saved: told of each snapshot, for upload.
    """

    def __init__(
        self,
        ready_loop: ReadyLoop,
        folder: SnapshotFolder,
        settings: SnapshotSettings,
        *,
        fail: Callable[[RaftlogError], None],
        saved: Callable[[Snapshot], None] = lambda snapshot: None,
    ) -> None:
        self.newest = ready_loop.log.point
        self.seconds = Histogram()
        self.is_read: Callable[[int], bool] = lambda index: False
        """Whether somebody may be reading the files of a snapshot before an index."""
        self.taken = self.freed_bytes = 0
        self._ready_loop, self._folder, self._settings = ready_loop, folder, settings
        self._fail, self._saved = fail, saved
        self._since = time.monotonic() - settings.min_interval_secs
        self._task: asyncio.Task[None] | None = None
        self._unnamed: list[tuple[int, list[Path]]] = []
        """Garbage, with the index of the first snapshot on the disk that no longer names it."""

    def tick(self) -> None:
        """Look whether one is due, and whether the log can let go of more. Called on every tick."""
        ready_loop, settings = self._ready_loop, self._settings
        behind = ready_loop.applied - self.newest.index
        if settings.enabled and behind > 0:
            since = time.monotonic() - self._since
            large = ready_loop.wal.bytes_about >= settings.log_bytes_threshold or bool(
                ready_loop.machine.garbage
            )
            many = (behind >= settings.log_threshold or large) and since >= settings.min_interval_secs
            if many or since >= settings.time_threshold_secs or ready_loop.core.snapshot_wanted:
                self.take()
        self._compact()
        self._collect_garbage()

    def take(self) -> asyncio.Task[None]:
        """Take a snapshot of what is applied now, unless one is being taken; return the task that does it."""
        if self._task is None or self._task.done():
            ready_loop = self._ready_loop
            ready_loop.core.snapshot_started()
            point = SnapshotPoint(ready_loop.applied, ready_loop.applied_term, ready_loop.core.membership)
            machine = ready_loop.machine
            snapshot = Snapshot(point, machine.state(), ready_loop.version.needed)
            garbage, machine.garbage = machine.garbage, []
            self._task = asyncio.get_running_loop().create_task(
                self._save(snapshot, machine.take_unsynced(), garbage)
            )
        return self._task

    async def cover_applied(self) -> None:
        """Return once a snapshot holds all that is applied now; one that is already being taken may hold less."""
        applied = self._ready_loop.applied
        await self.take()
        if self.newest.index < applied:
            await self.take()

    async def _save(self, snapshot: Snapshot, unsynced: list[Path], garbage: list[Path]) -> None:
        start = time.perf_counter()
        loop = asyncio.get_running_loop()
        try:
            await loop.run_in_executor(None, sync_files, unsynced)
            await loop.run_in_executor(None, self._folder.save, snapshot)
        except RaftlogError as error:
            self._fail(error)
            return
        except OSError as error:
            if snapshot.point.index >= self.newest.index:  # else one from the leader has replaced its files
                self._fail(RaftlogError(f"cannot take a snapshot: {error}"))
            return
        if snapshot.point.index > self.newest.index:
            self.newest = snapshot.point
            self._ready_loop.log.point = snapshot.point
        self._since = time.monotonic()
        if garbage:
            self._unnamed.append((snapshot.point.index, garbage))
        self.taken += 1
        self.seconds.observe(time.perf_counter() - start)
        log.info("snapshot at %d taken in %.3f s", snapshot.point.index, time.perf_counter() - start)
        self._saved(snapshot)

    def _collect_garbage(self) -> None:
        """Remove the files of deleted records, unless somebody is reading an earlier snapshot that names them."""
        while self._unnamed and not self.is_read(self._unnamed[0][0]):
            asyncio.get_running_loop().run_in_executor(None, _remove, self._unnamed.pop(0)[1])

    def _compact(self) -> None:
        """Drop what the newest snapshot covers, save what followers that are heard from still need."""
        first = self._ready_loop.log.first_index
        upto = self.newest.index
        if upto < first:
            return
        core = self._ready_loop.core
        if core.leads:
            needed = [
                progress.match
                for node, progress in core.progress().items()
                if node != core.id and progress.active and progress.state != ProgressState.SNAPSHOT
            ]
            oldest = upto - self._settings.keep_entries_max
            upto = max(oldest, min([upto, *needed]))
            if upto < self.newest.index and upto - first < self._settings.log_threshold // 2:
                return  # they catch up in a moment; segments are dropped whole, so wait for them
        if upto >= first:
            self._ready_loop.between_writes(lambda: self._drop(upto))

    def _drop(self, upto: int) -> None:
        self.freed_bytes += self._ready_loop.wal.compact(self._ready_loop.machine.shard, upto)

    async def close(self) -> None:
        """Wait for the one that is being taken."""
        if self._task is not None:
            await asyncio.wait([self._task], timeout=10)


def _remove(paths: list[Path]) -> None:
    for path in paths:
        try:
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink(missing_ok=True)
        except OSError as error:
            log.warning("cannot remove deleted records; the next start tries again: %s", error)

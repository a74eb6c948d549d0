"""Takes snapshots, and installs them, one at a time and in a thread, while the node goes on.

Nothing is applied while the thread reads the state; syncing and saving come after that.
"""

from __future__ import annotations

import asyncio
import logging
import shutil
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from raftlog.config import SnapshotSettings
from raftlog.core.types import ProgressState, SnapshotPoint
from raftlog.disk import storage_error
from raftlog.errors import RaftlogError, failure_of
from raftlog.metrics import Histogram
from raftlog.node.ready_loop import ReadyLoop
from raftlog.snapshot.files import Snapshot, SnapshotFolder, sync_files
from raftlog.snapshot.transfer import SnapshotFetcher, place_tails
from raftlog.store.partition_file import save_indexes
from raftlog.store.state_machine import StateMachine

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
        self._thread = ThreadPoolExecutor(1, "raftlog-snapshots")
        """Its own: entries must not wait to be applied behind what clients have asked of the others."""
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
        if self._task is None or (self._task.done() and not self._ready_loop.is_installing):
            ready_loop = self._ready_loop
            ready_loop.core.snapshot_started()
            point = SnapshotPoint(ready_loop.applied, ready_loop.applied_term, ready_loop.core.membership)
            ready_loop.pause_applying(paused=True)
            self._task = asyncio.get_running_loop().create_task(self._take(point))
        return self._task

    async def cover_applied(self) -> None:
        """Return once a snapshot holds all that is applied now; one that is already being taken may hold less."""
        applied = self._ready_loop.applied
        await asyncio.shield(self.take())  # cancelled, it would leave applying paused
        if self.newest.index < applied:
            await asyncio.shield(self.take())

    async def _take(self, point: SnapshotPoint) -> None:
        start, loop = time.perf_counter(), asyncio.get_running_loop()
        ready_loop, machine = self._ready_loop, self._ready_loop.machine
        if ready_loop.stopped:
            return  # an entry may be applied half
        try:
            machine.flush()
            garbage, machine.garbage = machine.garbage, []
            state, unsynced, indexes = await loop.run_in_executor(
                self._thread, lambda: (machine.state(), machine.take_unsynced(), machine.take_indexes())
            )
            ready_loop.pause_applying(paused=False)
            snapshot = Snapshot(point, state, ready_loop.version.needed)
            await loop.run_in_executor(self._thread, sync_files, unsynced)
            await loop.run_in_executor(self._thread, self._folder.save, snapshot)
            await loop.run_in_executor(self._thread, save_indexes, indexes)
        except OSError as error:
            self._fail(storage_error("cannot take a snapshot", error))
            return
        except Exception as error:  # noqa: BLE001 - the node stops with it
            self._fail(failure_of(error))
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

    def install(self, fetcher: SnapshotFetcher) -> asyncio.Task[None]:
        """Have the machine become what was fetched; return the task that does it, which raises what goes wrong."""
        self._task = asyncio.get_running_loop().create_task(self._install(fetcher, self._task))
        return self._task

    async def _install(self, fetcher: SnapshotFetcher, before: asyncio.Task[None] | None) -> None:
        machine = self._ready_loop.machine
        assert fetcher.pending is not None, "a snapshot must be fetched before it is installed"
        snapshot, tails = fetcher.pending

        def restored() -> StateMachine:
            place_tails(snapshot, tails, machine.folder)
            self._folder.save(snapshot)
            return machine.successor(
                snapshot.state
            )  # only now: it removes files that the snapshot before names

        if before is not None:
            await before
        self._ready_loop.version.note(snapshot.version, "the leader's snapshot")
        machine.flush()
        try:
            machine.become(await asyncio.get_running_loop().run_in_executor(self._thread, restored))
        except OSError as error:
            raise storage_error("cannot install a snapshot", error) from error
        self.newest, fetcher.pending = snapshot.point, None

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
        self.freed_bytes += self._ready_loop.compact(upto)

    async def close(self) -> None:
        """Wait for the one that is being taken or installed: no other process may open the folder before."""
        if self._task is not None:
            await asyncio.wait([self._task])


def _remove(paths: list[Path]) -> None:
    for path in paths:
        try:
            if path.is_dir():
                shutil.rmtree(path)
            else:
                path.unlink(missing_ok=True)
        except OSError as error:
            log.warning("cannot remove deleted records; will retry at the next start: %s", error)

"""A simulated PostgreSQL server: its data directory, its WAL, and how it starts, stops and is promoted."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final, Literal

from outlast._internal.base.units import format_lsn as format_lsn
from outlast._internal.systems.patroni.simulation.model.environment import ServerSettings, Surroundings
from outlast._internal.systems.patroni.simulation.model.scheduler import VirtualProcess

FIRST_LSN: Final = 0x3000000
CHECKPOINT_BYTES: Final = 120


@dataclass(slots=True, eq=False)
class Branch:
    """A stretch of WAL that one server wrote. It forks from ``parent`` at ``start``.

    Several branches may have the same timeline ID.
    """

    timeline: int
    writer: str
    parent: Branch | None = None
    start: int = 0
    end: int = FIRST_LSN

    def lineage(self) -> Iterator[tuple[Branch, float]]:
        """Yield this branch and its ancestors, each with the position up to which its WAL is part of this branch."""
        branch: Branch | None = self
        limit = math.inf
        while branch is not None:
            yield branch, limit
            limit, branch = min(limit, branch.start), branch.parent

    def shared_with(self, other: Branch) -> float:
        """Return the position up to which two branches hold the same WAL."""
        if other is self:
            return math.inf
        mine = dict(self.lineage())
        return next(min(limit, mine[branch]) for branch, limit in other.lineage() if branch in mine)

    def history(self) -> str:
        """Return the timeline's history file."""
        lines = [
            f"{branch.parent.timeline}\t{format_lsn(branch.start)}\tno recovery target specified\n"
            for branch, _ in self.lineage()
            if branch.parent is not None and branch.parent.timeline != branch.timeline
        ]
        return "".join(reversed(lines))


class VirtualServer:
    """One node's simulated PostgreSQL server. As a standby, it receives, flushes and replays WAL in a single step.

    Attributes:
        lsn: The end of the flushed WAL.
        inserted: The end of all WAL. It is ahead of ``lsn`` only with ``synchronous_commit = off``.
        control_state: The state in pg_control.
        files: The settings on disk. A start or a reload copies them to ``settings``.
        is_postmaster_paused: Whether the postmaster alone is frozen. Existing sessions then continue, but new
            connections and signals are not handled.
    """

    def __init__(self, world: Surroundings, name: str, branch: Branch, files: ServerSettings) -> None:
        self._world = world
        self._clock = world.clock
        self.name = name
        self.process = VirtualProcess(world.clock, name)
        self.phase: Literal["starting", "up", "stopping"] = "up"
        self.is_postmaster_paused = False
        self.has_stalled_sender = False
        self.has_data = True
        self.branch = branch
        self.lsn = self.inserted = self.checkpoint_lsn = branch.end
        self.checkpoint_timeline = self.newest_timeline = branch.timeline
        self.in_recovery = self.has_standby_signal = branch.writer != name
        self.control_state = "in archive recovery" if self.in_recovery else "in production"
        self.files = self.settings = files

    @property
    def answers(self) -> bool:
        """Whether a new connection gets an answer, which may be a refusal."""
        return not self.process.is_alive or (self.process.is_running and not self.is_postmaster_paused)

    @property
    def accepts(self) -> bool:
        """Whether a new connection succeeds."""
        return self.process.is_running and self.phase == "up" and not self.is_postmaster_paused

    @property
    def is_primary(self) -> bool:
        """Whether the server is running as a primary, so that its sessions can write."""
        return self.process.is_running and self.phase == "up" and not self.in_recovery

    def write(self, size_bytes: int, *, flush: bool = True) -> None:
        """Append WAL. If this server is not at the tip of its own branch, fork a new one on the same timeline."""
        if self.branch.writer != self.name or self.branch.end != self.inserted:
            self._fork(self.branch.timeline)
        self.inserted = self.branch.end = self.inserted + size_bytes
        if flush:
            self.lsn = self.inserted

    def start(self) -> None:
        """Start the postmaster, with the settings on disk."""
        self._world.advance()
        self.process = VirtualProcess(self._clock, self.name)
        self.phase, self.is_postmaster_paused = "starting", False
        self.settings, self.in_recovery, self.inserted = self.files, self.has_standby_signal, self.lsn
        was_clean = self.control_state.startswith("shut down")
        self._later(0.08 if was_clean else 0.3, self._finish_start)
        self._world.refresh()

    def reload(self) -> None:
        """Apply the settings on disk."""

        def apply() -> None:
            self.settings = self.files

        self._later(0.002, apply)

    def promote(self) -> None:
        """End recovery, on a new timeline."""

        def finish() -> None:
            if self.in_recovery and self.phase != "stopping":
                self.newest_timeline = max(self.newest_timeline, self.branch.timeline) + 1
                self._fork(self.newest_timeline)
                self.write(CHECKPOINT_BYTES)
                self.in_recovery = self.has_standby_signal = False
                self.control_state = "in production"
                self._world.note(self.name, f"promoted to primary on timeline {self.newest_timeline}")

        self._later(0.06, finish)

    def checkpoint(self) -> None:
        """Write a checkpoint, or on a standby a restart point."""
        self._world.advance()
        self.checkpoint_lsn, self.checkpoint_timeline = self.inserted, self.branch.timeline
        if not self.in_recovery:
            self.write(CHECKPOINT_BYTES)
            self._world.refresh()

    def stop(self, mode: str) -> None:
        """Begin a fast or an immediate shutdown."""
        if mode == "immediate":
            self._later(0.01, self.process.kill)
        else:
            self._later(0.001, self._shut_down)

    def recover_alone(self) -> None:
        """Finish crash recovery in single-user mode, and shut down."""
        self.in_recovery, self.inserted = False, self.lsn
        self.write(CHECKPOINT_BYTES)
        self.checkpoint()
        self.control_state = "shut down"

    def copy_from(self, source: VirtualServer) -> None:
        """Copy another server's data and WAL, as pg_rewind and pg_basebackup do."""
        self._world.advance()
        self.branch, self.has_data, self.has_standby_signal = source.branch, True, False
        self.lsn = self.inserted = self.checkpoint_lsn = source.lsn
        self.checkpoint_timeline = source.branch.timeline
        self.newest_timeline = max(self.newest_timeline, source.newest_timeline)
        self.control_state = "in archive recovery"

    def _fork(self, timeline: int) -> None:
        self.branch = Branch(timeline, self.name, self.branch, self.inserted, self.inserted)

    def _later(self, usual_s: float, step: Callable[[], None]) -> None:
        """Schedule a step of the postmaster. It does not run if the postmaster dies first."""

        def run() -> None:
            self._world.changes.until(lambda: not self.is_postmaster_paused)
            self._world.advance()
            step()
            self._world.refresh()

        self._clock.spawn(self.process, run, self._clock.jitter(usual_s))

    def _finish_start(self) -> None:
        if self.phase != "starting":
            return
        self.phase = "up"
        if not self.in_recovery:
            self.checkpoint()
        self.control_state = "in archive recovery" if self.in_recovery else "in production"
        self._world.note(self.name, f"PostgreSQL started as a {'standby' if self.in_recovery else 'primary'}")

    def _shut_down(self) -> None:
        if self.phase == "stopping":
            return
        self.phase = "stopping"
        self._world.refresh()
        self._clock.sleep(self._clock.jitter(0.08))
        self.checkpoint()
        self.control_state = "shut down in recovery" if self.in_recovery else "shut down"
        # A WAL sender exits only once its standby has confirmed everything, or at wal_sender_timeout.
        self._world.changes.until(lambda: not self.has_stalled_sender)
        self._clock.sleep(self._clock.jitter(0.01))
        self.process.kill()

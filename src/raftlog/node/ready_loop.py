"""The loop that turns the core's instructions into disk writes, frames and applied entries, and answers callers.

    propose / read / message / tick ─▶ core ─▶ Ready ─▶ APPENDs of a leader leave at once
                                                       ├▶ writer thread: one write, one sync
                                                       └▶ then: other messages leave, entries are applied,
                                                       callers told

While a batch is on its way to the disk, everything that comes in gathers and makes the next one: group commit.
Producers that each wait for their answer would drift apart into many small batches that way. So while fewer proposals
have gathered than were under way last time, they wait a moment for the rest, as with PostgreSQL's commit_delay.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import secrets
import time
from collections import deque
from collections.abc import Callable
from typing import Final

from raftlog.core.config_change import ConfigChange, MembershipError
from raftlog.core.rawnode import RawNode, UnknownPeer
from raftlog.core.types import (
    Entry,
    EntryKind,
    Kind,
    Message,
    ProposalDropped,
    Ready,
    SnapshotPoint,
)
from raftlog.errors import RaftlogError, failure_of
from raftlog.metrics import Histogram
from raftlog.node.log_writer import LogWriter
from raftlog.peer_protocol import FRAME_MAX
from raftlog.store.commands import Outcome
from raftlog.store.state_machine import StateMachine
from raftlog.store.versions import NEWEST, ClusterVersion, too_old
from raftlog.turns import SLICE_S
from raftlog.wal.wal import ShardWrite

log = logging.getLogger("raftlog")

WAITING_MAX: Final = 100_000
WAITING_BYTES_MAX: Final = FRAME_MAX - (1 << 10)
"""Also the largest command: with its message around it, it must fit a frame."""
COMMIT_DELAY_S: Final = 0.002
"""The longest that a proposal waits for others; a lone producer never does. A timer of 1 ms may fire at once."""
_GATHERED_BYTES: Final = 64 << 10
"""Enough to be worth a sync, however few proposals they are."""
_ENTRIES_A_LOOK: Final = 32
"""Applied between two looks at the clock."""
_READ_PATIENCE_TICKS: Final = 10
_IGNORING_REFUSALS: Final = contextlib.suppress(UnknownPeer, ProposalDropped, ValueError)

NOT_LEADER: Final = Outcome("NOT_LEADER_OR_FOLLOWER")
"""Certainly not done."""
OVERLOADED: Final = Outcome("THROTTLING_QUOTA_EXCEEDED")
"""Certainly not done: too much waits already."""
UNKNOWN: Final = Outcome("REQUEST_TIMED_OUT")
"""May be done yet: leadership was lost, or time ran out."""

Answer = Callable[[Outcome], None]


async def ask(start: Callable[[Answer], None], timeout_s: float = 10.0) -> Outcome:
    """Run something that answers once, and wait for it; UNKNOWN when it takes too long."""
    future: asyncio.Future[Outcome] = asyncio.get_running_loop().create_future()

    def answer(outcome: Outcome) -> None:
        if not future.done():
            future.set_result(outcome)

    start(answer)
    try:
        async with asyncio.timeout(timeout_s):
            return await future
    except TimeoutError:
        return UNKNOWN


class ReadyLoop:
    """Drives one shard's core. Everything runs in the event loop, save LogWriter.

    machine: holds the shard's newest snapshot. send: puts messages on the wire; some may be lost. install: swaps in
    the state of a snapshot that was received, but leaves the log alone. fail: called once with what stopped the node.
    version: told of every entry before it is stored or sent.
    """

    def __init__(
        self,
        core: RawNode,
        writer: LogWriter,
        machine: StateMachine,
        send: Callable[[list[Message]], None],
        *,
        install: Callable[[], asyncio.Future[None]],
        fail: Callable[[RaftlogError], None],
        version: ClusterVersion,
    ) -> None:
        self.core, self.machine, self.version = core, machine, version
        self.wal, self.log = writer.wal, writer.wal.logs[machine.shard]
        self.applied, self.applied_term = self.log.point.index, self.log.point.term
        self.commit_seconds = Histogram()
        self.writes = 0
        """How often it had something to make durable."""
        self.on_applied: list[Callable[[], None]] = []
        """Called after entries were applied, and when an install begins: fetches that wait for messages."""
        self.on_elected: list[Callable[[], None]] = []
        self.is_installing = False
        """Whether a thread is replacing the partitions' files; nothing may be read from them meanwhile."""
        self._writer, self._send, self._install, self._fail = writer, send, install, fail
        self._loop = asyncio.get_running_loop()
        self._proposals: list[tuple[Entry, Answer]] = []
        self._proposed_bytes = 0
        self._expected = 0
        """How many proposals were under way when the last were handed in."""
        self._delay: asyncio.TimerHandle | None = None
        self._waiting: deque[tuple[int, int, float, Answer]] = deque()
        """(index, term, when proposed, whom to tell) of this leader's proposals, in log order."""
        self._reads: list[Answer] = []
        self._rounds: dict[bytes, tuple[int, list[Answer]]] = {}
        """Reads under way: since which tick, and whom to tell."""
        self._ticks = 0
        self._until_applied: deque[tuple[int, list[Answer]]] = deque()
        self._mark = f"{core.id}:{secrets.token_hex(4)}".encode()
        """Tells this process's reads from those of another node, or of this one before it was started again."""
        self._round = itertools.count()
        self._busy = self._kicked = self._paused = self.stopped = False
        self._held: list[Callable[[], None]] = []

    # --- asking -------------------------------------------------------------------------------------------

    def propose(self, data: bytes, answer: Answer, kind: EntryKind = EntryKind.NORMAL) -> None:
        """Propose a command; answer is called once, when it is applied or known to have failed, maybe at once."""
        if not self.core.leads or self.stopped:
            answer(NOT_LEADER)
        elif (
            len(self._waiting) + len(self._proposals) >= WAITING_MAX
            or self._proposed_bytes + len(data) > WAITING_BYTES_MAX
        ):
            answer(OVERLOADED)
        else:
            self._proposed_bytes += len(data)
            self._proposals.append((Entry(0, 0, data, kind), answer))
            if self._is_gathered():
                self.kick()
            elif self._delay is None:
                self._delay = self._loop.call_later(COMMIT_DELAY_S, self._end_delay)

    def _is_gathered(self) -> bool:
        return len(self._proposals) >= self._expected or self._proposed_bytes >= _GATHERED_BYTES

    def _end_delay(self) -> None:
        self._expected = 0
        self.drive()

    def read(self, answer: Answer) -> None:
        """Call answer once this node's state is at least as new as all that was committed before (thesis §6.4)."""
        if self.stopped or len(self._reads) >= WAITING_MAX:
            answer(OVERLOADED)
            return
        self._reads.append(answer)
        self.kick()

    async def commit(
        self, data: bytes, timeout_s: float = 10.0, kind: EntryKind = EntryKind.NORMAL
    ) -> Outcome:
        """Propose a command and wait until it is applied."""
        return await ask(lambda answer: self.propose(data, answer, kind), timeout_s)

    def forward(self, data: bytes, kind: EntryKind = EntryKind.NORMAL) -> None:
        """Propose a command, here or through the leader, and do not wait; it may be lost."""
        try:
            with contextlib.suppress(ProposalDropped):
                self.core.propose_entries([Entry(0, 0, data, kind)])
        except Exception as error:  # noqa: BLE001 - see _stop
            self._stop(error)
        self.kick()

    def receive(self, messages: list[Message]) -> None:
        """Take messages from peers."""
        if self.stopped:
            return
        try:
            for message in messages:
                with _IGNORING_REFUSALS:
                    self.core.step(message)
        except Exception as error:  # noqa: BLE001 - see _stop
            self._stop(error)
        self.drive()

    def tick(self) -> None:
        """Let a tick pass."""
        if not self.stopped:
            self._ticks += 1
            self._ask_again()
            self.core.tick()
            self.drive()

    def _ask_again(self) -> None:
        """Start reads anew whose round was not answered: it was lost, or no leader was known."""
        late = [
            mark for mark, (since, _) in self._rounds.items() if self._ticks - since >= _READ_PATIENCE_TICKS
        ]
        for mark in late:
            self._reads += self._rounds.pop(mark)[1]

    def kick(self) -> None:
        """Drive soon: once for all that comes in during this turn of the event loop."""
        if not self._kicked:
            self._kicked = True
            self._loop.call_soon(self._kicked_now)

    def _kicked_now(self) -> None:
        self._kicked = False
        self.drive()

    def pause_applying(self, *, paused: bool) -> None:
        """Keep the machine as it is, so that a thread can read it, or go on. Heartbeats and writes never pause."""
        self._paused = paused
        self.core.pause_applying(paused=paused)
        self.kick()

    def between_writes(self, action: Callable[[], None]) -> None:
        """Call action as soon as no write is under way: now, or right after the present one.

        If it fails, the node stops.
        """
        if self._busy:
            self._held.append(action)
        elif self._writer.is_busy:
            self._writer.after_write(lambda: self.between_writes(action))
        elif not self.stopped:
            try:
                action()
            except Exception as error:  # noqa: BLE001 - see _stop
                self._stop(error)

    def compact(self, index: int) -> int:
        """Drop the entries up to index from the log, in between_writes(); return the bytes that will be given back."""
        return self._writer.compact(self.machine.shard, index, self._compacted)

    def _compacted(self, error: Exception | None) -> None:
        if error is not None and not self.stopped:
            self._stop(error)

    # --- driving ------------------------------------------------------------------------------------------

    def drive(self) -> None:
        """Do all that the core wants done now."""
        if self.stopped:
            return
        try:
            if self._busy:
                self._send(self.core.take_heartbeats())
            else:
                self._drive()
        except Exception as error:  # noqa: BLE001 - see _stop
            self._stop(error)

    def _drive(self) -> None:
        core = self.core
        until = time.perf_counter() + SLICE_S
        while True:
            self._hand_in()
            if not core.has_ready():
                return
            ready = core.ready()
            if ready.soft is not None:
                self._leadership_changed()
            self.version.note_entries(ready.entries)
            if ready.snapshot is not None:
                self._begin_install(ready, ready.snapshot)
                return
            if core.leads:
                self._send([m for m in ready.messages if m.kind == Kind.APPEND])
                ready.messages = [m for m in ready.messages if m.kind != Kind.APPEND]
            if ready.must_sync and not self._write(ready):
                return
            self._finish(ready)
            if time.perf_counter() > until:
                self.kick()  # a long tail is being applied: let heartbeats and clients in between
                return

    def _begin_install(self, ready: Ready, point: SnapshotPoint) -> None:
        """Treat a snapshot like a slow write: this shard's answers wait for it, and the event loop goes on."""

        def installed() -> None:
            if self._writer.is_busy:  # for another shard
                self._writer.after_write(installed)
                return
            if self.stopped:
                return
            try:
                installing.result()
                self.wal.install(self.machine.shard, point)
                log.info("installed the snapshot at %d of shard %d", point.index, self.machine.shard)
                self.applied, self.applied_term, self.is_installing = point.index, point.term, False
                if self._write(ready):
                    self._written(ready, None)
            except Exception as error:  # noqa: BLE001 - see _stop
                self._stop(error)

        self._busy = self.is_installing = True
        installing = self._install()
        installing.add_done_callback(lambda _: installed())
        for notify in self.on_applied:
            notify()

    def _write(self, ready: Ready) -> bool:
        """Store a batch; return whether it is durable now, else _written is called once it is."""
        self.writes += 1
        write = ShardWrite(self.machine.shard, ready.entries, ready.hard or self.core.hard_state)
        done = self._writer.submit(write, lambda error: self._written(ready, error))
        self._busy = not done
        return done

    def _written(self, ready: Ready, error: Exception | None) -> None:
        self._busy = False
        if self.stopped:
            return
        if error is not None:
            self._stop(error)
            return
        try:
            self._finish(ready)
            held, self._held = self._held, []
            for action in held:
                self.between_writes(action)  # the one before may have begun another write
        except Exception as failure:  # noqa: BLE001 - see _stop
            self._stop(failure)
            return
        self.drive()

    def _hand_in(self) -> None:
        """Give the core everything that was asked since it last looked: one entry each, one append for all."""
        if self._proposals and self._is_gathered():
            proposals, self._proposals = self._proposals, []
            self._proposed_bytes, self._expected = 0, len(proposals) + len(self._waiting)
            if self._delay is not None:
                self._delay.cancel()
                self._delay = None
            entries = [entry for entry, _ in proposals]
            try:
                if not self.core.leads:
                    raise ProposalDropped("this node is not the leader")
                self.core.propose_entries(entries)
            except ProposalDropped:
                for _, answer in proposals:
                    answer(NOT_LEADER)
            else:
                now = time.perf_counter()
                self._waiting.extend((entry.index, entry.term, now, answer) for entry, answer in proposals)
        if self._reads:
            reads, self._reads = self._reads, []
            mark = b"%b:%d" % (self._mark, next(self._round))
            self._rounds[mark] = (self._ticks, reads)
            self.core.read_index(mark)

    def _finish(self, ready: Ready) -> None:
        self._send(ready.messages)
        if self._paused:
            ready.committed = []  # the core hands them out again
        if ready.committed:
            self._apply(ready.committed)
        for read in ready.reads:
            asked = self._rounds.pop(read.context, None)
            if asked is not None:
                self._until_applied.append((read.index, asked[1]))
        self.core.advance(ready)
        while self._until_applied and self._until_applied[0][0] <= self.applied:
            for answer in self._until_applied.popleft()[1]:
                answer(Outcome())

    def _apply(self, entries: list[Entry]) -> None:
        """Apply entries for one slice, and take the rest off the list: each may have to make a partition's file."""
        machine, waiting = self.machine, self._waiting
        told: list[tuple[Answer, Outcome]] = []
        normal, now = EntryKind.NORMAL, time.perf_counter()
        for entry in entries:
            outcome = machine.apply(entry) if entry.kind == normal else self._change_membership(entry)
            while waiting and waiting[0][0] <= entry.index:
                index, term, since, answer = waiting.popleft()
                mine = index == entry.index and term == entry.term
                self.commit_seconds.observe(now - since)
                told.append((answer, outcome if mine else NOT_LEADER))
            if not entry.index % _ENTRIES_A_LOOK and time.perf_counter() > now + SLICE_S:
                del entries[entry.index - entries[0].index + 1 :]  # the core hands them out again
                break
        self.applied, self.applied_term = entries[-1].index, entries[-1].term
        for answer, outcome in told:
            answer(outcome)
        for notify in self.on_applied:
            notify()

    def _change_membership(self, entry: Entry) -> Outcome:
        try:
            change = ConfigChange.decode(entry.data)
        except ValueError as error:  # its leader could read it
            raise too_old(f"entry {entry.index} ({error})", NEWEST + 1) from error
        try:
            self.core.apply_change(change)
        except MembershipError as error:
            return Outcome(str(error))
        self.machine.note_addresses(change)
        return Outcome("", 1)

    def _leadership_changed(self) -> None:
        """Tell everyone who waits for this leader's proposals that it no longer leads; some may be committed yet."""
        if self.core.leads:
            for notify in self.on_elected:
                notify()
            return
        waiting, self._waiting = self._waiting, deque()
        for _, _, _, answer in waiting:
            answer(UNKNOWN)
        rounds, self._rounds = self._rounds, {}
        for _, answers in rounds.values():
            for answer in answers:
                answer(UNKNOWN)

    # --- ending -------------------------------------------------------------------------------------------

    def _stop(self, error: Exception) -> None:
        """Stop for good. The disk failed, memory ran out, or a rule that safety rests on is broken: what was done half
        must not be done again, and going on could only lose more. The other members go on."""
        self.close()
        self._fail(failure_of(error))

    def close(self) -> None:
        """Stop: nothing more is taken, written or answered, save that everyone who waits is told UNKNOWN."""
        if self.stopped:
            return
        self.stopped = True
        waiting = [answer for *_, answer in self._waiting] + [answer for _, answer in self._proposals]
        waiting += [answer for _, answers in self._rounds.values() for answer in answers] + self._reads
        for answer in waiting:
            answer(UNKNOWN)

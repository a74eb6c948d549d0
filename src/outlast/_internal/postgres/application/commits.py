"""Decides for each of a program's commits whether it was acknowledged, when, and whether it survived.

A commit is "discarded" if it is missing from the final primary's WAL. It counts as lost only if it was certainly
acknowledged, and as harmless only if it was certainly not acknowledged. All other discarded commits are uncertain.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from enum import Enum, auto
from functools import partial
from itertools import accumulate
from typing import Final, NamedTuple

from outlast._internal.postgres.application.sampling import XID_MASK, PrimarySample, Term
from outlast._internal.postgres.application.tables import Author, Written
from outlast._internal.postgres.application.wal import Change, Commit, Decoder
from outlast._internal.postgres.application.wal_copy import WalDirectory
from outlast._internal.results.history.history import FaultRecord, FinalRead
from outlast._internal.results.history.op import NEVER

_REPLY_NS: Final = 20_000_000
"""The time that a server is assumed to need to send its reply after a commit becomes visible."""
_SHUTDOWN_NS: Final = 250_000_000
"""The time window for recognizing that a server shutdown interrupted a commit's wait for a synchronous standby.

If Outlast's sampling connection was lost within this time after the wait ended, a shutdown is assumed.
"""
_UNFLUSHED_NS: Final = 30_000_000_000
"""The longest time that an asynchronous commit can stay unflushed: three times the maximum wal_writer_delay."""
_BYPASSES_MIN: Final = 3
_WAITING_SETTINGS: Final = frozenset({"on", "true", "yes", "1", "remote_write", "remote_apply"})


class Ack(Enum):
    """Whether the server acknowledged a commit to the program."""

    YES = auto()
    NO = auto()
    UNCERTAIN = auto()


class Transaction(NamedTuple):
    """A commit found in the WAL, made by the user's program or by Outlast's own test connections.

    It can also stand for a PREPARE TRANSACTION that did not survive. Times are from the monotonic clock.

    Attributes:
        prepare: The PREPARE TRANSACTION record of a two-phase commit, or None.
    """

    node: str
    timeline: int
    xid: int
    lsn: int
    written: Written
    began_ns: int
    ended_ns: int
    ack: Ack
    survived: bool
    prepare: Commit | None = None


class _CommitSamples(NamedTuple):
    """What the samples of the primary show about one commit.

    Attributes:
        sample: The index of the first sample in which the commit is visible, or of the last sample before the server
            stopped answering.
        seen_ns: The time of the first sample in which the commit is visible. If there is no such sample, the time at
            which Outlast copied the commit's WAL record.
        has_waited: Whether the commit was seen waiting for a standby.
    """

    commit: Commit
    written: Written
    sample: int
    is_visible: bool
    has_waited: bool
    began_ns: int
    ended_ns: int
    seen_ns: int


def surviving_end(term: Term, final: FinalRead, survivor: WalDirectory) -> int:
    """Return the LSN up to which the WAL of ``term`` survived, that is, is also in the final primary's WAL.

    A term is one server's time as the primary of one timeline.

    The WAL bytes are compared as well as the timelines, because two servers can share a timeline number, and a power
    loss can drop WAL without starting a new timeline.
    """
    wal, starts = term.wal, final.timeline_starts
    if wal.timeline not in dict(starts):
        return 0
    fork = min((lsn for timeline, lsn in starts if timeline > wal.timeline), default=final.lsn)
    return min(fork, wal.shared_until(partial(survivor.read_history, starts), 0, skip_missing=True))


def without_recommitted(transactions: Sequence[Transaction]) -> list[Transaction]:
    """Leave out each lost COMMIT PREPARED whose transaction was committed again on the surviving primary."""
    committed = {transaction.prepare for transaction in transactions if transaction.survived} - {None}
    return [
        transaction
        for transaction in transactions
        if transaction.survived or transaction.prepare not in committed
    ]


class TermCommits:
    """The commits made in one term (one server's time as the primary of one timeline), and their acknowledgements.

    Args:
        term: The term, which must have at least one sample.
        written: A function that maps a commit's changes to the commit's author (such as the user's program) and the
            tables written.
        faults: The faults of the run.
        prepared: The PREPARE TRANSACTION records by transaction ID. Pass the same dictionary for every term, and
            process the terms in order.
    """

    def __init__(
        self,
        term: Term,
        written: Callable[[frozenset[Change]], Written],
        faults: Sequence[FaultRecord],
        prepared: dict[int, Commit],
    ) -> None:
        self._term = term
        self._samples = samples = term.samples
        self._flushed = list(accumulate((sample.flushed for sample in samples), max))
        self._received = list(accumulate((max(sample.received, default=0) for sample in samples), max))
        self._last_of = {sample.connection: sample for sample in samples}
        self._recorded_ns: dict[int, int] = {}
        self._seen: list[_CommitSamples] = []
        decoder = Decoder(term.wal.page, prepared)
        for commit in decoder.commits(term.wal.start, term.wal.end):
            for xid in commit.xids:
                self._recorded_ns.setdefault(xid, commit.clock_ns)
            if (what := written(commit.changes)).author is not Author.OTHER:
                self._seen.append(self._observe(commit._replace(changes=frozenset(), rows=()), what))
        self._in_doubt = [
            self._observe(prepare, what, is_prepare=True)
            for prepare in decoder.in_doubt.values()
            if (what := written(prepare.changes)).author is not Author.OTHER
        ]
        own = [commit for commit in self._seen if commit.written.author is Author.PROGRAM]
        self._last_began_ns = max((commit.began_ns for commit in own), default=0)
        bypasses = {
            commit.sample
            for commit in own
            if commit.is_visible and not commit.has_waited and self._is_unconfirmed(commit)
        }
        self._always_waits = term.commit_settings <= _WAITING_SETTINGS and len(bypasses) < _BYPASSES_MIN
        self.skips_standby = term.commit_settings <= _WAITING_SETTINGS and not self._always_waits
        """Whether the program's sessions did not wait for a standby, although the server's settings ask for that."""
        is_early = any(
            commit.is_visible and commit.commit.lsn > self._flushed[commit.sample] for commit in own
        )
        self.acks_before_flush = is_early or not term.commit_settings.isdisjoint({"off", "false", "no", "0"})
        """Whether synchronous_commit was off, for the server or in the program's sessions."""
        self._cuts = [fault for fault in faults if not self._had_clients_during(fault)]

    @property
    def may_lack_commits(self) -> bool:
        """Whether acknowledged commits may be missing from the end of Outlast's copy of this primary's WAL."""
        if self._term.wal.end < self._samples[max(0, len(self._samples) - 3)].flushed:
            return True
        return not self._term.is_complete and not (self._always_waits and self._samples[-1].is_sync)

    def transactions(self, surviving_lsn: int) -> Iterator[Transaction]:
        """Yield the commits that may be the program's or a probe's. Those that end by ``surviving_lsn`` survived.

        A pending PREPARE TRANSACTION that did not survive is yielded too, as if it were a commit that did not survive.
        The server had promised that the transaction could be committed, so losing it is as bad as losing a commit.
        """
        node, timeline = self._term.node, self._term.wal.timeline
        for seen in (*self._seen, *(seen for seen in self._in_doubt if seen.commit.lsn > surviving_lsn)):
            commit, survived = seen.commit, seen.commit.lsn <= surviving_lsn
            if survived:
                if seen.written.author is Author.SCHEMA:
                    continue
                was_interrupted = seen.has_waited and (not seen.is_visible or self._is_unconfirmed(seen))
                ack = Ack.UNCERTAIN if was_interrupted else Ack.YES
            else:
                ack = self._ack_of_either_phase(seen, surviving_lsn)
            yield Transaction(
                node,
                timeline,
                commit.xids[0],
                commit.lsn,
                seen.written,
                seen.began_ns,
                seen.ended_ns,
                ack,
                survived,
                commit.prepare,
            )

    def unrecorded(self, before_ns: int) -> int:
        """Return how many transactions were visible but missing from the WAL when the server stopped.

        With synchronous_commit off, a crash loses such transactions and leaves no record of which client made them. The
        count covers only times when the server stopped before ``before_ns``.
        """
        count = 0
        for earlier, sample in zip(self._samples, self._samples[1:], strict=False):
            last = self._last_of[sample.connection]
            if earlier.connection == last.connection and last.at_ns < min(
                before_ns, sample.at_ns + _UNFLUSHED_NS
            ):
                xids = {xid & XID_MASK for xid in range(earlier.next_xid, sample.next_xid)}
                xids.difference_update(sample.uncommitted, sample.running)
                # Compare times as well as IDs, because transaction IDs are reused after a crash.
                count += sum(self._recorded_ns.get(xid, NEVER) > last.clock_ns for xid in xids)
        return count

    def _observe(self, commit: Commit, written: Written, *, is_prepare: bool = False) -> _CommitSamples:
        samples, xid = self._samples, commit.xids[0]
        index = max(0, bisect_left(self._flushed, commit.lsn) - 1)
        has_waited, earliest_ns = False, 0
        while True:
            sample = samples[index]
            is_last = sample is self._last_of[sample.connection]
            has_returned = self._has_prepared(commit, index) if is_prepare else sample.sees(xid)
            is_visible = has_returned and (not is_last or commit.clock_ns <= sample.clock_ns)
            if is_visible:
                break
            has_waited, earliest_ns = has_waited or xid in sample.waiting, sample.asked_ns
            if is_last:  # stop here, because a restart makes a commit visible without acknowledging it
                break
            index += 1
        growth = self._term.wal.growth
        seen_ns = sample.at_ns if is_visible else growth[bisect_left(growth, (commit.lsn, 0))][1]
        # A fault may have moved the server's clock, so clamp the commit's timestamp to the times of the samples.
        began_ns = min(seen_ns, commit.clock_ns - sample.clock_ns + sample.at_ns)
        ended_ns = max(began_ns, earliest_ns) + 1
        return _CommitSamples(commit, written, index, is_visible, has_waited, began_ns, ended_ns, seen_ns)

    def _has_prepared(self, prepare: Commit, index: int) -> bool:
        """Return whether the sample at ``index`` shows that PREPARE TRANSACTION had returned to the client.

        A snapshot lists a prepared transaction as still running. The statement therefore counts as returned if its WAL
        record was flushed and the transaction is not waiting for a standby.
        """
        was_flushed = index > 0 and self._flushed[index - 1] >= prepare.lsn
        return was_flushed and prepare.xids[0] not in self._samples[index].waiting

    def _is_unconfirmed(self, seen: _CommitSamples) -> bool:
        """Return whether a commit became visible under synchronous replication although no standby had received it."""
        around = self._samples[max(0, seen.sample - 1) : seen.sample + 2]
        return all(sample.is_sync for sample in around) and seen.commit.lsn > self._received[seen.sample]

    def _ack_of_either_phase(self, seen: _CommitSamples, surviving_lsn: int) -> Ack:
        """Return whether the program got an acknowledgement for a commit that did not survive.

        If it is a two-phase commit whose PREPARE did not survive either, an acknowledgement of the PREPARE counts too.
        """
        acks, prepare = {self._ack_of_discarded(seen)}, seen.commit.prepare
        if prepare and prepare.lsn > max(surviving_lsn, self._term.wal.start):
            acks.add(self._ack_of_discarded(self._observe(prepare, seen.written, is_prepare=True)))
        return next(ack for ack in (Ack.YES, Ack.UNCERTAIN, Ack.NO) if ack in acks)

    def _ack_of_discarded(self, seen: _CommitSamples) -> Ack:
        sample = self._samples[seen.sample]
        if sample.is_sync and (seen.has_waited or self._always_waits):
            if not seen.is_visible:
                return Ack.UNCERTAIN if seen.commit.lsn <= self._term.replicated else Ack.NO
            if self._is_unconfirmed(seen):
                # The wait for a standby was cut short. If it was cancelled, the client got a success with a warning.
                # If a shutdown ended it, the client got no success.
                is_shutdown = self._last_of[sample.connection].at_ns - sample.at_ns < _SHUTDOWN_NS
                return Ack.NO if is_shutdown and seen.has_waited else Ack.UNCERTAIN
        is_certain = seen.written.author is not Author.SCHEMA and self._could_reply(seen, sample)
        return Ack.YES if is_certain else Ack.UNCERTAIN

    def _could_reply(self, seen: _CommitSamples, sample: PrimarySample) -> bool:
        """Return whether the server and the program's connections stayed up long enough to deliver a commit's reply."""
        replied_ns = seen.seen_ns + _REPLY_NS
        if any(
            fault.started_ns < replied_ns and seen.began_ns < (fault.end_ns or NEVER) for fault in self._cuts
        ):
            return False
        if not seen.is_visible:
            return not sample.is_sync and self._last_began_ns > replied_ns
        if self._last_began_ns > replied_ns:
            return True
        later = next(
            (sample for sample in self._samples[seen.sample :] if sample.asked_ns > replied_ns), None
        )
        sessions = min(
            sample.sessions for sample in self._samples[max(0, seen.sample - 3) : seen.sample + 1][:3]
        )
        return later is not None and later.connection == sample.connection and later.sessions >= sessions

    def _had_clients_during(self, fault: FaultRecord) -> bool:
        """Return whether replies reached the clients' host during a fault.

        The commits made during the fault can prove this in two ways. Either one came from Outlast's own test
        connections, or the commits outnumber the program's connections. In the second case, some connection got a reply
        and then committed again.
        """
        start_ns, end_ns = fault.at_ns + _REPLY_NS, fault.healing_ns or NEVER
        authors = [commit.written.author for commit in self._seen if start_ns < commit.began_ns < end_ns]
        return Author.PROBE in authors or len(authors) > max(
            1, *(sample.sessions for sample in self._samples)
        )

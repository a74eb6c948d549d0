"""Kafka's transactions: all or nothing, in order, invisible unless committed, and each message transformed once.

The final read, with read_committed, says what each partition holds; every send and poll is compared with it. Its last
partition holds the copies. Source: the anomalies of jepsen.tests.kafka, which ``kafka.py`` finds in Jepsen's own
histories, where there is no final read; torn transactions: jepsen.io/analyses/bufstream-0.1.0.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain, pairwise
from typing import ClassVar, Final, NamedTuple

import numpy as np

from outlast.checkers.anomalies import finding_of
from outlast.checkers.base import Finding, Verdict
from outlast.checkers.durability.writes import no_final_read, nothing_acknowledged
from outlast.checkers.logs.log_order import partitions_in, sent_too_late
from outlast.checkers.values import value_of
from outlast.history.history import History
from outlast.history.op import Ops, Outcome
from outlast.history.wording import plural
from outlast.plugins.kafka.log_copies import original_of

_WORKLOAD: Final = "log-transactions"
_SHOWN_EACH: Final = 4

_Messages = list[tuple[int, int]]
"""Offsets with their numbers."""
_Anomalies = Iterator[tuple[str, str, tuple[int, ...]]]


class _Poll(NamedTuple):
    partition: int
    start: int
    after: int
    messages: _Messages


@dataclass(frozen=True, slots=True)
class _LogTransaction:
    """offsets: those that were acknowledged, in the order of partitions."""

    op: int
    outcome: Outcome
    number: int
    partitions: list[int]
    offsets: list[int]
    poll: _Poll | None


@dataclass(frozen=True, slots=True)
class LogTransactions:
    """Judges the workload ``log-transactions``. Its anomalies:

    ``lost``: committed, and in none of its partitions. ``torn``: in some of its partitions only. ``duplicate``: twice
    in one. ``aborted-read``: read, though its transaction did not commit. ``phantom``: read, and never sent there.
    ``moved``: at another offset than was acknowledged or polled. ``reordered``: before one that had been committed when
    it began. ``nonmonotonic-send``: before an earlier one of its own producer. ``nonmonotonic-poll``: a poll went back,
    within itself or behind a committed offset. ``poll-skip``: a poll passed over a committed message.
    ``copied-twice``, ``not-copied``: a message that was consumed was not transformed exactly once.
    """

    name: ClassVar[str] = "log_transactions"

    def check(self, history: History, deadline: int) -> Finding:
        """Return the number of anomalies as value. O(n log n) in messages.

        INVALID when nothing was committed, or nothing is wrong and nothing was copied; UNKNOWN without a final read.
        """
        ops = history.ops
        each = [_transaction(ops, index) for index in np.flatnonzero(ops.f_is(_WORKLOAD)).tolist()]
        outcomes = Counter(one.outcome for one in each)
        if not outcomes[Outcome.OK]:
            return nothing_acknowledged(self.name)
        if history.final is None or _WORKLOAD not in history.final.values:
            return no_final_read(self.name)
        read = partitions_in(history.final, _WORKLOAD)
        *logs, copies = (
            list(zip(offsets.tolist(), values.tolist(), strict=True))
            for values, offsets in (read[str(number)] for number in range(len(read)))
        )
        senders = {one.number: one for one in each}
        anomalies = chain(
            _sends(senders, logs),
            _order(ops, senders, logs),
            _polls(senders, logs),
            _copies(senders, logs, copies),
        )
        sound = (
            f"all transactions were atomic ({outcomes[Outcome.OK]:,} committed, {outcomes[Outcome.FAIL]:,} aborted, "
            f"{outcomes[Outcome.INFO]:,} with an unknown outcome), and "
            f"{plural(len(copies), 'message was', 'messages were')} processed exactly once"
        )
        finding = finding_of(self.name, anomalies, sound, _SHOWN_EACH)
        if finding.verdict is Verdict.PASS and not copies:
            return Finding(self.name, Verdict.INVALID, "no committed transaction consumed any messages")
        return finding


def _transaction(ops: Ops, index: int) -> _LogTransaction:
    told = value_of(ops, index)
    poll = None
    if "poll" in told:
        partition, start, after, messages = told["poll"]
        poll = _Poll(partition, start, after, [(offset, number) for offset, number in messages])
    outcome = Outcome(int(ops.outcome[index]))
    return _LogTransaction(index, outcome, told["number"], told["partitions"], told.get("offsets", []), poll)


def _sends(senders: dict[int, _LogTransaction], logs: list[_Messages]) -> _Anomalies:
    """Yield where the partitions do not hold what the transactions' outcomes say."""
    places: dict[int, dict[int, int]] = defaultdict(dict)
    for partition, log in enumerate(logs):
        for offset, number in log:
            sender = senders.get(number)
            if sender is None or partition not in sender.partitions:
                yield (
                    "phantom",
                    f"message {number} is at offset {offset} of partition {partition}, but was never sent",
                    (),
                )
            elif (first := places[number].setdefault(partition, offset)) != offset:
                yield (
                    "duplicate",
                    f"message {number} is duplicated at offsets {first} and {offset} of partition {partition}",
                    (sender.op,),
                )
    for number, one in senders.items():
        there = places.get(number, {})
        if one.outcome is Outcome.OK and one.partitions and not there:
            yield (
                "lost",
                f"message {number} was committed, but is missing from all of its partitions",
                (one.op,),
            )
        if one.outcome is Outcome.FAIL and there:
            yield (
                "aborted-read",
                f"message {number} was never committed, but appears in partitions {sorted(there)}",
                (one.op,),
            )
        if 0 < len(there) < len(one.partitions):
            yield (
                "torn",
                (
                    f"message {number} was sent to partitions {sorted(one.partitions)}, but appears only in "
                    f"{sorted(there)}"
                ),
                (one.op,),
            )
        for partition, offset in zip(one.partitions, one.offsets, strict=False):
            if there.get(partition, offset) != offset:
                message = f"message {number} was acknowledged at offset {offset} of partition {partition}"
                yield "moved", f"{message}, but is now at offset {there[partition]}", (one.op,)


def _order(ops: Ops, senders: dict[int, _LogTransaction], logs: list[_Messages]) -> _Anomalies:
    """Yield where a partition's order is not that of a producer, or of real time."""
    for partition, log in enumerate(logs):
        sent = [senders[number] for number in dict.fromkeys(number for _, number in log) if number in senders]
        last: dict[int, _LogTransaction] = {}
        for one in sent:
            before = last.get(process := int(ops.process[one.op]), one)
            if before.op > one.op:
                message = (
                    f"message {before.number} precedes message {one.number} in partition {partition}, but was sent "
                    "after it"
                )
                yield "nonmonotonic-send", message, (one.op, before.op)
            last[process] = one
        committed = [one for one in sent if one.outcome is Outcome.OK]
        index = np.array([one.op for one in committed], dtype=np.int64)
        for place in sent_too_late(ops.invoke_pos[index], ops.complete_pos[index]).tolist():
            one = committed[place]
            message = (
                f"message {one.number} precedes a message in partition {partition} that was committed before its "
                "transaction began"
            )
            yield "reordered", message, (one.op,)


def _polls(senders: dict[int, _LogTransaction], logs: list[_Messages]) -> _Anomalies:
    """Yield where a poll differs from its partition, or goes back. A partition has one consumer."""
    present = [{number for _, number in log} for log in logs]
    reached: dict[int, tuple[int, int]] = {}
    for one in senders.values():  # by invocation
        if one.poll is None:
            continue
        partition, start, after, polled = one.poll
        log = logs[partition]
        due = log[bisect_left(log, (start,)) : bisect_left(log, (after,))]
        for offset, number in sorted(set(polled).difference(due)):
            said, sender = (
                f"message {number} was polled at offset {offset} of partition {partition}",
                senders.get(number),
            )
            if sender is None or partition not in sender.partitions:
                yield "phantom", f"{said}, but was never sent", (one.op,)
            elif number in present[partition]:
                yield "moved", f"{said}, but is now at a different offset", (sender.op, one.op)
            elif sender.outcome is not Outcome.OK:  # else it is lost
                yield "aborted-read", f"{said}, but its transaction did not commit", (sender.op, one.op)
        if skipped := set(due).difference(polled):
            offset, number = min(skipped)
            yield (
                "poll-skip",
                f"a poll skipped message {number} at offset {offset} of partition {partition}",
                (one.op,),
            )
        if any(first[0] >= second[0] for first, second in pairwise(polled)):
            yield (
                "nonmonotonic-poll",
                f"a poll of partition {partition} returned offsets out of order",
                (one.op,),
            )
        committed, by = reached.get(partition, (0, one.op))
        if start < committed:
            message = (
                f"partition {partition} was polled from offset {start} after offset {committed} was committed"
            )
            yield "nonmonotonic-poll", message, (by, one.op)
        if one.outcome is Outcome.OK and after > committed:
            reached[partition] = after, one.op


def _copies(senders: dict[int, _LogTransaction], logs: list[_Messages], copies: _Messages) -> _Anomalies:
    """Yield the messages up to the last that was consumed which do not have exactly one copy."""
    counts = Counter(original_of(copy, len(logs)) for _, copy in copies)
    consumed = [0] * len(logs)
    for one in senders.values():
        if one.poll is not None and one.outcome is Outcome.OK:
            consumed[one.poll.partition] = max(consumed[one.poll.partition], one.poll.after)

    def sender_of(number: int) -> tuple[int, ...]:
        return (senders[number].op,) if number in senders else ()

    for partition, log in enumerate(logs):
        end = max([consumed[partition], *(offset for offset, number in log if (number, partition) in counts)])
        for offset, number in log:
            said, count = (
                f"message {number} at offset {offset} of partition {partition}",
                counts[number, partition],
            )
            if count > 1:
                yield "copied-twice", f"{said} was processed {count} times", sender_of(number)
            elif not count and offset < end:
                yield (
                    "not-copied",
                    f"{said} was never processed, but the consumer group advanced past it",
                    sender_of(number),
                )
    originals = {(number, partition) for partition, log in enumerate(logs) for _, number in log}
    polled = {
        (number, one.poll.partition)
        for one in senders.values()
        if one.poll
        for _, number in one.poll.messages
    }
    for number, partition in sorted(counts.keys() - originals - polled):  # _polls has judged the polled ones
        yield "phantom", f"message {number} was processed, but does not exist in partition {partition}", ()

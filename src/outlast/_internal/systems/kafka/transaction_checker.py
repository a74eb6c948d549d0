"""Checks that Kafka transactions are atomic, ordered, invisible unless committed, and processed exactly once.

A final read with read_committed gives the contents of each partition, and every send and poll is compared with it.
A transaction also writes a copy of each message that it consumes to the last partition, which shows how often each
message was processed. The cost is O(n log n) in the number of messages.

Source: several anomalies come from jepsen.tests.kafka, whose own histories ``results/checkers/logs/kafka.py`` checks.
Torn transactions are described in jepsen.io/analyses/bufstream-0.1.0.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain, pairwise
from typing import ClassVar, Final, NamedTuple

import numpy as np

from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.anomalies import finding_of
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.durability.writes import no_final_read, nothing_acknowledged
from outlast._internal.results.checkers.logs.log_order import partitions_in, sent_too_late
from outlast._internal.results.checkers.values import value_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Ops, Outcome
from outlast._internal.systems.kafka.log_copies import original_of

_WORKLOAD: Final = "log-transactions"
_SHOWN_EACH: Final = 4

_Messages = list[tuple[int, int]]
"""Pairs of an offset and a message number."""
_Anomalies = Iterator[tuple[str, str, tuple[int, ...]]]


class _Poll(NamedTuple):
    partition: int
    start: int
    after: int
    messages: _Messages


@dataclass(frozen=True, slots=True)
class _LogTransaction:
    """One transaction from the history.

    Attributes:
        offsets: The offsets of the acknowledged sends, in the same order as ``partitions``.
    """

    op: int
    outcome: Outcome
    number: int
    partitions: list[int]
    offsets: list[int]
    poll: _Poll | None


@dataclass(frozen=True, slots=True)
class LogTransactions:
    """Checks the ``log-transactions`` workload.

    The anomalies are:

    - ``lost``: A committed message is in none of its partitions.
    - ``torn``: A message is in only some of its partitions.
    - ``duplicate``: A message appears twice in one partition.
    - ``aborted-read``: A message was read although its transaction did not commit.
    - ``phantom``: A message was read from a partition to which it was never sent.
    - ``moved``: A message is not at the offset at which it was acknowledged or polled.
    - ``reordered``: A message precedes one that was committed before its transaction began.
    - ``nonmonotonic-send``: A message precedes an earlier one from the same producer.
    - ``nonmonotonic-poll``: A poll returned offsets out of order, or started below a committed offset.
    - ``poll-skip``: A poll skipped a committed message.
    - ``copied-twice``, ``not-copied``: A consumed message was not processed exactly once.
    """

    name: ClassVar[str] = "log_transactions"

    def check(self, history: History, deadline: int) -> Finding:
        """Return a finding whose value is the number of anomalies. O(n log n) in the number of messages.

        The verdict is ``invalid`` if nothing was committed, or if there are no anomalies but no committed
        transaction consumed a message. It is ``unknown`` if there is no final read.
        """
        ops = history.ops
        each = [_transaction(ops, index) for index in np.flatnonzero(ops.f_is(_WORKLOAD)).tolist()]
        outcomes = Counter(transaction.outcome for transaction in each)
        if not outcomes[Outcome.OK]:
            return nothing_acknowledged(self.name)
        if history.final is None or _WORKLOAD not in history.final.values:
            return no_final_read(self.name)
        read = partitions_in(history.final, _WORKLOAD)
        *logs, copies = (
            list(zip(offsets.tolist(), values.tolist(), strict=True))
            for values, offsets in (read[str(number)] for number in range(len(read)))
        )
        senders = {transaction.number: transaction for transaction in each}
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
    """Yield the anomalies in which the partitions' contents contradict the transactions' outcomes."""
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
    for number, transaction in senders.items():
        there = places.get(number, {})
        if transaction.outcome is Outcome.OK and transaction.partitions and not there:
            yield (
                "lost",
                f"message {number} was committed, but is missing from all of its partitions",
                (transaction.op,),
            )
        if transaction.outcome is Outcome.FAIL and there:
            yield (
                "aborted-read",
                f"message {number} was never committed, but appears in partitions {sorted(there)}",
                (transaction.op,),
            )
        if 0 < len(there) < len(transaction.partitions):
            yield (
                "torn",
                (
                    f"message {number} was sent to partitions {sorted(transaction.partitions)}, but appears only in "
                    f"{sorted(there)}"
                ),
                (transaction.op,),
            )
        for partition, offset in zip(transaction.partitions, transaction.offsets, strict=False):
            if there.get(partition, offset) != offset:
                message = f"message {number} was acknowledged at offset {offset} of partition {partition}"
                yield "moved", f"{message}, but is now at offset {there[partition]}", (transaction.op,)


def _order(ops: Ops, senders: dict[int, _LogTransaction], logs: list[_Messages]) -> _Anomalies:
    """Yield the anomalies in which a partition's order contradicts a producer's order or real time."""
    for partition, log in enumerate(logs):
        sent = [senders[number] for number in dict.fromkeys(number for _, number in log) if number in senders]
        last: dict[int, _LogTransaction] = {}
        for transaction in sent:
            before = last.get(process := int(ops.process[transaction.op]), transaction)
            if before.op > transaction.op:
                message = (
                    f"message {before.number} precedes message {transaction.number} in partition {partition}, "
                    "but was sent after it"
                )
                yield "nonmonotonic-send", message, (transaction.op, before.op)
            last[process] = transaction
        committed = [transaction for transaction in sent if transaction.outcome is Outcome.OK]
        index = np.array([transaction.op for transaction in committed], dtype=np.int64)
        for place in sent_too_late(ops.invoke_pos[index], ops.complete_pos[index]).tolist():
            transaction = committed[place]
            message = (
                f"message {transaction.number} precedes a message in partition {partition} that was committed "
                "before its transaction began"
            )
            yield "reordered", message, (transaction.op,)


def _polls(senders: dict[int, _LogTransaction], logs: list[_Messages]) -> _Anomalies:
    """Yield anomalies for polls that differ from the final read, or that go back to an earlier offset.

    This assumes that each partition has one consumer.
    """
    present = [{number for _, number in log} for log in logs]
    reached: dict[int, tuple[int, int]] = {}
    for transaction in senders.values():  # in invocation order
        if transaction.poll is None:
            continue
        partition, start, after, polled = transaction.poll
        log = logs[partition]
        due = log[bisect_left(log, (start,)) : bisect_left(log, (after,))]
        for offset, number in sorted(set(polled).difference(due)):
            said, sender = (
                f"message {number} was polled at offset {offset} of partition {partition}",
                senders.get(number),
            )
            if sender is None or partition not in sender.partitions:
                yield "phantom", f"{said}, but was never sent", (transaction.op,)
            elif number in present[partition]:
                yield "moved", f"{said}, but is now at a different offset", (sender.op, transaction.op)
            elif sender.outcome is not Outcome.OK:  # otherwise _sends reports it as lost or torn
                yield (
                    "aborted-read",
                    f"{said}, but its transaction did not commit",
                    (sender.op, transaction.op),
                )
        if skipped := set(due).difference(polled):
            offset, number = min(skipped)
            yield (
                "poll-skip",
                f"a poll skipped message {number} at offset {offset} of partition {partition}",
                (transaction.op,),
            )
        if any(first[0] >= second[0] for first, second in pairwise(polled)):
            yield (
                "nonmonotonic-poll",
                f"a poll of partition {partition} returned offsets out of order",
                (transaction.op,),
            )
        committed, by = reached.get(partition, (0, transaction.op))
        if start < committed:
            message = (
                f"partition {partition} was polled from offset {start} after offset {committed} was committed"
            )
            yield "nonmonotonic-poll", message, (by, transaction.op)
        if transaction.outcome is Outcome.OK and after > committed:
            reached[partition] = after, transaction.op


def _copies(senders: dict[int, _LogTransaction], logs: list[_Messages], copies: _Messages) -> _Anomalies:
    """Yield the anomalies in which a message was not processed exactly once.

    A transaction processes a message by writing a copy of it to a separate partition, whose contents are
    ``copies``. Each consumed message must have exactly one copy, and each copy must have an original.
    """
    counts = Counter(original_of(copy, len(logs)) for _, copy in copies)
    consumed = [0] * len(logs)
    for transaction in senders.values():
        if transaction.poll is not None and transaction.outcome is Outcome.OK:
            consumed[transaction.poll.partition] = max(
                consumed[transaction.poll.partition], transaction.poll.after
            )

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
        (number, transaction.poll.partition)
        for transaction in senders.values()
        if transaction.poll
        for _, number in transaction.poll.messages
    }
    # polled messages are excluded because ``_polls`` has checked them
    for number, partition in sorted(counts.keys() - originals - polled):
        yield "phantom", f"message {number} was processed, but does not exist in partition {partition}", ()

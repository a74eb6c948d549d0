"""Checks that a consumer group reads each message exactly once, never rewinds and skips nothing.

An acknowledged ``take`` records the messages that a member read and committed. A read counts only once its
offset is committed. The checker indexes the takes by message and by generation, and sweeps each partition's
takes in time order and in offset order. The cost is O(n log n).

Source: Kafka's guarantees for consumer groups (kafka.apache.org/documentation, "Consumer Position").
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.anomalies import finding_of
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.durability.writes import EVIDENCE_MAX
from outlast._internal.results.checkers.logs.log_order import partitions_in
from outlast._internal.results.checkers.values import nothing_to_judge, value_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, Ops, Outcome
from outlast._internal.results.history.values import written

_TAKE: Final = "take"
_WORKLOAD: Final = "log-group"


@dataclass(frozen=True, slots=True)
class _Take:
    """One ``take``: an operation in which a consumer reads and commits the offsets [start, after) of a partition."""

    op: int
    process: int
    partition: int
    start: int
    after: int
    values: tuple[int, ...]
    generation: int


@dataclass(frozen=True, slots=True)
class GroupReads:
    """Checks the takes of one consumer group. A take is an operation that reads messages and commits the offset.

    The anomalies are:

    - ``twice``: Two takes read the same message.
    - ``back``: A take started below an offset whose commit was acknowledged before the take was invoked.
    - ``skipped``: A range of offsets below a committed offset is covered by no take. Or a take covers such an
      offset, but no take read the message that the final read found there.
    - ``two-owners``: Two members read the same partition in one generation.
    """

    name: ClassVar[str] = "group_reads"

    def check(self, history: History, deadline: int) -> Finding:
        """Return a finding whose value is the number of anomalies. O(n log n).

        The verdict is ``invalid`` if the group read nothing. Messages that are covered by a commit with an
        unknown outcome do not count as skipped.
        """
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        taken = [_take(ops, index) for index in np.flatnonzero(ops.f_is(_TAKE)).tolist()]
        sure = [take for take in taken if take is not None and ops.outcome[take.op] == int(Outcome.OK)]
        unsure = [take for take in taken if take is not None and ops.outcome[take.op] == int(Outcome.INFO)]
        if not sure:
            return Finding(self.name, Verdict.INVALID, "the consumer group read no messages")
        messages = sum(len(take.values) for take in sure)
        members = len({take.process for take in sure})
        generations = len({take.generation for take in sure})
        sound = (
            f"each message was read exactly once ({plural(messages, 'message')}, {plural(members, 'consumer')}, "
            f"{plural(generations, 'group generation')})"
        )
        logs = {} if history.final is None else partitions_in(history.final, _WORKLOAD)
        return finding_of(self.name, _violations(ops, sure, unsure, logs), sound, EVIDENCE_MAX // 2)


def _take(ops: Ops, index: int) -> _Take | None:
    """Parse the ``take`` operation at ``index``. Return None if it read nothing or its result was not recorded."""
    value = value_of(ops, index)
    if not isinstance(value, list):
        return None
    partition, start, after, values, generation = value
    return _Take(index, int(ops.process[index]), partition, start, after, tuple(values), generation)


def _violations(
    ops: Ops, sure: list[_Take], unsure: list[_Take], logs: Mapping[str, tuple[I64, I64]]
) -> Iterator[tuple[str, str, tuple[int, ...]]]:
    first: dict[int, _Take] = {}
    owners: dict[tuple[int, int], _Take] = {}
    by_partition: dict[int, list[_Take]] = defaultdict(list)
    for take in sure:
        by_partition[take.partition].append(take)
        for value in take.values:
            other = first.setdefault(value, take)
            if other is not take:
                yield (
                    "twice",
                    f"message {written(value)} was read twice, by operations {other.op} and {take.op}",
                    (other.op, take.op),
                )
                break
        owner = owners.setdefault((take.partition, take.generation), take)
        if owner.process != take.process:
            message = (
                f"partition {take.partition} was read by both {ops.process_name(owner.op)} and "
                f"{ops.process_name(take.op)} in generation {take.generation}"
            )
            yield "two-owners", message, (owner.op, take.op)
    for partition, takes in sorted(by_partition.items()):
        yield from _back(ops, partition, takes)
        unsure_takes = [take for take in unsure if take.partition == partition]
        yield from _skipped(partition, takes, unsure_takes)
        if (log := logs.get(str(partition))) is not None:
            yield from _omitted(partition, takes, unsure_takes, log)


def _back(ops: Ops, partition: int, takes: list[_Take]) -> Iterator[tuple[str, str, tuple[int, ...]]]:
    ended = sorted(takes, key=lambda take: int(ops.complete_pos[take.op]))
    furthest: _Take | None = None
    place = 0
    for take in takes:  # in invocation order
        while ops.complete_pos[ended[place].op] < ops.invoke_pos[take.op]:
            if furthest is None or ended[place].after > furthest.after:
                furthest = ended[place]
            place += 1
        if furthest is not None and take.start < furthest.after:
            message = (
                f"partition {partition} was committed up to offset {furthest.after}, but later read from offset "
                f"{take.start}"
            )
            yield "back", message, (furthest.op, take.op)


def _skipped(
    partition: int, sure: list[_Take], unsure: list[_Take]
) -> Iterator[tuple[str, str, tuple[int, ...]]]:
    committed = max(take.after for take in sure)
    reached = 0
    for take in sorted([*sure, *unsure], key=lambda take: take.start):
        if take.start > reached and reached < committed:
            missed = f"offsets {reached} to {take.start - 1} of partition {partition}"
            yield "skipped", f"the consumer group skipped {missed}", (take.op,)
        reached = max(reached, take.after)


def _omitted(
    partition: int, sure: list[_Take], unsure: list[_Take], log: tuple[I64, I64]
) -> Iterator[tuple[str, str, tuple[int, ...]]]:
    """Report each take whose range holds a message that no take read, below the last committed offset.

    Counting a take's messages is not enough, because Kafka allows offsets that hold no message.

    Args:
        log: The partition's values and their offsets, in log order.
    """
    takes = [*sure, *unsure]
    committed = max(take.after for take in sure)
    values, offsets = log
    unread = ~np.isin(values, [value for take in takes for value in take.values]) & (offsets < committed)
    values, offsets = values[unread], offsets[unread]
    for take in takes:
        first = int(np.searchsorted(offsets, take.start))
        if first < len(offsets) and offsets[first] < take.after:
            missed = (
                f"message {written(int(values[first]))} at offset {offsets[first]} of partition {partition}"
            )
            yield "skipped", f"the consumer group skipped {missed}", (take.op,)

"""Checks a replicated log for lost, stale, duplicated, reordered and moved entries, and for gaps.

A ``read`` returns the log from its beginning, with each entry as a value or as an [offset, value] pair. All reads
must be prefixes of one log, which the checker takes from the read with the most entries. A read must also contain
every entry that was acknowledged or read before it began.

A client may append the same value twice, for example when it retries after getting no reply. Each append is a
separate entry. The value's first occurrence in the log is matched with its earliest invocation and its earliest
acknowledgement.

Source: the checks in jepsen.tests.kafka, for a single consumer that reads from the beginning.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Hashable, Iterator
from dataclasses import dataclass
from itertools import pairwise

import numpy as np

from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import (
    acked,
    attempted,
    each_key,
    list_of,
    nothing_to_judge,
    value_of,
)
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NEVER, Ops, Outcome
from outlast._internal.results.history.values import freeze, written


@dataclass(frozen=True, slots=True)
class Log:
    """Checks that all reads of a log are prefixes of one order, and that this order is consistent with real time.

    Attributes:
        linearizable: Whether a stale read fails the check. A stale read misses an entry that it should have seen.
            Lost entries are reported separately.
    """

    linearizable: bool = True

    @property
    def name(self) -> str:
        return "log"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the lost entries, ignoring the deadline.

        The verdict is ``unknown`` if no log was read.
        """
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        answered = [read for read in acked(ops, "read").tolist() if value_of(ops, read) is not None]
        reads = dict(each_key(ops, np.array(answered, dtype=np.int64)))
        if not reads:
            return Finding(self.name, Verdict.UNKNOWN, "the log was never read")
        appends = dict(each_key(ops, attempted(ops, "append")))
        anomalies: Counter[str] = Counter()
        evidence: list[Evidence] = []
        none = np.zeros(0, dtype=np.int64)
        for key in sorted(reads):
            for name, message, involved in _judge(ops, appends.get(key, none), reads[key]):
                anomalies[name] += 1
                if anomalies[name] <= 4:
                    evidence.append(Evidence(f"{name}: {message}", ops=involved))
        guilty = [name for name in anomalies if name != "stale" or self.linearizable]
        listed = ", ".join(f"{count} {name}" for name, count in anomalies.items())
        sound = f"{plural(len(reads), 'log contains', 'logs contain')} every acknowledged entry"
        return Finding(
            self.name,
            Verdict.FAIL if guilty else Verdict.PASS,
            f"{listed}: {evidence[0].message}" if evidence else sound,
            value=anomalies["lost"],
            limit=0,
            anomalies=dict(anomalies),
            evidence=tuple(evidence),
        )


_Violation = tuple[str, str, tuple[int, ...]]


@dataclass(frozen=True, slots=True)
class _Again:
    """A repeated occurrence of a value in a read or among the appends. ``time`` is 2 for the second occurrence."""

    value: Hashable
    time: int

    def __str__(self) -> str:
        return written(self.value)


@dataclass(frozen=True, slots=True)
class _Read:
    """One read of a log. ``offsets`` is None if the read returned only values."""

    op: int
    offsets: list[int] | None
    values: list[Hashable]


@dataclass(frozen=True, slots=True)
class _Append:
    """An append that may have taken effect.

    ``begin`` and ``end`` are the event positions of its invocation and acknowledgement. ``end`` is NEVER if
    it was not acknowledged.
    """

    op: int
    begin: int
    end: int


def _appended(ops: Ops, appends: I64) -> dict[Hashable, _Append]:
    """Return the entries that were appended, by value."""
    values = _numbered([freeze(value_of(ops, index)) for index in appends.tolist()])
    ends = np.where(ops.outcome[appends] == int(Outcome.OK), ops.complete_pos[appends], NEVER).tolist()
    begins = ops.invoke_pos[appends].tolist()
    if any(isinstance(value, _Again) for value in values):
        alike: dict[Hashable, list[int]] = {}
        for place, value in enumerate(values):
            alike.setdefault(value.value if isinstance(value, _Again) else value, []).append(place)
        for places in alike.values():
            for place, end in zip(places, sorted(ends[place] for place in places), strict=True):
                ends[place] = end
    return {
        value: _Append(op, begin, end)
        for value, op, begin, end in zip(values, appends.tolist(), begins, ends, strict=True)
    }


def _numbered(values: list[Hashable]) -> list[Hashable]:
    """Make repeated values unique, so that each occurrence is a separate entry."""
    if len(set(values)) == len(values):
        return values
    times: Counter[Hashable] = Counter()
    numbered: list[Hashable] = []
    for value in values:
        times[value] += 1
        numbered.append(value if times[value] == 1 else _Again(value, times[value]))
    return numbered


def _judge(ops: Ops, appends: I64, reads: I64) -> Iterator[_Violation]:
    by_value = _appended(ops, appends)
    answers = [_entries(ops, read, by_value) for read in reads.tolist()]
    for read in answers:
        yield from _within(read, by_value)
        for value in read.values:
            known = by_value.get(value)
            if known is None:
                if not isinstance(value, _Again):
                    yield "garbage", f"{written(value)} was never appended", (read.op,)
            elif known.begin > ops.complete_pos[read.op]:
                yield "garbage", f"{written(value)} was read before its append began", (read.op, known.op)
    # Garbage and duplicates have been reported above, so drop them and keep each entry once.
    sound = [[value for value in dict.fromkeys(read.values) if value in by_value] for read in answers]
    longest = max(range(len(answers)), key=lambda place: len(sound[place]))
    order = {value: place for place, value in enumerate(sound[longest])}
    for read, values in zip(answers, sound, strict=True):
        if (what := _differs(values, sound[longest], order)) is not None:
            yield (*what, (read.op, answers[longest].op))
    yield from _moved(answers)
    yield from _against_time(by_value, order)
    yield from _overtaken(by_value, order, answers[longest].op, int(ops.invoke_pos[answers[longest].op]))
    yield from _missing(ops, by_value, answers)


def _within(read: _Read, by_value: dict[Hashable, _Append]) -> Iterator[_Violation]:
    """Yield the anomalies within one read: a duplicated entry, and offsets that are not consecutive."""
    more = next((value for value in read.values if isinstance(value, _Again) and value not in by_value), None)
    if more is not None:
        yield "duplicated", f"op {read.op} saw {more} more often than it was appended", (read.op,)
    for before, after in pairwise(read.offsets or ()):
        if after != before + 1:
            kind = "gap" if after > before else "reordered"
            yield kind, f"op {read.op} jumps from offset {before} to {after}", (read.op,)


def _differs(
    values: list[Hashable], longest: list[Hashable], order: dict[Hashable, int]
) -> tuple[str, str] | None:
    """Return None if a read is a prefix of ``longest``, the read with the most entries.

    Otherwise, return (anomaly, message).
    """
    place = next(
        (at for at, pair in enumerate(zip(values, longest, strict=False)) if pair[0] != pair[1]), None
    )
    if place is None:
        return None
    places = [order[value] for value in values if value in order]
    kind = "gap" if len(places) == len(values) and places == sorted(places) else "reordered"
    return (
        kind,
        f"a read returned {written(values[place])} where the longest read has {written(longest[place])}",
    )


def _moved(answers: list[_Read]) -> Iterator[_Violation]:
    """Yield the first value that two reads returned at different offsets, if there is one."""
    offset_of: dict[Hashable, tuple[int, int]] = {}
    for read in answers:
        for offset, value in zip(read.offsets or (), read.values, strict=False):
            known, by = offset_of.setdefault(value, (offset, read.op))
            if known != offset:
                yield (
                    "moved",
                    f"{written(value)} moved from offset {known} to offset {offset}",
                    (by, read.op),
                )
                return


def _against_time(by_value: dict[Hashable, _Append], order: dict[Hashable, int]) -> Iterator[_Violation]:
    """Yield a violation for each entry whose position in the log contradicts real time.

    Entry A must not precede entry B in the log if B was acknowledged before A was sent.
    """
    placed = sorted(((place, by_value[value]) for value, place in order.items()), key=lambda pair: -pair[0])
    earliest, by = NEVER, -1
    for _, entry in placed:
        if entry.begin > earliest:
            yield (
                "reordered",
                f"op {entry.op} precedes op {by} in the log, although op {by} was acknowledged before op {entry.op} "
                "began",
                (entry.op, by),
            )
        elif entry.end < earliest:
            earliest, by = entry.end, entry.op


def _overtaken(
    by_value: dict[Hashable, _Append], order: dict[Hashable, int], read: int, begin: int
) -> Iterator[_Violation]:
    """Yield a ``stale`` violation if a read skipped an entry but returned an entry that was appended later.

    Only entries that were acknowledged after the read began are considered, because ``_missing`` covers the rest.

    Args:
        order: The position of each entry that the read returned.
        read: The history index of the read with the most entries.
        begin: The event position of that read's invocation.
    """
    missed = [entry for value, entry in by_value.items() if value not in order and begin < entry.end < NEVER]
    if missed and order:
        first = min(missed, key=lambda entry: entry.end)
        last = max((by_value[value] for value in order), key=lambda entry: entry.begin)
        if last.begin > first.end:
            message = (
                f"op {read} saw the entry of op {last.op} but not that of op {first.op}, which was acknowledged "
                f"before op {last.op} began"
            )
            yield "stale", message, (read, first.op, last.op)


def _missing(ops: Ops, by_value: dict[Hashable, _Append], answers: list[_Read]) -> Iterator[_Violation]:
    """Yield a violation for each entry that was acknowledged or seen before a read began, but that the read missed."""
    known = {value: entry.end for value, entry in by_value.items() if entry.end < NEVER}
    seen_last: dict[Hashable, int] = {}
    for read in answers:  # the reads are in order of completion
        end = int(ops.complete_pos[read.op])
        for value in read.values:
            known[value] = min(known.get(value, NEVER), end)
            seen_last[value] = end
    in_time = sorted(known.items(), key=lambda item: item[1])
    times = [time for _, time in in_time]
    missed: dict[Hashable, int] = {}
    for read in answers:
        begin, held = int(ops.invoke_pos[read.op]), set(read.values)
        due = bisect_left(times, begin)
        if due > len(held) or any(value not in held for value, _ in in_time[:due]):
            missed.update((value, read.op) for value, _ in in_time[:due] if value not in held)
    for value, op in missed.items():
        involved = (by_value[value].op, op) if value in by_value else (op,)
        if seen_last.get(value, -1) < int(ops.invoke_pos[op]):
            yield "lost", f"{written(value)} was in the log, but no later read returned it", involved
        else:
            yield (
                "stale",
                f"{written(value)} was in the log, but op {op} missed it; a later read returned it again",
                involved,
            )


def _entries(ops: Ops, read: int, by_value: dict[Hashable, _Append]) -> _Read:
    """Parse a read into values and, if it has them, offsets.

    Entries are taken as [offset, value] pairs only if all have that form and none was itself appended as a
    value.
    """
    entries = list_of(ops, read)
    values = [freeze(entry) for entry in entries]
    if (
        entries
        and all(_has_offset(entry) for entry in entries)
        and not any(value in by_value for value in values)
    ):
        values = [freeze(entry[1]) for entry in entries]
        return _Read(read, [entry[0] for entry in entries], _numbered(values))
    return _Read(read, None, _numbered(values))


def _has_offset(entry: object) -> bool:
    return isinstance(entry, list) and len(entry) == 2 and type(entry[0]) is int

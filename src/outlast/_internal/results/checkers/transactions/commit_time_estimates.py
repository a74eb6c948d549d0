"""Estimates when each transaction committed. ``guessed_order`` uses this to guess the order of each key's writes.

A transaction takes effect between its invocation and its acknowledgement. At that moment, each version that it read has
been written and not yet overwritten. The algorithm propagates these bounds for a few rounds, because each bound narrows
other bounds. On a database that respects real time, sorting a key's writers by their latest possible commit time gives
nearly the right order. For m reads and writes, the cost is O(m log m).

The estimates do not have to be correct, because ``guessed_order`` finds and repairs any errors.

Source: Gibbons and Korach, "Testing Shared Memories" (SIAM J. Computing 1997), for the *zone* of a version, which
is the period in which it must have been the current value.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import numpy as np

from outlast._internal.results.checkers.transactions.open_order import OpenOrder
from outlast._internal.results.checkers.transactions.version_search import INITIAL
from outlast._internal.results.history.op import I64, Mask, Outcome

_STEPS: Final = 1 << 12
"""The resolution of the time estimates: the number of ticks between two consecutive events of a history."""
_ROUNDS: Final = 4
"""The maximum number of rounds in which all bounds are recomputed."""
_CHAIN: Final = 8
"""The maximum number of dependency edges along which a bound is propagated in one round."""


@dataclass(frozen=True, slots=True)
class Accesses:
    """Arrays that record which transactions wrote and read each version, that is, each value that a key has had.

    Attributes:
        n: The number of transactions. In ``writer``, the value n stands for a key's initial state, which no
            transaction wrote.
        key, writer: One entry per version. The versions of a key are adjacent, and its initial state is
            first.
        reader, version: One entry per read, with its transaction and the index of the version that it saw.
        earlier, later: One entry per known dependency. The transaction in ``later`` read or overwrote a write of
            the transaction in ``earlier``.
    """

    n: int
    key: I64
    writer: I64
    reader: I64
    version: I64
    earlier: I64
    later: I64

    @classmethod
    def of(cls, order: OpenOrder, reads: list[tuple[int, int, int]], among: list[int]) -> Accesses:
        """Return the reads and writes of the transactions in ``among``, which must share no keys with any others.

        O(m log m).
        """
        n = len(order.txns)
        happened = np.zeros(n, dtype=np.bool_)
        happened[among] = True
        read = np.array(reads, dtype=np.int64).reshape(-1, 3)
        read = read[happened[read[:, 0]]]
        lengths = [len(each) for each in order.writers.values()]
        wrote = np.repeat(np.array(list(order.writers), dtype=np.int64), lengths)
        by = np.array([txn for each in order.writers.values() for txn in each], dtype=np.int64)
        wrote, by = wrote[happened[by]], by[happened[by]]
        keys = np.unique(np.concatenate([wrote, read[:, 1]]))
        key, writer = np.concatenate([keys, wrote]), np.concatenate([np.full(len(keys), n), by])
        codes = key * (n + 1) + np.where(writer == n, 0, writer + 1)
        order_ = np.argsort(codes)
        key, writer, codes = key[order_], writer[order_], codes[order_]
        version = np.searchsorted(
            codes, read[:, 1] * (n + 1) + np.where(read[:, 2] == INITIAL, 0, read[:, 2] + 1)
        )
        chain = np.array(order.chain, dtype=np.int64).reshape(-1, 2)
        chain = chain[happened[chain].all(axis=1)]
        return cls(n, key, writer, read[:, 0], version, chain[:, 0], chain[:, 1])


def last_instants(history: OpenOrder, accesses: Accesses, *, snapshot: bool) -> tuple[I64, Mask]:
    """Return each transaction's latest possible commit time, and the mask of the transactions with a stale read.

    The array of times has one extra entry, for the initial state. O(m log m).

    Args:
        snapshot: Whether a transaction may read at an earlier time than it commits.
    """
    txns, a = history.txns, accesses
    begin = np.append((txns.invoke_pos.astype(np.int64) + 1) * _STEPS, 0)
    never = (int(txns.complete_pos[txns.outcome == int(Outcome.OK)].max(initial=0)) + 3) * _STEPS
    end = np.where(txns.outcome == int(Outcome.OK), (txns.complete_pos.astype(np.int64) + 1) * _STEPS, never)
    committed = _Bounds(begin.copy(), np.append(end, 0))
    started = _Bounds(begin.copy(), committed.last.copy()) if snapshot else committed
    stale = np.zeros(len(a.reader), dtype=np.bool_)
    for _ in range(_ROUNDS):
        before = committed.last.copy()
        for _ in range(_CHAIN):
            known = committed.last.copy()
            np.minimum.at(committed.last, a.earlier, started.last[a.later] - 1)
            np.maximum.at(started.first, a.later, committed.first[a.earlier] + 1)
            np.maximum(committed.last, begin, out=committed.last)
            np.minimum(started.last, committed.last, out=started.last)
            np.maximum(committed.first, started.first, out=committed.first)
            if np.array_equal(known, committed.last):
                break
        overwritten = _overwritten(a, committed, never)[a.version]
        stale = started.first[a.reader] > overwritten
        fresh = ~stale
        np.minimum.at(started.last, a.reader[fresh], overwritten[fresh] - 1)
        np.maximum(started.last, begin, out=started.last)
        _leave_zones(a, committed, started, fresh, never)
        np.maximum(committed.last, begin, out=committed.last)
        if np.array_equal(before, committed.last):
            break
    old = np.zeros(a.n, dtype=np.bool_)
    old[a.reader[stale]] = True
    return committed.last, old


@dataclass(frozen=True, slots=True)
class _Bounds:
    first: I64
    last: I64


def _overwritten(a: Accesses, committed: _Bounds, never: int) -> I64:
    """Return, for each version of a key, a time by which a later write had certainly replaced it, or ``never``."""
    span = never + _STEPS
    first, last = committed.first[a.writer], committed.last[a.writer]
    order = np.argsort(a.key * span + first, kind="stable")
    codes = (a.key * span + first)[order]
    # Compute the minimum of ``last`` from each position to the end of its key. This is a reversed running maximum of
    # ``span - last``, with an offset for each key that keeps the keys apart.
    least = (
        span
        - np.maximum.accumulate(((a.key.max(initial=0) - a.key) * span + span - last)[order][::-1])[::-1]
        % span
    )
    at = np.searchsorted(codes, a.key * span + last, side="right")
    inside = np.minimum(at, len(codes) - 1)
    return np.where((at < len(codes)) & (a.key[order][inside] == a.key), least[inside], never)


def _leave_zones(a: Accesses, committed: _Bounds, started: _Bounds, fresh: Mask, never: int) -> None:
    """Lower the latest commit time of each writer that would otherwise commit inside another version's zone.

    A version's zone is the period in which it must have been its key's current value. No other write of the key can
    have committed then, so the writer's latest commit time is moved to before the zone.
    """
    span = never + _STEPS
    until = committed.first[a.writer].copy()
    np.maximum.at(until, a.version[fresh], started.first[a.reader[fresh]])
    last = committed.last[a.writer]
    order = np.argsort(a.key * span + last, kind="stable")
    codes = (a.key * span + until)[order]
    longest = np.maximum.accumulate(codes)
    holder = np.maximum.accumulate(np.where(codes == longest, np.arange(len(codes)), 0))
    before = np.concatenate([[0], holder])[: len(holder)]
    key, writer = a.key[order], a.writer[order]
    inside = (
        (key[before] == key)
        & (until[order][before] > last[order])
        & (last[order] < never)
        & (writer[before] < a.n)
    )
    np.minimum.at(committed.last, writer[inside], started.last[writer[before[inside]]] - 1)

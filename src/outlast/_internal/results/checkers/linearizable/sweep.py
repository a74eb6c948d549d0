"""A fast heuristic that finds a linearization of a long read/write register history with repeated values.

The algorithm sweeps over the events and defers each write until it completes, or until a read that needs it
completes. The write then takes effect either *now* or *hidden*. A hidden write is placed just before the latest
write, so the register keeps its value. A write can be hidden only if it was already pending when the latest write
took effect. The choice between now and hidden is the only one that the sweep makes. The sweep backtracks if a choice
was wrong. Sets of pending operations are bit masks that numpy computes in advance.

Reaching the end proves linearizability. Giving up proves nothing, and the register must then be checked by the full
linearizability search. The cost is O(n log n), and about 1 µs per operation unless many choices are wrong.

Source: Lowe, "Testing for Linearizability" (CCPE 2017), for just-in-time linearization. Hidden writes are
Outlast's addition.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from outlast._internal.results.checkers.linearizable.intervals import Intervals, chains
from outlast._internal.results.history.op import I64, U8, Mask

_OPEN_MAX: Final = 512
"""The maximum number of concurrent operations, including writes with an unknown outcome.

With more, the bit masks use too much memory.
"""
_BACKTRACKS: Final = 50_000
"""How many times the algorithm may backtrack without reaching a later event than before. It then gives up."""
_READ_BEGINS, _READ_RETURNS, _WRITE_BEGINS, _WRITE_RETURNS = range(4)


def sweep(ops: Intervals, writes: Mask, initial: int) -> bool:
    """Return whether a linearization was found for the operations on one register.

    Args:
        initial: The register's initial value, in the same integer encoding as the operations' values.
    """
    op, returns = _events(ops)
    bits = _bits(op, returns)
    if bits is None:
        return False
    is_write = writes[op]
    bit, kind = bits[op], is_write * np.uint8(2) + returns
    value = ops.value.astype(np.min_scalar_type(-1 - int(ops.value.max())))[op]
    del op
    by_value = np.argsort(value, kind="stable")
    readers, writers = np.empty_like(bit), np.empty_like(bit)
    readers[by_value] = np.bitwise_xor.accumulate((bit * ~is_write)[by_value], dtype=bit.dtype)
    writers[by_value] = np.bitwise_xor.accumulate((bit * is_write)[by_value], dtype=bit.dtype)
    all_open = np.bitwise_xor.accumulate(bit, dtype=bit.dtype)
    columns = (kind, bit, value, readers, writers, all_open, _read_next(kind, by_value))
    needed = kind != _WRITE_BEGINS
    # A memoryview yields Python integers almost as fast as a list does, in a fraction of the memory.
    return _run(
        [c[needed].tolist() if c.dtype == object else memoryview(c[needed]) for c in columns], initial
    )


def _events(ops: Intervals) -> tuple[I64, Mask]:
    """Return two arrays over the events in time order: each event's operation, and whether the event completes it."""
    op = np.argsort(np.concatenate([ops.begin, ops.end]), kind="stable")
    returns = op >= len(ops)
    op %= len(ops)
    return op, returns


def _bits(op: I64, returns: Mask) -> npt.NDArray[Any] | None:
    """Assign each operation a mask bit that no concurrent operation shares. Return None if too many are concurrent."""
    n = len(op) // 2
    width = int((2 * np.arange(1, n + 1) - 1 - np.flatnonzero(~returns)).max())
    if width > _OPEN_MAX:
        return None
    # Each op takes over the bit that has been free for the longest time.
    first, heir = op[~returns][:width].copy(), np.empty(n, dtype=np.int64)
    heir[op[~returns]] = np.concatenate([first, op[returns][: n - width]])
    bits = np.zeros(n, dtype=np.min_scalar_type(1 << width - 1))
    bits[first] = np.array([1 << slot for slot in range(width)], dtype=bits.dtype)
    return bits[chains(heir)[0]]


def _read_next(kind: U8, by_value: I64) -> Mask:
    """Return, for each event, whether the next operation to begin with the same value is a read."""
    kinds = kind[by_value]
    begins = (kinds == _READ_BEGINS) | (kinds == _WRITE_BEGINS)
    found = np.empty(len(kind), dtype=np.bool_)
    found[by_value] = np.append(kinds[begins] == _READ_BEGINS, False)[np.cumsum(begins, dtype=np.uint32)]
    return found


def _run(columns: list[Sequence[int]], held: int) -> bool:
    """Run the sweep, and return whether it reached the end.

    Args:
        columns: The arrays with one element per event, unpacked below. Three of them hold bit masks of the
            operations that are pending after the event. ``readers`` has the reads with the event's value,
            ``writers`` has the writes with that value, and ``all_open`` has every pending operation.
        held: The register's initial value, in the same integer encoding as the operations' values.
    """
    kinds, bits, values, readers, writers, all_open, read_next = columns
    # ``done`` is the mask of the pending operations that have taken effect. ``covered`` is the mask of the pending
    # operations that were already pending when the latest write took effect.
    done = covered = 0
    untried: deque[tuple[int, int, int, int]] = deque(maxlen=_BACKTRACKS)
    tried: set[tuple[int, int, int, int]] = set()
    start = furthest = backtracks = 0
    while True:
        for at in range(start, len(kinds)):
            bit = bits[at]
            if not kinds[at]:
                if values[at] == held:
                    done |= bit
                continue
            if done & bit:
                done ^= bit
                covered &= ~bit
                continue
            value = values[at]
            if kinds[at] == _WRITE_RETURNS:
                write = hidden = 0
                can_hide = covered & bit
            else:
                unused = writers[at] & ~done
                if not unused:
                    break
                write, hidden = unused, unused & covered
                if unused & (unused - 1):
                    write, hidden = _first(bits, at, write), _first(bits, at, hidden)
                can_hide = hidden and covered & bit
            if can_hide and value != held:
                if at < furthest:
                    if (at, held, done, covered) in tried:
                        break
                    tried.add((at, held, done, covered))
                if not read_next[at]:
                    untried.append((at, value, done | write | readers[at], all_open[at]))
                    done |= hidden | (readers[at] & covered)
                    covered ^= bit
                    continue
                untried.append((at, held, done | hidden | (readers[at] & covered), covered ^ bit))
            held, covered = value, all_open[at]
            done |= write | readers[at]
        else:
            return True
        backtracks += 1
        if at > furthest:
            furthest, backtracks = at, 0
            tried.clear()
        if not untried or backtracks > _BACKTRACKS:
            return False
        at, held, done, covered = untried.pop()
        start = at + 1


def _first(bits: Sequence[int], at: int, among: int) -> int:
    """Return the bit of the operation in the mask ``among`` that completes first, or 0 if the mask is empty."""
    while among and not bits[at] & among:
        at += 1
    return bits[at] & among

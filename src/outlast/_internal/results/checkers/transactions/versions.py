"""Uses the reads of a list to recover the order in which its elements were appended.

A read of a list shows the list's entire history. The read with the most elements therefore gives the key's
version order, and every other read should be a prefix of it. The cost is O(m log m), plus the size of the reads.

Source: Kingsbury and Alvaro, "Elle" (VLDB 2021), section 3 (traceability, recoverability).
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from outlast._internal.results.history.op import I64, Mask, Outcome
from outlast._internal.results.history.txn import Txns

_CHUNK_ELEMENTS = 1 << 16
NOBODY = -1
"""A placeholder for a missing index.

It stands for the writer of an element that was never appended, and for the version of an append that no read saw.
"""
INITIAL = -1
"""The placeholder for the version of a read that returned the empty list."""
ELSEWHERE = -2
"""The placeholder for the version of a read whose last element is not in the version order."""


@dataclass(frozen=True, slots=True)
class AppendIndex:
    """An index from (key, element) to the micro-operation (one step of a transaction) that appended the element.

    Attributes:
        appends: The micro-operations of all appends, in the order of ``codes``.
        codes: The sorted codes of the appends. A code is ``key * span + element - lowest``.
        duplicates: The appends that repeat the key and element of an earlier append.
        ranks: None, unless the elements span so wide a range that a code could overflow. In that case it holds the
            distinct elements in ascending order, and a code uses an element's index here instead of its value.
    """

    appends: I64
    codes: I64
    lowest: int
    span: int
    duplicates: I64
    ranks: I64 | None = None

    def find(self, key: I64, element: I64) -> I64:
        """Return the micro-operation that appended each (key, element), or NOBODY. Each lookup is a binary search."""
        if not len(self.codes):
            return np.full(len(key), NOBODY, dtype=np.int64)
        element = element.astype(np.int64, copy=False)
        if self.ranks is not None:
            rank = np.minimum(np.searchsorted(self.ranks, element), len(self.ranks) - 1)
            element = np.where(self.ranks[rank] == element, rank, -1)
        inside = (element >= self.lowest) & (element < self.lowest + self.span)
        code = np.where(inside, key * self.span + (element - self.lowest), -1)
        place = np.minimum(np.searchsorted(self.codes, code), len(self.codes) - 1)
        return np.where(self.codes[place] == code, self.appends[place], NOBODY)


def index_appends(txns: Txns) -> AppendIndex:
    """Build the index of all appends, including failed ones. O(a log a) for a appends."""
    appends = np.flatnonzero(txns.is_write)
    if not len(appends):
        none = np.zeros(0, dtype=np.int64)
        return AppendIndex(none, none, 0, 1, none)
    values = txns.value[appends]
    ranks = None
    if (int(values.max()) - int(values.min()) + 1) * (txns.key_count + 1) >= 1 << 62:
        ranks, values = np.unique(values, return_inverse=True)
    lowest = int(values.min())
    span = int(values.max()) - lowest + 1
    codes = txns.key[appends] * span + (values - lowest)
    order = np.argsort(codes, kind="stable")
    codes, appends = codes[order], appends[order]
    repeated = np.flatnonzero(codes[1:] == codes[:-1]) + 1
    return AppendIndex(appends, codes, lowest, span, appends[repeated], ranks)


@dataclass(frozen=True, slots=True)
class Versions:
    """The versions of all keys. A version is the state of a key's list after one append.

    Each key's versions are adjacent and in order. An element that repeats in a list does not get a second version.

    Attributes:
        key: The key of each version.
        element: The element that each version added.
        writer: The micro-operation that appended each version, or NOBODY.
        start: The index of each key's first version, followed by the total number of versions.
        of_append: For each micro-operation, the version that it appended, or NOBODY.
        of_read: For each micro-operation, the last version that it read, or INITIAL or ELSEWHERE.
        reads: The micro-operations that are reads with a known result, in transactions that did not fail.
        is_prefix: For each entry of ``reads``, whether it is a prefix of the longest list that was read from its
            key.
        first_repeat: For each key, the length of the shortest prefix that contains an element twice.
        longest: For each key, the read with the most elements, which defines the order. It is −1 if no read saw an
            element.
    """

    key: I64
    element: I64
    writer: I64
    start: I64
    of_append: I64
    of_read: I64
    reads: I64
    is_prefix: Mask
    first_repeat: I64
    longest: I64


def version_order(txns: Txns, txn_of_mop: I64, index: AppendIndex) -> Versions:
    """Compute the version order of every key. O(elements + m log m) time, and O(m) memory besides the reads."""
    keys = txns.key_count
    failed = (txns.outcome == int(Outcome.FAIL))[txn_of_mop]
    reads = np.flatnonzero(~txns.is_write & txns.known & ~failed)
    read_key = txns.key[reads]
    length = txns.list_start[reads + 1] - txns.list_start[reads]
    longest_length = np.zeros(keys, dtype=np.int64)
    np.maximum.at(longest_length, read_key, length)
    longest = np.full(keys, -1, dtype=np.int64)
    is_longest = (length == longest_length[read_key]) & (length > 0)
    longest[read_key[is_longest]] = reads[is_longest]

    raw_start = np.zeros(keys + 1, dtype=np.int64)
    np.cumsum(longest_length, out=raw_start[1:])
    total = int(raw_start[-1])
    raw_key = np.repeat(np.arange(keys), longest_length)
    offset = np.arange(total) - raw_start[raw_key]
    raw_element = (
        txns.elements[txns.list_start[longest[raw_key]] + offset].astype(np.int64)
        if total
        else np.zeros(0, np.int64)
    )
    raw_writer = index.find(raw_key, raw_element)

    repeats = _repeats(raw_key, raw_element)
    first_repeat = np.full(keys, np.iinfo(np.int64).max, dtype=np.int64)
    np.minimum.at(first_repeat, raw_key[repeats], offset[repeats] + 1)
    kept = np.ones(total, dtype=np.bool_)
    kept[repeats] = False
    number = np.cumsum(kept) - 1
    start = np.concatenate([[0], np.cumsum(np.bincount(raw_key[kept], minlength=keys))]).astype(np.int64)

    key, element, writer = raw_key[kept], raw_element[kept], raw_writer[kept]
    del raw_key, raw_writer, offset  # Free these large arrays to limit peak memory use.
    of_append = np.full(len(txns.key), NOBODY, dtype=np.int64)
    has_writer = np.flatnonzero(writer != NOBODY)
    of_append[writer[has_writer]] = has_writer

    is_prefix = _prefixes(txns, reads, length, raw_start, raw_element, longest_length)
    of_read = np.full(len(txns.key), ELSEWHERE, dtype=np.int64)
    of_read[reads] = np.where(length > 0, raw_start[read_key] + length - 1, INITIAL)
    if total:
        simple = is_prefix & (length > 0)
        of_read[reads[simple]] = number[of_read[reads[simple]]]
    unusual = reads[(~is_prefix | (length >= first_repeat[read_key])) & (length > 0)]
    if len(unusual):
        last = txns.elements[txns.list_start[unusual + 1] - 1]
        wrote = index.find(txns.key[unusual], last)
        of_read[unusual] = np.where(wrote == NOBODY, ELSEWHERE, of_append[wrote])
        of_read[unusual[of_read[unusual] == NOBODY]] = ELSEWHERE
    return Versions(key, element, writer, start, of_append, of_read, reads, is_prefix, first_repeat, longest)


def _repeats(key: I64, element: I64) -> I64:
    """Return the positions whose (key, element) also occurs at an earlier position."""
    order = np.lexsort((np.arange(len(key)), element, key))
    same = (key[order[1:]] == key[order[:-1]]) & (element[order[1:]] == element[order[:-1]])
    repeats: I64 = order[1:][same]
    return repeats


def _prefixes(
    txns: Txns, reads: I64, length: I64, raw_start: I64, raw_element: I64, longest_length: I64
) -> Mask:
    """Return the mask of the reads that are a prefix of the longest list read from their key.

    The lists are compared a chunk at a time.
    """
    good = np.ones(len(reads), dtype=np.bool_)
    begins = txns.list_start[reads]
    expected_at = raw_start[txns.key[reads]]
    cumulative = np.cumsum(length)
    cuts = np.searchsorted(
        cumulative, np.arange(0, int(cumulative[-1]) if len(reads) else 0, _CHUNK_ELEMENTS)
    )
    bounds = np.unique(np.concatenate([[0], cuts, [len(reads)]]))
    for low, high in zip(bounds[:-1].tolist(), bounds[1:].tolist(), strict=True):
        sizes = length[low:high]
        total = int(sizes.sum())
        if total == 0:
            continue
        ends = np.cumsum(sizes)
        place = np.arange(total, dtype=np.int64)
        shift = np.repeat(expected_at[low:high] - (ends - sizes), sizes)
        seen = txns.elements[np.repeat(begins[low:high] - (ends - sizes), sizes) + place]
        wrong = seen != raw_element[shift + place]
        if wrong.any():
            hits = np.searchsorted(ends, np.flatnonzero(wrong), side="right")
            good[low + np.unique(hits)] = False
    return good

"""Derives the dependencies between transactions that append to lists and read them.

Once the version order of each key is known, every dependency follows from it. An append comes after the previous
append (ww). A read comes after the append of the last element that it saw (wr), and before the next append (rw).
An append that was never read comes after all appends that were read. The cost is O(m log m), plus the size of the
reads.

Source: Elle, list_append.clj; VLDB 2021, section 4.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from outlast._internal.results.checkers.transactions.graph import RW, WR, WW, GraphBuilder
from outlast._internal.results.checkers.transactions.observed import Reason
from outlast._internal.results.checkers.transactions.versions import (
    ELSEWHERE,
    INITIAL,
    NOBODY,
    AppendIndex,
    Versions,
    index_appends,
    version_order,
)
from outlast._internal.results.history.op import I64, Outcome
from outlast._internal.results.history.txn import Txns


@dataclass(frozen=True, slots=True)
class AppendHistory:
    """A list-append history with its version order and indexes.

    Attributes:
        txn_of_mop: The transaction of each micro-operation (one read or append within a transaction).
        writer_txn: For each version of a list, the transaction whose append created it. It is NOBODY if that
            transaction failed, or if no transaction appended the element.
        again: The micro-operations whose transaction accesses the same key more than once. They are sorted by
            transaction, then by key, then by position in the transaction.
    """

    txns: Txns
    txn_of_mop: I64
    index: AppendIndex
    versions: Versions
    writer_txn: I64
    again: I64

    @classmethod
    def of(cls, txns: Txns) -> AppendHistory:
        """Infer the order of each key's versions from ``txns``, and build the indexes. O(elements + m log m)."""
        txn_of_mop = txns.txn_of_mop()
        index = index_appends(txns)
        versions = version_order(txns, txn_of_mop, index)
        writer = np.where(versions.writer == NOBODY, 0, versions.writer)
        txn = txn_of_mop[writer] if len(txn_of_mop) else writer
        failed = txns.outcome[txn] == int(Outcome.FAIL) if len(txns) else txn < 0
        writer_txn = np.where((versions.writer == NOBODY) | failed, NOBODY, txn)
        code = txn_of_mop * max(txns.key_count, 1) + txns.key
        # A stable sort is fast here, because the codes are almost sorted.
        order = np.argsort(code, kind="stable")
        twice = code[order[1:]] == code[order[:-1]]
        del code
        again = np.zeros(len(order), dtype=np.bool_)
        again[1:] |= twice
        again[:-1] |= twice
        return cls(txns, txn_of_mop, index, versions, writer_txn, order[again])

    @property
    def unread(self) -> int:
        """The number of appends that did not fail and were never read. O(m)."""
        txns = self.txns
        unread = txns.is_write & (self.versions.of_append == NOBODY)
        return int(np.count_nonzero(unread & (txns.outcome[self.txn_of_mop] != int(Outcome.FAIL))))

    def updates(self) -> tuple[I64, I64]:
        """Return the read-then-append pairs of the acknowledged transactions, as (reads, appends).

        There is at most one pair for each transaction and key. It consists of the transaction's first append to the
        key, and the shortest of the transaction's reads of that key before the append. The longer reads can be ignored:
        if the shortest read saw the newest version, so did they. O(m log m).
        """
        txns, txn_of_mop = self.txns, self.txn_of_mop
        order = self.again[txns.known[self.again] & (txns.outcome[txn_of_mop[self.again]] == int(Outcome.OK))]
        begins = np.ones(len(order), dtype=np.bool_)
        begins[1:] = (np.diff(txn_of_mop[order]) != 0) | (np.diff(txns.key[order]) != 0)
        group, is_write = np.cumsum(begins) - 1, txns.is_write[order]
        writes = np.cumsum(is_write)
        before = (writes - is_write)[np.flatnonzero(begins)][group]
        first = np.full(int(group[-1]) + 1 if len(group) else 0, NOBODY, dtype=np.int64)
        at = np.flatnonzero(is_write & (writes - before == 1))
        first[group[at]] = order[at]
        reads = np.flatnonzero((writes == before) & (first[group] != NOBODY))
        length = txns.list_start[order[reads] + 1] - txns.list_start[order[reads]]
        reads = reads[np.lexsort((length, group[reads]))]
        reads = reads[np.diff(group[reads], prepend=-1) != 0]
        return order[reads], first[group[reads]]

    def add_dependencies(self, builder: GraphBuilder) -> None:
        """Add all ww, wr and rw edges. O(m log m)."""
        versions, writer = self.versions, self.writer_txn
        # Skip failed appends, so that the appends before and after one are linked directly.
        happened = np.flatnonzero(writer != NOBODY)
        wrote, key = writer[happened], versions.key[happened]
        adjacent = key[1:] == key[:-1]
        builder.add(wrote[:-1][adjacent], wrote[1:][adjacent], WW)
        del happened, wrote, key, adjacent  # Free these large arrays to limit peak memory use.
        reads = versions.reads
        seen = versions.of_read[reads]
        reader = self.txn_of_mop[reads]
        told = seen >= 0
        _add(builder, writer[seen[told]], reader[told], WR)
        start, end = versions.start[self.txns.key[reads]], versions.start[self.txns.key[reads] + 1]
        following = np.where(seen == INITIAL, start, seen + 1)
        overwritten = (seen != ELSEWHERE) & (following < end)
        _add(builder, reader[overwritten], writer[following[overwritten]], RW)
        saw_all = (seen != ELSEWHERE) & (following == end)
        del seen, reader, start, end, following
        self._add_unread(builder, reads[saw_all])

    def _add_unread(self, builder: GraphBuilder, saw_all: I64) -> None:
        """Add the edges for the appends that no read saw.

        Such an append comes after the last known version of its key (ww), and after every read of that version
        (rw).
        """
        txns, versions = self.txns, self.versions
        appends = np.flatnonzero(txns.is_write & (versions.of_append == NOBODY))
        appends = appends[txns.outcome[self.txn_of_mop[appends]] != int(Outcome.FAIL)]
        if not len(appends):
            return
        key = txns.key[appends]
        happened = np.flatnonzero(self.writer_txn != NOBODY)
        last = np.searchsorted(happened, versions.start[key + 1]) - 1
        exists = last >= np.searchsorted(happened, versions.start[key])
        builder.add(self.writer_txn[happened[last[exists]]], self.txn_of_mop[appends[exists]], WW)
        unread_keys = np.unique(key)
        readers = saw_all[np.isin(txns.key[saw_all], unread_keys)]
        by_key = np.argsort(txns.key[readers], kind="stable")
        readers = readers[by_key]
        order = np.argsort(key, kind="stable")
        appends, key = appends[order], key[order]
        reader_key = txns.key[readers]
        keys, n_readers = np.unique(reader_key, return_counts=True)
        begin = np.searchsorted(key, keys)
        n_appends = np.searchsorted(key, keys, side="right") - begin
        few = n_readers * n_appends <= 4 * (n_readers + n_appends)
        place = np.repeat(np.arange(len(keys)), n_readers)
        count = np.where(few, n_appends, 0)[place]
        within = np.arange(int(count.sum())) - np.repeat(np.cumsum(count) - count, count)
        target = appends[np.repeat(begin[place], count) + within]
        builder.add(self.txn_of_mop[np.repeat(readers, count)], self.txn_of_mop[target], RW)
        ends = np.cumsum(n_readers)
        for at in np.flatnonzero(~few).tolist():
            src = readers[ends[at] - n_readers[at] : ends[at]]
            dst = appends[begin[at] : begin[at] + n_appends[at]]
            builder.add_all_pairs(self.txn_of_mop[src].tolist(), np.unique(self.txn_of_mop[dst]).tolist(), RW)

    def explain(self, a: int, b: int, kind: int) -> Reason:
        """Return why transaction a comes before b by a dependency of this kind."""
        txns, versions = self.txns, self.versions
        for mop in range(int(txns.mop_start[b]), int(txns.mop_start[b + 1])):
            key, name = int(txns.key[mop]), txns.key_name(int(txns.key[mop]))
            if kind == WR and not txns.is_write[mop]:
                seen = int(versions.of_read[mop])
                if seen >= 0 and self.writer_txn[seen] == a:
                    element = txns.value_name(int(versions.element[seen]))
                    return Reason(
                        f"{{b}} saw {{a}}'s append of {element} to {name}", {"key": name, "value": element}
                    )
            if kind in (WW, RW) and txns.is_write[mop]:
                before = self._before(mop)
                value = txns.value_name(int(txns.value[mop]))
                if kind == WW and before >= 0 and self.writer_txn[before] == a:
                    element = txns.value_name(int(versions.element[before]))
                    return Reason(
                        f"{{b}} appended {value} to {name} after {{a}} appended {element}",
                        {"key": name, "value": element, "next": value},
                    )
                if kind == RW and any(
                    not txns.is_write[read] and txns.key[read] == key and versions.of_read[read] == before
                    for read in range(int(txns.mop_start[a]), int(txns.mop_start[a + 1]))
                ):
                    saw = "nil" if before == INITIAL else txns.value_name(int(versions.element[before]))
                    return Reason(
                        f"{{a}} read {name} without {{b}}'s append of {value}",
                        {"key": name, "value": saw, "next": value},
                    )
        return Reason("{b} depends on {a}", {})

    def _before(self, append: int) -> int:
        """Return the version that precedes an append, or INITIAL if there is none."""
        key = int(self.txns.key[append])
        version = int(self.versions.of_append[append])
        first, end = int(self.versions.start[key]), int(self.versions.start[key + 1])
        previous = (end if version == NOBODY else version) - 1
        return previous if previous >= first else INITIAL


def _add(builder: GraphBuilder, src: I64, dst: I64, kind: int) -> None:
    known = (src != NOBODY) & (dst != NOBODY)
    builder.add(src[known], dst[known], kind)

"""Finds the anomalies of list-append histories that need no search for cycles.

Each read is compared with its key's version order, which is taken from the read of that key with the most
elements. The anomalies are:

    internal            A read contradicts its own transaction's earlier reads and appends.
    future-read         A read contains an element that its own transaction appends later.
    duplicate-elements  A read contains an element twice.
    incompatible-order  Neither of two reads of a key is a prefix of the other.
    garbage-read        A read contains an element that was never appended.
    G1a                 A read contains an element from a failed transaction.
    G1b                 A read ends partway through another transaction's appends.
    reordered-appends   A transaction's appends are out of order, or a later one appears without an earlier one.
    dirty-update        A committed append follows one from a failed transaction.
    lost-update         Two committed transactions read the same version of a key, and both append to it.
    G-cursor            Another transaction appends between a transaction's read of a key and its own append.

The cost is O(m log m), plus the size of the reads that are not prefixes of the version order.

Source: Elle, list_append.clj and txn.clj, which these cases are taken from.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from outlast._internal.results.checkers.base import Evidence
from outlast._internal.results.checkers.transactions.list_append import AppendHistory
from outlast._internal.results.checkers.transactions.observed import Anomalies, case, show, show_list
from outlast._internal.results.checkers.transactions.versions import ELSEWHERE, INITIAL, NOBODY
from outlast._internal.results.history.op import I64, Mask, Outcome
from outlast._internal.results.history.txn import Txns


def find_direct(history: AppendHistory) -> Anomalies:
    """Return all the anomalies that need no search for cycles."""
    anomalies = Anomalies()
    _internal(history, anomalies)
    _orders(history, anomalies)
    _elements(history, anomalies)
    _intermediate_reads(history, anomalies)
    _reordered_appends(history, anomalies)
    _dirty_update(history, anomalies)
    _lost_update(history, anomalies)
    return anomalies


def _acked(history: AppendHistory, mops: I64) -> Mask:
    return np.equal(history.txns.outcome[history.txn_of_mop[mops]], int(Outcome.OK))


def _orders(history: AppendHistory, anomalies: Anomalies) -> None:
    txns, versions = history.txns, history.versions
    reads, key = versions.reads, txns.key[versions.reads]
    length = txns.list_start[reads + 1] - txns.list_start[reads]
    odd = reads[~versions.is_prefix]
    keys, first = np.unique(txns.key[odd], return_index=True)

    def incompatible() -> Iterator[Evidence]:
        for each, at in zip(keys.tolist(), first.tolist(), strict=True):
            longest, read = int(versions.longest[each]), int(odd[at])
            yield case(
                "incompatible-order",
                txns,
                (history.txn_of_mop[longest], history.txn_of_mop[read]),
                f"{txns.key_name(each)} was read as {show_list(txns, longest)} and as {show_list(txns, read)}, which "
                "no single order of appends explains",
                key=txns.key_name(each),
            )

    anomalies.add("incompatible-order", len(keys), incompatible())
    twice = reads[versions.is_prefix & (length >= versions.first_repeat[key])].tolist()
    twice += [read for read in odd.tolist() if len(np.unique(txns.list_of(read))) < len(txns.list_of(read))]
    for read in anomalies.count("duplicate-elements", twice):
        message = f"a read of {txns.key_name(int(txns.key[read]))} contains an element twice: {show_list(txns, read)}"
        anomalies.add_example(case("duplicate-elements", txns, (history.txn_of_mop[read],), message))


def _elements(history: AppendHistory, anomalies: Anomalies) -> None:
    """Find reads of elements that a failed transaction appended (G1a) or that were never appended (garbage-read)."""
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    reads, key = versions.reads, txns.key[versions.reads]
    failed_mop = txns.outcome[txn_of_mop] == int(Outcome.FAIL)
    aborted = np.zeros(len(versions.key) + 1, dtype=np.int64)
    if len(versions.key):
        np.cumsum((versions.writer != NOBODY) & failed_mop[versions.writer], out=aborted[1:])
    # ``aborted`` is a running count of the aborted appends along the version order. For a read that is a prefix of
    # that order, one subtraction gives the number of aborted appends. Other reads are checked element by element.
    acked = _acked(history, reads)
    seen = versions.of_read[reads]
    plain = versions.is_prefix & acked & (seen >= 0)
    g1a = np.zeros(len(reads), dtype=np.int64)
    g1a[plain] = aborted[seen[plain] + 1] - aborted[versions.start[key[plain]]]
    garbage: dict[tuple[int, int], int] = {
        (int(versions.key[each]), int(versions.element[each])): int(versions.longest[versions.key[each]])
        for each in np.flatnonzero(versions.writer == NOBODY)[:100_000].tolist()
    }
    for place in np.flatnonzero(~versions.is_prefix).tolist():
        read = int(reads[place])
        elements = txns.list_of(read)
        writers = history.index.find(np.full(len(elements), key[place]), elements)
        if acked[place]:
            g1a[place] = int(np.count_nonzero((writers != NOBODY) & failed_mop[writers]))
        for element in elements[writers == NOBODY].tolist():
            garbage.setdefault((int(key[place]), element), read)

    def g1a_cases() -> Iterator[Evidence]:
        for place in np.flatnonzero(g1a).tolist():
            read = int(reads[place])
            elements = txns.list_of(read)
            writers = history.index.find(np.full(len(elements), key[place]), elements)
            bad = np.flatnonzero((writers != NOBODY) & failed_mop[writers])[0]
            yield case(
                "G1a",
                txns,
                (txn_of_mop[read], txn_of_mop[writers[bad]]),
                f"a read of {txns.key_name(int(key[place]))} contains {txns.value_name(int(elements[bad]))}, whose "
                f"transaction failed: {show(txns, int(txn_of_mop[writers[bad]]))}",
            )

    anomalies.add("G1a", int(g1a.sum()), g1a_cases())
    for (each, element), read in anomalies.count("garbage-read", garbage.items()):
        message = (
            f"a read of {txns.key_name(each)} contains {txns.value_name(element)}, which was never appended"
        )
        anomalies.add_example(case("garbage-read", txns, (txn_of_mop[read],), message))


def _intermediate_reads(history: AppendHistory, anomalies: Anomalies) -> None:
    """Find G1b: reads that end partway through another transaction's appends."""
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    reads, key = versions.reads, txns.key[versions.reads]
    acked, seen = _acked(history, reads), versions.of_read[reads]
    last = txns.list_start[reads + 1] - 1
    has_last = np.flatnonzero(acked & (txns.list_start[reads + 1] > txns.list_start[reads]))
    writer = np.full(len(reads), NOBODY, dtype=np.int64)
    on_order = has_last[seen[has_last] >= 0]
    writer[on_order] = versions.writer[seen[on_order]]
    off_order = has_last[seen[has_last] < 0]
    writer[off_order] = history.index.find(key[off_order], txns.elements[last[off_order]])
    between = np.flatnonzero(
        (writer != NOBODY) & _intermediate(history)[writer] & (txn_of_mop[writer] != txn_of_mop[reads])
    )
    for place in anomalies.count("G1b", between.tolist()):
        message = (
            f"a read of {txns.key_name(int(key[place]))} ends with "
            f"{txns.value_name(int(txns.value[writer[place]]))}, an intermediate state of "
            f"{show(txns, int(txn_of_mop[writer[place]]))}"
        )
        anomalies.add_example(
            case("G1b", txns, (txn_of_mop[reads[place]], txn_of_mop[writer[place]]), message)
        )


def _intermediate(history: AppendHistory) -> Mask:
    """Return the mask of the appends that are followed by another append to the same key in the same transaction."""
    txns = history.txns
    order = history.again[txns.is_write[history.again]]
    same = (history.txn_of_mop[order[1:]] == history.txn_of_mop[order[:-1]]) & (
        txns.key[order[1:]] == txns.key[order[:-1]]
    )
    mask = np.zeros(len(txns.key), dtype=np.bool_)
    mask[order[:-1][same]] = True
    return mask


def _reordered_appends(history: AppendHistory, anomalies: Anomalies) -> None:
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    again = history.again
    order = again[txns.is_write[again] & (txns.outcome[txn_of_mop[again]] != int(Outcome.FAIL))]
    earlier, later = order[:-1], order[1:]
    same = (txn_of_mop[later] == txn_of_mop[earlier]) & (txns.key[later] == txns.key[earlier])
    place, following = versions.of_append[earlier], versions.of_append[later]
    wrong = same & (following != NOBODY) & ((place == NOBODY) | (place > following))
    pairs = dict.fromkeys(zip(earlier[wrong].tolist(), later[wrong].tolist(), strict=True))
    pairs |= dict.fromkeys(_reordered_off_order(history))
    for first, then in anomalies.count("reordered-appends", pairs):
        message = (
            f"{txns.key_name(int(txns.key[then]))} contains {txns.value_name(int(txns.value[then]))} without a "
            f"preceding {txns.value_name(int(txns.value[first]))}, which the same transaction appended first"
        )
        anomalies.add_example(case("reordered-appends", txns, (txn_of_mop[first],), message))


def _reordered_off_order(history: AppendHistory) -> Iterator[tuple[int, int]]:
    """Yield the reordered appends in reads that are not a prefix of their key's version order.

    Each result is a pair (earlier, later) of appends by one transaction. The read shows the later append at the
    position where the earlier append belongs.
    """
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    odd = versions.reads[~versions.is_prefix]
    for read in odd[_acked(history, odd)].tolist():
        key, elements = int(txns.key[read]), txns.list_of(read)
        shown: dict[int, dict[int, None]] = {}
        for append in history.index.find(np.full(len(elements), key), elements).tolist():
            if append != NOBODY:
                shown.setdefault(int(txn_of_mop[append]), {})[append] = None
        for txn, appends in shown.items():
            if txns.outcome[txn] != int(Outcome.FAIL):
                mine = range(int(txns.mop_start[txn]), int(txns.mop_start[txn + 1]))
                due = (mop for mop in mine if txns.is_write[mop] and txns.key[mop] == key)
                yield from (pair for pair in zip(due, appends, strict=False) if pair[0] != pair[1])


def _dirty_update(history: AppendHistory, anomalies: Anomalies) -> None:
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    known = np.flatnonzero(versions.writer != NOBODY)
    outcome = txns.outcome[txn_of_mop[versions.writer[known]]]
    # Skip appends with an unknown outcome, because they prove nothing.
    told = np.isin(outcome, (int(Outcome.OK), int(Outcome.FAIL)))
    known, outcome = known[told], outcome[told]
    same = versions.key[known[1:]] == versions.key[known[:-1]]
    dirty = np.flatnonzero(same & (outcome[:-1] == int(Outcome.FAIL)) & (outcome[1:] == int(Outcome.OK)))
    for at in anomalies.count("dirty-update", dirty.tolist()):
        message = (
            f"on {txns.key_name(int(versions.key[known[at]]))}, the committed append of "
            f"{txns.value_name(int(versions.element[known[at + 1]]))} follows that of "
            f"{txns.value_name(int(versions.element[known[at]]))}, whose transaction failed"
        )
        anomalies.add_example(
            case(
                "dirty-update",
                txns,
                (txn_of_mop[versions.writer[known[at]]], txn_of_mop[versions.writer[known[at + 1]]]),
                message,
            )
        )


def _lost_update(history: AppendHistory, anomalies: Anomalies) -> None:
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    reads, appends = history.updates()
    if not len(reads):
        return
    prefix = np.zeros(len(txns.key), dtype=np.bool_)
    prefix[versions.reads[versions.is_prefix]] = True
    seen: dict[tuple[int, object], list[int]] = {}
    plain = reads[prefix[reads]]
    length = txns.list_start[plain + 1] - txns.list_start[plain]
    by_version = np.lexsort((length, txns.key[plain]))
    plain, length = plain[by_version], length[by_version]
    same = (txns.key[plain[1:]] == txns.key[plain[:-1]]) & (length[1:] == length[:-1])
    for at in np.flatnonzero(same).tolist():
        group = seen.setdefault((int(txns.key[plain[at]]), int(length[at])), [int(plain[at])])
        group.append(int(plain[at + 1]))
    for read in reads[~prefix[reads]].tolist():
        seen.setdefault((int(txns.key[read]), tuple(txns.list_of(read).tolist())), []).append(read)
    lost = [(key, group) for (key, _), group in seen.items() if len(group) > 1]
    for key, group in anomalies.count("lost-update", lost):
        message = (
            f"{len(group)} transactions read {txns.key_name(key)} as {show_list(txns, group[0])} and then "
            "appended to it, so all but one missed another's update"
        )
        anomalies.add_example(
            case("lost-update", txns, [txn_of_mop[read] for read in group], message, key=txns.key_name(key))
        )
    told = np.isin(reads, [read for _, group in lost for read in group])
    _cursor(history, anomalies, reads[~told], appends[~told])


def _cursor(history: AppendHistory, anomalies: Anomalies, reads: I64, appends: I64) -> None:
    """Find G-cursor: a transaction reads a key and appends to it, but another transaction appends in between.

    ``reads[i]`` and ``appends[i]`` are one transaction's read and append of the same key.
    """
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    key, seen = txns.key[reads], versions.of_read[reads]
    appended = versions.of_append[appends]
    before = np.where(appended == NOBODY, versions.start[key + 1], appended) - 1
    before = np.where(before >= versions.start[key], before, INITIAL)
    own = (
        (seen >= 0) & (history.writer_txn[np.maximum(seen, 0)] == txn_of_mop[reads])
        if len(versions.key)
        else seen > 0
    )
    between = np.flatnonzero((seen != ELSEWHERE) & (before != seen) & ~own)
    for at in anomalies.count("G-cursor", between.tolist()):
        message = (
            f"a transaction read {txns.key_name(int(key[at]))} as {show_list(txns, int(reads[at]))} and appended "
            f"{txns.value_name(int(txns.value[appends[at]]))}, but another transaction appended in between"
        )
        anomalies.add_example(case("G-cursor", txns, (txn_of_mop[reads[at]],), message))


def _internal(history: AppendHistory, anomalies: Anomalies) -> None:
    txns, txn_of_mop = history.txns, history.txn_of_mop
    again = history.again
    order = again[txns.known[again] & (txns.outcome[txn_of_mop[again]] == int(Outcome.OK))]
    same = (txn_of_mop[order[1:]] == txn_of_mop[order[:-1]]) & (txns.key[order[1:]] == txns.key[order[:-1]])
    shared = np.zeros(len(order), dtype=np.bool_)
    shared[1:] |= same
    shared[:-1] |= same
    suspects = np.unique(txn_of_mop[order[shared]])
    if not len(suspects):
        return
    suspects = suspects[_needs_full_check(history, order, shared, suspects)]
    internal, future = [], []
    for txn in suspects.tolist():
        if (bad := _contradiction(txns, txn)) is not None:
            internal.append((txn, *bad))
        if (read := _reads_its_future(txns, txn)) is not None:
            future.append((txn, read))
    for txn, mop, expected in anomalies.count("internal", internal):
        message = (
            f"a read of {txns.key_name(int(txns.key[mop]))} returned {show_list(txns, mop)}, but the "
            f"transaction's own reads and appends imply {expected}"
        )
        anomalies.add_example(case("internal", txns, (txn,), message))
    for txn, mop in anomalies.count("future-read", future):
        message = (
            f"a read of {txns.key_name(int(txns.key[mop]))} returned {show_list(txns, mop)}, including an "
            "element that the transaction only appends later"
        )
        anomalies.add_example(case("future-read", txns, (txn,), message))


def _needs_full_check(history: AppendHistory, order: I64, shared: Mask, suspects: I64) -> Mask:
    """Return the mask of the transactions in ``suspects`` that need a full check of their internal consistency.

    ``suspects`` are the transactions that access a key more than once. For most of them, the list lengths already
    prove consistency. That is the case if all of the following hold:

    - Each read is a prefix of the key's version order (the final order of the key's elements).
    - Each append takes the next position in the list.
    - Each read has the length that the transaction's previous access to the key left.
    """
    txns, versions, txn_of_mop = history.txns, history.versions, history.txn_of_mop
    mops = order[shared]
    key, txn = txns.key[mops], txn_of_mop[mops]
    begins = np.ones(len(mops), dtype=np.bool_)
    begins[1:] = (txn[1:] != txn[:-1]) | (key[1:] != key[:-1])
    prefix = np.zeros(len(txns.key), dtype=np.bool_)
    prefix[versions.reads[versions.is_prefix]] = True
    is_read = ~txns.is_write[mops]
    # The list's length after each micro-operation: a read's own length, or an append's position plus one.
    place = np.where(
        is_read,
        txns.list_start[mops + 1] - txns.list_start[mops],
        versions.of_append[mops] - versions.start[key] + 1,
    )
    clean = np.where(is_read, prefix[mops], versions.of_append[mops] != NOBODY)
    clean &= ~(is_read & (place >= versions.first_repeat[key]))
    step = np.diff(place, prepend=0)
    clean &= begins | (step == txns.is_write[mops])
    # An append that was never read is consistent if it is its transaction's last access to the key.
    followed = np.zeros(len(mops), dtype=np.bool_)
    followed[:-1] = ~begins[1:]
    unread_last = ~is_read & (versions.of_append[mops] == NOBODY) & ~followed
    clean |= unread_last
    return np.isin(suspects, np.unique(txn[~clean]))


def _contradiction(txns: Txns, txn: int) -> tuple[int, str] | None:
    """Return (read, expected value) for the first read that contradicts its own transaction, or None."""
    # Maps each key to (whether the entire list is known, the elements that are known to end the list).
    state: dict[int, tuple[bool, list[int]]] = {}
    for mop in range(int(txns.mop_start[txn]), int(txns.mop_start[txn + 1])):
        key = int(txns.key[mop])
        if txns.is_write[mop]:
            whole, tail = state.get(key, (False, []))
            state[key] = (whole, [*tail, int(txns.value[mop])])
        elif txns.known[mop]:
            got = txns.list_of(mop).tolist()
            if key in state:
                whole, tail = state[key]
                if got != tail if whole else (len(got) < len(tail) or got[len(got) - len(tail) :] != tail):
                    shown = " ".join(txns.value_name(element) for element in tail)
                    return mop, f"[{shown}]" if whole else f"[… {shown}]"
            state[key] = (True, got)
    return None


def _reads_its_future(txns: Txns, txn: int) -> int | None:
    """Return a read that contains an element that its own transaction appends only later, or None."""
    seen: dict[tuple[int, int], int] = {}
    for mop in range(int(txns.mop_start[txn]), int(txns.mop_start[txn + 1])):
        key = int(txns.key[mop])
        if not txns.is_write[mop]:
            for element in txns.list_of(mop).tolist():
                seen.setdefault((key, element), mop)
        elif (key, int(txns.value[mop])) in seen:
            return seen[key, int(txns.value[mop])]
    return None

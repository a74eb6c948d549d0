"""``bench list-append``: strictly serializable histories of lists and of registers, judged from columns.

Reading is left out; ``bench check`` measures the whole command.
There is no peer: Elle needs a Java machine and Clojure.
"""

from __future__ import annotations

from functools import partial

from benchmarks.case import Case
from benchmarks.checking import best_s, proc_bytes, with_peak
from outlast._internal.base.clock import deadline_ns
from outlast._internal.results.checkers.transactions.check import ListAppend, RwRegister
from outlast._internal.results.history.txn import transactions
from outlast._internal.testing.simulated_history import list_append_history, serial_history

_GB = 10**9


def cases() -> list[Case]:
    """Return the cases. About a minute; ten million transactions are left out unless 11 GB of memory are free."""
    registers = transactions(serial_history(100_000, lists=False, keys=100), lists=False)
    found = [
        Case("list-append-10k", 10_000 / _lists_s(10_000), "txn/s"),
        Case("list-append-100k", _lists_s(100_000), "s"),
        Case("list-append-1m", 1_000_000 / _lists_s(1_000_000), "txn/s"),
        Case("rw-register-100k", best_s(lambda: [RwRegister().judge(registers, deadline_ns(600))]), "s"),
    ]
    seconds, peak = with_peak(partial(_lists_s, 3_000, slots=1, writes_per_key=10_000))
    found += [Case("list-append-hot-key", seconds, "s"), Case("list-append-hot-key-memory", peak / _GB, "GB")]
    if proc_bytes("meminfo", "MemAvailable") > 11 * _GB:
        seconds, peak = with_peak(partial(_lists_s, 10_000_000, rounds=1))
        found += [
            Case("list-append-10m", 10_000_000 / seconds, "txn/s"),
            Case("list-append-10m-memory", peak / _GB, "GB"),
        ]
    return found


def _lists_s(n: int, rounds: int = 2, **shape: int) -> float:
    txns = list_append_history(n, **shape)
    return best_s(lambda: [ListAppend().judge(txns, deadline_ns(600))], rounds=rounds)

"""The checker of Kafka transactions finds violations, both in histories and on a deliberately broken broker."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from in_process_log import load_one_node

from outlast._internal.base.clock import deadline_ns
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.history import FinalRead, History
from outlast._internal.results.history.sketch import sketch
from outlast._internal.systems.generic.workloads.log import contents_of
from outlast._internal.systems.kafka.log_copies import copy_of
from outlast._internal.systems.kafka.transaction_checker import LogTransactions
from raftlog.store.transaction_index import TransactionIndex
from raftlog.store.transactions import TransactionalId, Transactions

WORKLOAD = "log-transactions"
END = Transactions._end


def op(event: str, number: int, partitions: Sequence[int] = (0,), **told: Any) -> str:
    return f"{event} {WORKLOAD} {json.dumps({'number': number, 'partitions': partitions, **told})}"


def judge(
    ops: Sequence[str], first: Sequence[int], second: Sequence[int] = (), copied: Sequence[int] = ()
) -> Finding:
    """Check a history of two partitions.

    Args:
        first, second: The contents of the partitions, from offset 0.
        copied: The numbers in the first partition that have a copy.
    """
    logs = first, second, [copy_of(number, 0, 2) for number in copied]
    read = {at: (np.array(log, dtype=np.int64), np.arange(len(log))) for at, log in enumerate(logs)}
    history = History(sketch("\n".join(ops)), final=FinalRead("", 0, 0, 0, contents_of(read, WORKLOAD), ()))
    return LogTransactions().check(history, deadline_ns(10))


ONE, TWO = op("0 does", 1), op("1 does", 2)


def polls(start: int, after: int, *messages: tuple[int, int], event: str = "2 fails", number: int = 9) -> str:
    return op(event, number, (), poll=[0, start, after, messages])


def test_transactions_in_doubt_may_be_present_or_absent() -> None:
    ops = [
        op("0 does", 1, (0, 1), offsets=[0, 0]),
        op("1 maybe", 2, (0, 1)),
        op("3 maybe", 3, (0, 1)),
        op("0 fails", 4, (0, 1), offsets=[7]),
        polls(0, 1, (0, 1), number=7),
        polls(0, 1, (0, 1), event="4 maybe", number=8),
        polls(1, 2, (1, 2), event="2 does"),
    ]
    found = judge(ops, [1, 2], [1, 2], copied=[1, 2])
    assert found.verdict is Verdict.PASS, found.summary


@pytest.mark.parametrize(
    ("anomalies", "ops", "read"),
    [
        ({"lost": 1}, [ONE, TWO], [[1]]),
        ({"torn": 1}, [op("0 does", 1, (0, 1))], [[1], []]),
        ({"torn": 1}, [ONE, op("1 maybe", 2, (0, 1))], [[1], [2]]),
        ({"duplicate": 1}, [ONE], [[1, 1]]),
        ({"aborted-read": 1}, [ONE, op("1 fails", 2)], [[1, 2]]),
        ({"aborted-read": 1}, [ONE, op("1 maybe", 2), polls(1, 2, (1, 2))], [[1]]),
        ({"phantom": 1}, [ONE], [[1], [1]]),
        ({"phantom": 1}, [ONE, polls(1, 2, (1, 5))], [[1]]),
        ({"phantom": 1}, [ONE], [[1], [], [5]]),
        ({"moved": 1}, [op("0 does", 1, offsets=[3])], [[1]]),
        ({"moved": 1}, [ONE, polls(3, 4, (3, 1))], [[1]]),
        ({"reordered": 1}, [ONE, TWO], [[2, 1]]),
        ({"nonmonotonic-send": 1, "reordered": 1}, [ONE, op("0 does", 2)], [[2, 1]]),
        ({"nonmonotonic-poll": 1}, [ONE, TWO, polls(0, 2, (1, 2), (0, 1))], [[1, 2]]),
        (
            {"nonmonotonic-poll": 1},
            [ONE, polls(0, 1, (0, 1), event="2 does", number=8), polls(0, 1, (0, 1))],
            [[1], [], [1]],
        ),
        ({"poll-skip": 1}, [ONE, TWO, polls(0, 2, (1, 2))], [[1, 2]]),
        ({"copied-twice": 1}, [ONE], [[1], [], [1, 1]]),
        ({"not-copied": 1}, [ONE, TWO], [[1, 2], [], [2]]),
        ({"not-copied": 1}, [ONE, polls(0, 1, (0, 1), event="2 does")], [[1]]),
    ],
)
def test_each_anomaly_is_named(anomalies: Mapping[str, int], ops: list[str], read: list[list[int]]) -> None:
    found = judge(ops, *read)
    assert found.verdict is Verdict.FAIL
    assert dict(found.anomalies) == anomalies


def test_a_run_that_committed_or_consumed_nothing_proves_nothing() -> None:
    assert judge([op("0 fails", 1)], []).verdict is judge([ONE], [1]).verdict is Verdict.INVALID


def load(folder: Path) -> Finding:
    history = load_one_node(
        folder, WORKLOAD, lambda node: node.controller.ready_loop.applied > 1200, params={"partitions": 4}
    )
    return LogTransactions().check(history, deadline_ns(10))


def test_a_sound_broker_passes(tmp_path: Path) -> None:
    found = load(tmp_path)
    assert found.verdict is Verdict.PASS, found.summary


def aborts_one_partition(
    self: Transactions, held: TransactionalId, term: int, at_ms: int, *, commit: bool
) -> None:
    if (whole := held.open) is not None and {("t", 0), ("t", 1)} <= whole.partitions:
        whole.partitions.remove(("t", 0))
        held.open = type(whole)(0, 0, partitions={("t", 0)})
        END(self, held, term, at_ms, commit=False)
        held.open = whole
    END(self, held, term, at_ms, commit=commit)


def commits_offsets_anyway(
    self: Transactions, held: TransactionalId, term: int, at_ms: int, *, commit: bool
) -> None:
    for group, offsets in held.open.offsets.items() if held.open else ():
        self._consumers.store(group, offsets)
    END(self, held, term, at_ms, commit=commit)


def forgets_offsets(
    self: Transactions, held: TransactionalId, term: int, at_ms: int, *, commit: bool
) -> None:
    if held.open is not None and held.open.index % 3 == 0:
        held.open.offsets.clear()
    END(self, held, term, at_ms, commit=commit)


@pytest.mark.parametrize(
    ("anomaly", "owner", "name", "bug"),
    [
        ("torn", Transactions, "_end", aborts_one_partition),
        ("aborted-read", TransactionIndex, "aborted_at", lambda *_: None),
        ("aborted-read", TransactionIndex, "decided_end", lambda _, end: end),
        ("not-copied", Transactions, "_end", commits_offsets_anyway),
        ("copied-twice", Transactions, "_end", forgets_offsets),
    ],
)
def test_a_planted_bug_is_found(
    anomaly: str,
    owner: type,
    name: str,
    bug: Callable[..., Any],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(owner, name, bug)
    found = load(tmp_path)
    assert found.verdict is Verdict.FAIL
    assert found.anomalies.get(anomaly), found.summary

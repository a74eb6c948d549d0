"""Reports explain each anomaly, and say so if the isolation level allows it."""

from __future__ import annotations

import pytest

from outlast._internal.base.clock import deadline_ns
from outlast._internal.results.checkers.transactions.check import ListAppend
from outlast._internal.results.history.history import History
from outlast._internal.results.history.sketch import sketch
from outlast._internal.results.report.findings import CheckResult

SKEW = '0 invoke txn\n1 invoke txn\n0 ok txn [["r","x",[]],["append","y",1]]\n1 ok txn [["r","y",[]],["append","x",2]]'


@pytest.mark.parametrize(
    ("level", "allowed"),
    [("snapshot-isolation", "all of them are allowed at snapshot-isolation"), ("serializable", "")],
)
def test_anomalies_are_explained_and_marked_as_allowed_in_a_pass(level: str, allowed: str) -> None:
    result = CheckResult.of(ListAppend(level).check(History(sketch(SKEW)), deadline_ns(20)))
    document = result.to_document()
    assert result.allowed == allowed
    assert document["consistency"] == level
    explained = document["explained"]
    assert isinstance(explained, dict)
    assert str(explained["G2-item"]).startswith("write skew")
    assert CheckResult.from_document(document) == result

"""What etcd's responses and errors prove about a read or a write."""

from __future__ import annotations

from typing import Any
from unittest.mock import AsyncMock, MagicMock, Mock

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ClusterError
from outlast._internal.drill.workloads.base import Invocation
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.interfaces import http
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.op import Outcome
from outlast._internal.systems.etcd import exporter, suite
from outlast._internal.systems.etcd.client import EtcdLog
from outlast._internal.systems.etcd.cluster import EtcdCluster


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        ("mvcc: database space exceeded", Outcome.INFO),
        ("request timed out", Outcome.INFO),
        ("leader changed", Outcome.INFO),
        ("too many requests", Outcome.FAIL),
        ("request is too large", Outcome.FAIL),
    ],
)
async def test_only_a_write_refused_before_it_was_proposed_has_failed(error: str, outcome: Outcome) -> None:
    class Refusing(EtcdLog):
        async def post(self, path: str, body: object) -> tuple[int, dict[str, Any], str]:
            return 429, {"error": f"etcdserver: {error}"}, "n1"

    reply = await Refusing(WorkerConfig("w", "", "127.0.0.1:1", 1), 0).call(Invocation(1, ()))
    assert reply.outcome is outcome


@pytest.mark.parametrize(
    ("answer", "verdict"),
    [(None, Verdict.FAIL), ("old", Verdict.FAIL), (ClusterError("no quorum"), Verdict.PASS)],
)
async def test_a_partitioned_member_passes_only_if_it_serves_no_read(
    monkeypatch: pytest.MonkeyPatch, answer: object, verdict: Verdict
) -> None:
    cluster = Mock(EtcdCluster, get_key=AsyncMock(side_effect=[answer, "new", "new", "new"]))
    cluster.spec = load_cluster("etcd")
    monkeypatch.setattr(suite, "injected", MagicMock())
    monkeypatch.setattr(suite, "wait_until_ready", AsyncMock())
    no_stale_read, _ = await suite._value_after_partition(Mock(cluster=cluster))
    assert no_stale_read.verdict is verdict


async def test_a_key_whose_value_etcd_omits_is_empty(monkeypatch: pytest.MonkeyPatch) -> None:
    answer = Mock(status=200, body={"kvs": [{"key": "YS9i"}]})  # a/b
    monkeypatch.setattr(http, "request", AsyncMock(return_value=answer))
    assert await exporter.get_prefix([Mock()], "a/", 1) == {"b": ""}

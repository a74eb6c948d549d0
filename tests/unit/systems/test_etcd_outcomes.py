"""Which of etcd's errors prove that a write was not stored."""

from __future__ import annotations

from typing import Any

import pytest

from outlast.history.op import Outcome
from outlast.plugins.etcd.client import EtcdLog
from outlast.workloads.base import Invocation
from outlast.workloads.config import WorkerConfig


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

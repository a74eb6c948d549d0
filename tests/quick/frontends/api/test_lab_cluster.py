"""The handle of a lab, on a fake cluster."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

from outlast._internal.base.config import load_cluster
from outlast._internal.frontends.api.base import Limits
from outlast._internal.frontends.api.lab_cluster import OwnCluster
from outlast._internal.lab.clusters import operation


def test_a_restart_waits_as_long_as_the_limits_state(monkeypatch):
    wait = AsyncMock()
    monkeypatch.setattr(operation, "wait_until_ready", wait)
    spec = load_cluster("patroni", ())
    running = AsyncMock(spec=operation.Restartable)
    running.spec, running.view = spec, AsyncMock()
    running.lab = SimpleNamespace(hosts={})
    handle = SimpleNamespace(
        spec=spec, running=running, limits=Limits(ready_s=7), _runner=asyncio, _say=print
    )
    OwnCluster.restart(handle)
    wait.assert_awaited_with(running, 7)

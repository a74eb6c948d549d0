"""Commits that no standby confirms do not hold back the verdict on a cluster that has not recovered."""

import itertools
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.base import timeout_scaling
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.lab.interfaces import wait
from outlast._internal.postgres.clients import sql_final_read


@pytest.mark.parametrize(("recovered", "waited_s"), [(False, 10), (True, 480)])
async def test_a_busy_machine_extends_the_wait_only_after_a_recovery(monkeypatch, recovered, waited_s):
    monkeypatch.setattr(timeout_scaling, "factor", lambda: 8.0)
    monkeypatch.setattr(wait, "now_ns", itertools.count(wait.now_ns(), 3600 * NS_PER_S).__next__)
    monkeypatch.setattr(sql_final_read, "HasServers", Mock)
    connection = AsyncMock()
    connection.execute.return_value.fetchone.return_value = (2,)
    cluster = Mock(
        view=AsyncMock(return_value=SimpleNamespace(primary="n2")), connect=AsyncMock(return_value=connection)
    )
    with pytest.raises(ClusterError, match=f"after {waited_s} s .* 2 commits are still waiting on n2"):
        await sql_final_read.SqlFinalRead(cluster, [], recovered=recovered).read()

"""Commits that no standby confirms hold back the verdict only while a standby makes progress."""

import itertools
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from outlast._internal.base import timeout_scaling
from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError
from outlast._internal.postgres.clients import sql_final_read

pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.mark.parametrize(
    ("recovered", "is_advancing", "waited_s"), [(False, True, 10), (True, True, 480), (True, False, 60)]
)
async def test_a_busy_machine_extends_the_wait_only_while_a_recovered_standby_advances(
    monkeypatch, caplog, recovered, is_advancing, waited_s
):
    monkeypatch.setattr(timeout_scaling, "factor", lambda: 8.0)
    monkeypatch.setattr(sql_final_read, "HasServers", Mock)
    connection = AsyncMock()
    connection.execute.return_value.fetchone.return_value = (2,)
    connection.execute.return_value.fetchall.side_effect = itertools.count(step=int(is_advancing))
    cluster = Mock(
        view=AsyncMock(return_value=SimpleNamespace(primary="n2")), connect=AsyncMock(return_value=connection)
    )
    began_ns = now_ns()
    with pytest.raises(ClusterError, match="2 commits are still waiting on n2"):
        await sql_final_read.SqlFinalRead(cluster, [], recovered=recovered).read()
    assert seconds_between(began_ns, now_ns()) == pytest.approx(waited_s, rel=0.03)
    assert caplog.text.count("the final read waits") == (0 if is_advancing else 1)

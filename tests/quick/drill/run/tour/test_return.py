"""A lost host comes back and rejoins the cluster."""

from unittest.mock import AsyncMock

import pytest
from toured_cluster import (
    OperatedCluster,
    TouredCluster,
    takeover,
)

from outlast._internal.base.errors import ClusterError

pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.mark.parametrize(
    ("mistake", "reason"),
    [
        (
            {"frozen": {"db1"}},
            "db1 did not rejoin db3 after it had diverged: it does not replay new writes. See db1/",
        ),
        (
            {"rebuild_error": ClusterError("no copy")},
            "db1 did not rejoin db3 after it had diverged: no copy. See db1/",
        ),
        ({"missing": "no etcd"}, "the cluster was not healthy after db1 came back: no etcd"),
        ({"is_blocked": True}, "the clients could not write after db1 came back"),
    ],
)
async def test_a_host_that_does_not_come_back_in_full_fails(mistake, reason):
    step = await takeover(OperatedCluster().after("undo off db1", **mistake))
    assert step.failed == {"db1 rejoins": reason}
    assert step.has_timed_out == ("is_blocked" not in mistake)
    assert step.labels == ({} if "missing" in mistake else {"db1 rejoins": "under db3"})


async def test_a_failback_that_strands_the_clients_is_waited_for():
    step = await takeover(TouredCluster(failback_s=6).after("undo off db1", 5.5, is_blocked=True))
    assert (set(step.failed), round(step.took_s)) == ({"db1 rejoins"}, 22)


@pytest.mark.parametrize("crashed", ["db1", "db2"])
async def test_a_host_that_has_exited_is_not_waited_for(crashed):
    cluster = TouredCluster(exited_hosts=AsyncMock(return_value={crashed}))
    step = await takeover(cluster.after("undo off db1", crashed={crashed}))
    assert (set(step.failed), round(step.took_s)) == ({"db1 rejoins"}, 4)


async def test_a_primary_that_did_not_diverge_has_not_proved_that_it_rejoins():
    step = await takeover(TouredCluster().after("cut db3", cut={"db2"}))
    assert step.untested == {"db1 rejoins": "db1 came back, but it had not diverged"}
    assert step.duties["db1 rejoins"].is_testable


async def test_a_rejoin_is_untestable_where_the_primary_may_not_diverge():
    step = await takeover(TouredCluster(), diverges=False, divergence_obstacle="not allowed")
    assert step.untested == {"db1 rejoins": "db1 came back, but was not made to diverge: not allowed"}
    assert step.untestable == {"db1 rejoins"}


async def test_a_rebuild_by_outlast_is_labelled():
    step = await takeover(OperatedCluster())
    assert step.labels == {"db1 rejoins": "by an operator"}
    assert step.proved["db1 rejoins"].endswith(
        "diverged; rejoining is an operator's job here, so Outlast did it"
    )


async def test_a_node_that_only_the_users_operator_may_rebuild_is_untestable():
    step = await takeover(OperatedCluster(runbook=lambda: None))
    assert step.untested == {"db1 rejoins": "only your operator may bring db1 back"}
    assert step.untestable == {"db1 rejoins"}

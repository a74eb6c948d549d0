"""A step of the tour moves the primary to the node that it tests."""

import pytest
from toured_cluster import (
    PGBOUNCER,
    TouredCluster,
    run_step,
    takeover,
)

from outlast._internal.base.errors import StalledError

pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.mark.parametrize(("move", "event"), [("switchover", "switchover db1"), ("loss", "off db1")])
async def test_the_primary_is_moved_first_and_the_manager_gets_time_to_settle(move, event):
    cluster = TouredCluster(PGBOUNCER)
    step = await run_step(cluster, "loss", on="etcd1", primary="db3", move=move, steering="lag")
    assert (step.verdict, cluster.times_s[event]) == ("pass", 1)
    assert {"db2 follows", "db3 pgbouncer serves"} <= set(step.proved)
    assert cluster.times_s["off etcd1"] - cluster.times_s["db3 leads"] == pytest.approx(2, abs=0.1)


async def test_a_successor_that_was_not_steered_takes_over_in_a_switchover():
    step = await takeover(TouredCluster(), steering="none")
    assert step.proved["db3 takes over"] == "the manager elected db2, so db3 took over in a switchover"
    assert (step.verdict, step.labels) == ("pass", {"db3 takes over": "by switchover"})
    assert step.duties["db3 takes over"].downtime_s == 0


async def test_without_steering_or_switchovers_a_takeover_cannot_be_tested():
    step = await takeover(TouredCluster(), steering="none", move="loss")
    assert step.untestable == {"db3 takes over"}
    assert "the manager prefers db2" in step.untested["db3 takes over"]
    step = await run_step(TouredCluster(), "loss", primary="db3", move="loss")
    assert (step.verdict, step.ending) == ("unknown", "db3 could not be made the primary")


@pytest.mark.parametrize(
    ("mistake", "reason"),
    [
        ({"favourite": "db3"}, "db3 took over in a switchover that was meant for db2"),
        ({"switchover_error": StalledError("hung")}, "db2 did not take over from db1 in a switchover: hung"),
    ],
)
async def test_a_node_that_a_switchover_does_not_promote_fails(mistake, reason):
    step = await takeover(TouredCluster(**mistake), primary="db2")
    assert step.failed == {"db2 takes over": f"{reason}. See db2/election"}
    assert step.ending == "db2 could not be made the primary"


async def test_the_clients_must_write_after_a_switchover():
    step = await takeover(TouredCluster().after("db2 leads", is_blocked=True), primary="db2")
    assert step.failed == {"db2 takes over": "db2 was promoted, but the clients could not write within 10 s"}
    assert step.ending == "the clients cannot write to db2"

"""The tour holds the other standbys back, so that the chosen one is elected."""

import pytest
from toured_cluster import (
    RECOVERY_S,
    OperatedCluster,
    TouredCluster,
    takeover,
)

from outlast._internal.base.clock import now_ns

pytestmark = pytest.mark.usefixtures("virtual_clock")


@pytest.mark.parametrize(
    ("options", "events"),
    [
        ({"diverges": False}, ["pause", "cut db2"]),
        ({"is_cautious": True}, ["pause", "cut db2", "cut db3"]),
        ({"is_cautious": True, "diverges": False}, []),
        ({"steering": "none"}, ["pause", "cut db3,db2"]),
        ({"steering": "detach"}, ["pause", "cut db3,db2"]),
    ],
)
async def test_a_step_cuts_only_what_it_needs_and_may(options, events):
    cluster = TouredCluster()
    assert (await takeover(cluster, **options)).verdict == "pass"
    assert cluster.events[: cluster.events.index("off db1")] == events


async def test_an_only_standby_needs_no_steering():
    cluster = TouredCluster(nodes=("db1", "db3"))
    assert (await takeover(cluster)).verdict == "pass"
    assert cluster.events[:3] == ["pause", "cut db3", "off db1"]


@pytest.mark.parametrize(
    ("options", "event"), [({}, "pause"), ({"primary": "db3", "successor": "db1"}, "switchover db1")]
)
async def test_a_node_is_made_synchronous_before_it_is_promoted(options, event):
    cluster = TouredCluster(sync="on")
    step = await takeover(cluster, steering="synchronous", **options)
    assert cluster.events[:4] == ["cut db2", "disconnect synchronous", "undo cut db2", event]
    assert (step.verdict, step.labels, step.pauses_s[0]) == ("pass", {}, (1, 1))
    assert cluster.times_s[event] == pytest.approx(3.05)


async def test_a_synchronous_successor_must_not_be_passed_over():
    cluster = TouredCluster(sync="on", synchronous="db3", favourite="db2")
    step = await takeover(cluster, steering="synchronous")
    assert "had the most WAL" in step.failed["db3 takes over"]
    assert cluster.events[0] == "pause"


@pytest.mark.parametrize(("is_cautious", "until_s"), [(False, 6), (True, 66)])
async def test_no_standby_is_disconnected_for_a_node_that_replicates_through_it(is_cautious, until_s):
    cluster = TouredCluster(sync="on", frozen={"db3"})
    step = await takeover(cluster, steering="synchronous", is_cautious=is_cautious)
    assert "disconnect synchronous" not in cluster.events
    assert step.pauses_s == [(1, until_s)]


@pytest.mark.parametrize(("recorded_s", "off_s"), [(12, 12), (1000, RECOVERY_S)])
async def test_the_primary_is_lost_only_after_the_manager_has_recorded_its_standby(recorded_s, off_s):
    cluster = TouredCluster(sync="on")

    async def unrecorded():
        return "not yet" if cluster.seconds(now_ns()) < recorded_s else ""

    cluster.unrecorded_sync_standbys = unrecorded
    assert (await takeover(cluster, steering="synchronous")).verdict == "pass"
    assert off_s <= cluster.times_s["off db1"] <= off_s + 5


async def test_the_manager_settles_only_once_a_standby_is_synchronous():
    cluster = (
        TouredCluster(sync="on").after("db2 leads", synchronous=None).after("db2 leads", 9, synchronous="db3")
    )
    assert (await takeover(cluster, primary="db2")).verdict == "pass"
    assert 11 <= cluster.times_s["off db2"] <= 12


async def test_a_hidden_synchronous_state_hinders_only_the_steering():
    step = await takeover(TouredCluster(sync="on", hidden={"sync"}), steering="synchronous")
    assert step.ending == "Outlast cannot see which standby is synchronous; grant pg_monitor to its login"
    assert step.verdict == "unknown"
    step = await takeover(TouredCluster(sync="on", hidden={"sync"}), primary="db2", successor="db1")
    assert step.verdict == "pass"


async def test_the_standbys_that_a_proxy_prefers_are_detached_and_attached_again():
    cluster = OperatedCluster()
    assert (await takeover(cluster, steering="detach")).verdict == "pass"
    assert cluster.events[:6] == ["pause", "cut db2", "disconnect all", "detach db2", "cut db3", "off db1"]
    assert cluster.events[-2:] == ["rebuild db1 from db3", "attach db1,db2"]


async def test_a_standby_that_stays_detached_is_not_overlooked():
    step = await takeover(OperatedCluster().after("attach db1,db2", unattached={"db2"}), steering="detach")
    assert step.failed["db1 rejoins"].endswith("the proxy has db2 detached")

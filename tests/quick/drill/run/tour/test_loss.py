"""The cluster works without some of its hosts."""

from unittest.mock import patch

import pytest
from toured_cluster import (
    HAPROXY,
    TouredCluster,
    run_step,
)
from waiting import delay

from outlast._internal.base.config.tour import WriteCarrier
from outlast._internal.base.errors import HostError
from outlast._internal.drill.run.tour import faults
from outlast._internal.drill.run.unaided import ClientRecovery

pytestmark = pytest.mark.usefixtures("virtual_clock")
PAIR = WriteCarrier(program="haproxy", hosts=("db2", "db3"))


async def test_a_standby_stays_away_for_the_planned_time_and_rejoins():
    cluster = TouredCluster(PAIR)
    step = await run_step(cluster, "loss", on="db3")
    assert step.proved == {
        "db3 loss is survived": "the cluster worked without db3",
        "db3 rejoins": "db3 replayed a new write of db1 after it was away",
        "db2 haproxy serves": "haproxy on db2 carried writes to db1",
    }
    assert (step.verdict, cluster.times_s) == ("pass", {"off db3": 1, "undo off db3": 6})


async def test_the_loss_of_two_hosts_is_a_duty_of_the_cluster():
    step = await run_step(TouredCluster(), "loss", on="db1,etcd1", primary="db1")
    assert step.duties["cluster 2 hosts' loss is survived"].downtime_s == pytest.approx(3, abs=0.11)
    assert step.proved["etcd1 rejoins"] == "etcd1 started its programs when it booted"
    assert "db3 follows" in step.proved
    assert (step.verdict, step.untestable) == ("pass", {"db1 rejoins"})


@pytest.mark.parametrize(
    ("delay_s", "mistake", "trouble"),
    [
        (0, {"is_blocked": True}, "the clients could not write within 10 s"),
        (4, {"is_blocked": True}, "the clients could not write within 10 s"),
        (4, {"leader": None}, "the clients could not write within 10 s"),
        (4, {"timeline": 2}, "the primary db1 stepped down"),
        (0, {"switchover_error": HostError("no DCS")}, "the manager could not change the primary: no DCS"),
    ],
)
async def test_a_loss_that_is_not_survived_fails(delay_s, mistake, trouble):
    cluster = TouredCluster().after("off etcd1", delay_s, **mistake)
    step = await run_step(cluster, "loss", on="etcd1", switches_over=True)
    assert step.failed == {"etcd1 loss is survived": f"without etcd1, {trouble}"}
    assert list(step.labels.values()) == (["under db1"] if "is_blocked" in mistake else [])


async def test_a_switchover_shows_that_the_dcs_still_works():
    step = await run_step(TouredCluster(), "loss", on="etcd1", switches_over=True)
    assert (step.verdict, "db1 follows" in step.proved) == ("pass", True)
    cluster = TouredCluster().after("db2 leads", is_blocked=True)
    step = await run_step(cluster, "loss", on="etcd1", switches_over=True)
    assert (
        step.failed["etcd1 loss is survived"]
        == "without etcd1, the clients could not write after a switchover"
    )
    assert set(step.failed) == {"etcd1 loss is survived", "db2 takes over", "etcd1 rejoins"}


@pytest.mark.parametrize(
    ("heal", "effect", "healed_s", "ended_s"),
    [
        (5, {}, 6, 8),
        (1, {}, 4, 6),
        ("after_failover", {"leader": "db1"}, 5, 7),
        (1, {"is_blocked": True}, 13, 15),
    ],
)
async def test_a_plain_fault_lasts_until_it_is_due_and_the_clients_write(heal, effect, healed_s, ended_s):
    cluster = TouredCluster(HAPROXY).after("off db1", **effect)
    step = await run_step(cluster, "fault", on="db1", heal=heal)
    assert (step.verdict, step.duties) == ("pass", {})
    assert (round(cluster.times_s["undo off db1"]), round(step.took_s)) == (healed_s, ended_s)


async def test_a_plain_fault_does_not_wait_for_clients_that_an_isolated_backup_has_taken():
    cluster = TouredCluster(HAPROXY).after("off db3", extra_holders={"db3"}, is_blocked=True)
    await run_step(cluster, "fault", on="db3")
    assert cluster.times_s["undo off db3"] == 8


async def test_a_fault_with_the_worst_timing_waits_for_that_moment():
    cluster = TouredCluster()
    with patch.object(faults, "wait_for_worst_moment", autospec=True) as wait:
        await run_step(cluster, "fault", on="db1", worst_timing=True)
    assert wait.await_args.args[0] is cluster
    assert all(wait.await_args.args)
    assert wait.await_args.kwargs == {"is_first": True}


@pytest.mark.parametrize("kind", ["fault", "loss"])
async def test_a_fault_is_not_healed_before_the_clients_service_is_steady(kind, monkeypatch):
    async def become_steady(_clients, _faults):
        await delay(20)
        return True

    monkeypatch.setattr(ClientRecovery, "wait_until_steady", become_steady)
    cluster = TouredCluster()
    await run_step(cluster, kind, on="db3")
    assert round(cluster.times_s["undo off db3"]) == 26


async def test_without_switchovers_a_step_gets_its_primary_by_a_power_off():
    cluster = TouredCluster()
    step = await run_step(cluster, "loss", on="etcd1", primary="db2", move="loss", steering="lag")
    assert [event for event in cluster.events if event.startswith("off")] == ["off db1", "off etcd1"]
    assert (step.failed, cluster.leader) == ({}, "db2")

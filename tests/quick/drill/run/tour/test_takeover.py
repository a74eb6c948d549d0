"""A standby takes over, and the others follow it."""

from unittest.mock import AsyncMock

import pytest
from toured_cluster import (
    HAPROXY,
    PGBOUNCER,
    PGPOOL,
    OperatedCluster,
    TouredCluster,
    takeover,
)

from outlast._internal.base.config.tour import WriteCarrier
from outlast._internal.lab.interfaces.hops import StuckHop

pytestmark = pytest.mark.usefixtures("virtual_clock")


async def test_a_sound_cluster_proves_every_duty():
    cluster = TouredCluster(HAPROXY, PGBOUNCER)
    step = await takeover(cluster)
    assert (step.verdict, step.labels, step.has_timed_out) == ("pass", {}, False)
    assert step.proved == {
        "db3 takes over": "db3 took over by itself when db1 was lost",
        "db1 loss is survived": "the cluster worked without db1",
        "db2 follows": "db2 replayed a write of the new primary db3",
        "db1 rejoins": "db1 replayed a new write of db3 after it had diverged",
        "db1 haproxy serves": "haproxy on db1 carried writes to db3",
        "db2 haproxy serves": "haproxy on db2 carried writes to db3",
        "db3 pgbouncer serves": "pgbouncer on db3 carried writes to db3",
    }
    assert cluster.events[:4] == ["pause", "cut db2", "cut db3", "off db1"]
    assert step.pauses_s == [(1, 1)]


@pytest.mark.parametrize("fault", ["host_power_off", "host_shutdown"])
@pytest.mark.parametrize("failover_s", [3.4, 20])
async def test_a_takeover_records_its_downtime_even_past_the_limit(fault, failover_s):
    step = await takeover(TouredCluster(failover_s=failover_s), fault=fault)
    assert step.verdict == "pass"
    assert failover_s <= step.duties["db3 takes over"].downtime_s <= failover_s + 1


async def test_the_commits_of_a_primary_that_is_shutting_down_do_not_end_the_downtime():
    cluster = TouredCluster().after("shutdown db1", leader="db1", favourite="db3")
    step = await takeover(cluster, fault="host_shutdown")
    assert step.duties["db3 takes over"].downtime_s >= 3


async def test_the_clients_may_return_as_late_as_the_timeouts_allow():
    cluster = TouredCluster().after("off db1", is_blocked=True).after("off db1", 20.4, is_blocked=False)
    assert (await takeover(cluster)).duties["db3 takes over"].downtime_s == pytest.approx(20.4, abs=0.11)


async def test_a_takeover_by_the_simulated_operator_is_labelled():
    step = await takeover(TouredCluster(operate=AsyncMock()), has_no_manager=True)
    assert step.labels == {"db3 takes over": "by an operator", "db1 rejoins": "by an operator"}
    assert step.proved["db3 takes over"] == "db3 was promoted by the simulated operator when db1 was lost"


async def test_no_failover_fails_the_successor_and_the_leading_proxy():
    step = await takeover(TouredCluster(PGPOOL, failover_s=999))
    assert step.failed == {
        "db3 takes over": "db3 had not taken over 26 s after db1 was lost. See db3/election",
        "db2 pgpool fails over": "pgpool on db2 led the failover, but no standby was promoted. See db2/pgpool",
    }
    assert (step.verdict, step.ending) == ("fail", "no node took over")
    assert step.labels == {"db3 takes over": "from db1"}


async def test_a_successor_with_the_most_wal_must_not_be_passed_over():
    step = await takeover(TouredCluster(PGPOOL, favourite="db2"))
    assert step.failed == {
        "db3 takes over": "db3 had the most WAL when db1 was lost, but db2 took over. See db3/election",
        "db2 pgpool fails over": "pgpool on db2 led the failover, but it passed db3 over. See db2/pgpool",
    }
    assert "db3 follows" not in step.duties
    assert step.has_timed_out


@pytest.mark.parametrize(
    ("mistake", "trouble"),
    [
        ("frozen", "it does not replay new writes"),
        ("crashed", 'its state is "down"'),
        ("rivals", "it runs as a second primary"),
        ("hidden", "db2 refuses the login"),
        ("unattached", "the proxy has db2 detached"),
    ],
)
async def test_a_standby_that_does_not_follow_fails(mistake, trouble):
    step = await takeover(OperatedCluster(PGPOOL).after("off db1", **{mistake: {"db2"}}))
    assert step.failed == {
        "db2 follows": f"db2 did not follow db3 within 20 s: {trouble}. See db2/",
        "db2 pgpool fails over": "pgpool on db2 led the failover, but a standby did not follow db3. See db2/pgpool",
    }
    assert (step.labels["db2 follows"], step.ending) == ("under db3", "the cluster is not healthy")
    assert 24 <= step.took_s <= 26


@pytest.mark.parametrize(
    ("hop", "blamed"),
    [
        (None, "db3 takes over"),
        (StuckHop("db2", "haproxy", "Stuck."), "db2 haproxy serves"),
        (StuckHop("db2", "haproxy", "Stuck.", "address-kept"), "db2 haproxy hands over"),
        (StuckHop("db2", "postgres", "Stuck.", "commit-waits"), "db2 follows"),
        (StuckHop("db3", "postgres", "Stuck.", "commit-waits"), "db3 takes over"),
        (StuckHop("db2", "postgres", "Stuck."), "db3 takes over"),
    ],
)
async def test_clients_that_cannot_write_fail_the_part_at_which_they_are_stuck(hop, blamed):
    step = await takeover(TouredCluster(HAPROXY, hop=hop).after("off db1", is_blocked=True))
    reason = "db3 was promoted, but the clients could not write within 10 s"
    assert step.failed == {blamed: f"{reason}. Stuck" if hop else reason}
    assert step.labels == ({blamed: "under db3"} if "db2" in blamed else {})
    assert "db1 loss is survived" not in step.proved
    assert (step.ending, round(step.took_s)) == ("the clients cannot write", 31)


@pytest.mark.parametrize(("problem", "others"), [("commit-waits", []), ("fails", ["db3 takes over"])])
async def test_a_primary_is_not_blamed_for_waiting_for_a_failed_standby(problem, others):
    cluster = TouredCluster(hop=StuckHop("db3", "postgres", "", problem))
    step = await takeover(cluster.after("off db1", is_blocked=True, frozen={"db2"}))
    assert set(step.failed) == {"db2 follows", *others}


async def test_of_two_proxies_only_the_one_that_was_left_is_credited():
    step = await takeover(TouredCluster(WriteCarrier(program="haproxy", hosts=("db1", "db2"))))
    assert [name for name in step.proved if "haproxy" in name] == ["db2 haproxy serves"]


@pytest.mark.parametrize(("host", "stop"), [("db2", "stop haproxy db2"), ("lb", "shutdown lb")])
async def test_a_lone_proxy_must_find_the_new_primary_after_a_restart(host, stop):
    proxy = WriteCarrier(program="haproxy", hosts=(host,))
    sound = await takeover(TouredCluster(PGBOUNCER, proxy))
    assert (sound.verdict, sound.pauses_s) == ("pass", [(1, 1), (4, 4)])
    step = await takeover(TouredCluster(proxy).after(stop, broken_proxies={host}))
    assert step.failed == {
        f"{host} haproxy serves": f"the clients could not write after haproxy on {host} was restarted"
    }
    assert (step.ending, list(step.labels.values())) == ("the clients cannot write", ["under db3"])


@pytest.mark.parametrize(("leader", "first_event"), [("db2", "pause"), ("db3", "stop pgpool db2")])
async def test_the_chosen_proxy_leads_the_failover(leader, first_event):
    cluster = TouredCluster(PGPOOL, preempts=False)
    step = await takeover(cluster, leader=leader)
    assert step.proved[f"{leader} pgpool fails over"] == f"pgpool on {leader} led the failover"
    assert (step.verdict, cluster.events[0]) == ("pass", first_event)


async def test_a_cautious_step_does_not_choose_the_leading_proxy():
    step = await takeover(TouredCluster(PGPOOL), leader="db3", is_cautious=True)
    assert step.untestable == {"db3 pgpool fails over"}
    assert "several other instances" in step.untested["db3 pgpool fails over"]


async def test_a_successor_that_was_not_steered_must_follow_the_elected_node():
    step = await takeover(TouredCluster().after("off db1", frozen={"db3"}), steering="none", move="loss")
    assert set(step.failed) == {"db3 follows"}


async def test_a_takeover_injects_only_the_planned_fault_if_the_successor_needs_no_steering():
    cluster = TouredCluster()
    await takeover(cluster, fault="host_shutdown", successor="db2", steering="none", diverges=False)
    assert cluster.events == ["shutdown db1", "db2 leads", "undo shutdown db1"]

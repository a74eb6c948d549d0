"""Which faults wait for the clients, and for how long."""

import asyncio
import itertools
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from histories import Story

from outlast._internal.assess.experiment import experiment_of
from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.loader import load_drill, stored_drill
from outlast._internal.base.config.writing import written_drill
from outlast._internal.base.errors import AbortedError
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.run.plan import make_plan
from outlast._internal.drill.run.unaided import ClientRecovery
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.attached import safety_limits
from outlast._internal.places.attached.spec import AbortWhen, SafetyLimits
from outlast._internal.results.checkers.availability.outage import Outage


def drill_with(entry, **keys):
    return stored_drill({"timeline": [{"at": 1, "on": "primary", **entry}], **keys}, "test")


@pytest.mark.parametrize(
    ("entry", "keys", "is_held"),
    [
        ({"fault": "host_power_off", "heal": "after_failover"}, {}, True),
        ({"fault": "process_kill"}, {}, True),
        ({"fault": "process_kill", "heal": "end"}, {}, False),
        ({"fault": "process_kill", "heal": 5}, {}, False),
        ({"fault": "process_stop"}, {}, False),
        ({"fault": "cpu_starve"}, {}, False),
        ({"fault": "process_kill", "heal": 5}, {"unaided": True}, True),
        ({"fault": "host_power_off", "heal": "after_failover"}, {"unaided": False}, False),
        ({"action": "switchover"}, {"unaided": True}, False),
    ],
)
def test_a_loss_is_held_unless_the_drill_says_when_to_heal_it(entry, keys, is_held, tmp_path):
    drill = drill_with(entry, **keys)
    assert make_plan(drill)[0].is_held is is_held
    (file := tmp_path / "drill.yaml").write_text(written_drill(drill, load_cluster("patroni")))
    assert make_plan(load_drill(file))[0].is_held is is_held


def test_an_assessment_holds_every_single_loss_but_no_blip():
    spec = load_cluster("patroni")
    held = {
        failure.drill.name: experiment_of(failure, spec, 90).drill.unaided
        for failure in system("patroni").failures(spec)
    }
    assert held["primary-power-off"] is held["standby-power-off"] is held["manager-hang"] is True
    assert held["network-blip"] is False


async def recovers(acks, limit_s):
    """The fault began a minute ago."""
    fault = SimpleNamespace(started_ns=now_ns() - 60 * NS_PER_S, details={})
    clients = ClientRecovery(
        SimpleNamespace(slack_ns=lambda _: 0, last_acks=acks, recent_history=Story([]).history),
        [Outage(limit=limit_s)],
        usual_s=30,
    )
    return await clients.before_healing(fault, [fault])


async def test_the_wait_ends_with_a_new_commit():
    assert await recovers(lambda: {"w0": now_ns()}, limit_s=10)


async def test_the_wait_fails_when_one_worker_has_been_stuck_beyond_the_limit():
    assert not await recovers(lambda: {"w0": now_ns(), "w1": now_ns() - 30 * NS_PER_S}, limit_s=10)


async def test_surviving_sessions_are_no_recovery_while_new_connections_fail():
    assert not await recovers(
        lambda: {"w0": now_ns(), "new connections": now_ns() - 30 * NS_PER_S}, limit_s=10
    )


async def test_a_held_fault_cannot_outlast_the_duration_limit_of_an_attached_cluster(monkeypatch, tmp_path):
    clock = itertools.count(step=20 * NS_PER_S)
    monkeypatch.setattr(safety_limits, "now_ns", lambda: next(clock))
    monkeypatch.setattr(safety_limits, "live_counts", lambda _folder: [SimpleNamespace(ok=1)])
    monkeypatch.setattr(safety_limits.journal, "entries", lambda _lab: ["host_power_off"])
    attached = SimpleNamespace(limits=SimpleNamespace(duration_s=10), abort_when=None)
    with pytest.raises(AbortedError, match=r"limits\.duration is 10, and the run reached 20"):
        await safety_limits._watch(SimpleNamespace(attached=attached, lab=None), tmp_path)


@pytest.mark.parametrize("is_requested", [False, True])
async def test_without_a_check_of_downtime_only_a_drill_that_asks_for_it_waits(is_requested):
    fault = SimpleNamespace(started_ns=now_ns() - 60 * NS_PER_S, details={})
    stuck = SimpleNamespace(slack_ns=lambda _: 0, last_acks=lambda: {"w0": fault.started_ns})
    clients = ClientRecovery(stuck, [], usual_s=30, is_requested=is_requested)
    assert await clients.before_healing(fault, [fault]) is not is_requested


@pytest.mark.parametrize(
    ("lag_s", "message"), [(9, "abort_when.lag is 5"), (0, "cannot enforce limits.disk_mb")]
)
async def test_a_size_query_that_times_out_turns_no_limit_off(monkeypatch, tmp_path, lag_s, message):
    async def fetch(_connection, query, _timeout_s):
        if query == safety_limits.SIZE_BYTES:
            raise TimeoutError
        return [(1,)]

    clock = itertools.count(step=5 * NS_PER_S)
    monkeypatch.setattr(safety_limits, "now_ns", lambda: next(clock))
    monkeypatch.setattr(safety_limits, "EVERY_S", 0)
    monkeypatch.setattr(safety_limits, "fetch_within", fetch)
    monkeypatch.setattr(
        safety_limits, "standby_views", AsyncMock(return_value=[SimpleNamespace(replay_lag_s=lag_s)])
    )
    cluster = SimpleNamespace(
        attached=SimpleNamespace(limits=SafetyLimits(), abort_when=AbortWhen(lag=5)),
        spec=SimpleNamespace(nodes=[SimpleNamespace(name="a")]),
        connect=AsyncMock(return_value=nullcontext()),
    )
    with pytest.raises(AbortedError, match=message):
        await asyncio.wait_for(safety_limits._watch(cluster, tmp_path), 5)

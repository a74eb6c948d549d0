"""A port that the workload does not use must also become steady while a fault lasts."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.drill.run import entry_downtime, feature_watch
from outlast._internal.lab.interfaces.base import OutageModel
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.postgres.features.entries import entry_state
from outlast._internal.results.checkers.availability.still_works import StillWorks
from outlast._internal.results.checkers.lab_differences import unless_lacking
from outlast._internal.results.history.features import FeatureKind, feature_name
from outlast._internal.results.history.history import FaultRecord
from outlast._internal.results.history.lateness import Lateness

pytestmark = pytest.mark.usefixtures("virtual_clock")

PORT = feature_name(FeatureKind.READ_PORT, "vip:5001")
LIMIT_S = 45
IS_DOWN = {
    "never": lambda _at_s: False,
    "once": lambda at_s: at_s < 4,
    "twice": lambda at_s: at_s < 4 or 7 < at_s < 10,
    "again and again": lambda at_s: at_s % 7 < 3,
}


class OnePort:
    features_wait_s = LIMIT_S
    spec = SimpleNamespace(nodes=[SimpleNamespace(name=f"db{n}") for n in "123"], dcs=[], members=list)
    view = AsyncMock(return_value=SimpleNamespace(primary="db1", nodes=[]))
    first_entry_states = AsyncMock(return_value=[])

    def __init__(self, is_down):
        self.is_down = is_down
        at_ns = now_ns()
        self.fault = FaultRecord("host_power_off", ("db3",), at_ns, at_ns, at_ns, None, True, "", {})

    async def probe(self):
        is_down = self.is_down(seconds_between(self.fault.started_ns, now_ns()))
        return entry_state(FeatureKind.READ_PORT, PORT, "closed" if is_down else "")

    def client_entries(self):
        return {PORT: ClientEntry(FeatureKind.READ_PORT, self.probe, (), sample=self.probe, route="reads")}

    async def feature_states(self):
        return [entry_state(FeatureKind.READ_PORT, PORT, "")]

    async def recheck_features(self, _wanted, _since_ns):
        return await self.feature_states()

    async def features_despite(self, _wanted, _affected):
        return [await self.probe()]


@pytest.fixture
def watch(monkeypatch):
    monkeypatch.setattr(feature_watch, "ShowsFeatures", OnePort)
    monkeypatch.setattr(feature_watch, "outage_model", lambda *_: OutageModel(LIMIT_S, ""))
    return feature_watch.FeatureWatch("direct", SimpleNamespace(lateness=lambda: Lateness((), ())))


@pytest.mark.parametrize(
    ("pattern", "state", "downtime_s"),
    [
        ("never", "proved", 0),
        ("once", "proved", 4),
        ("twice", "proved", 10),
        ("again and again", "failed", 47),
    ],
)
async def test_a_step_counts_relapses_as_one_outage(watch, pattern, state, downtime_s):
    cluster = OnePort(IS_DOWN[pattern])
    await watch.observe_before(cluster)
    async with watch.touring(cluster):
        (duty,) = await watch.duties(cluster, [cluster.fault], now_ns(), LIMIT_S)
    assert duty.state == state
    assert duty.downtime_s == pytest.approx(downtime_s, abs=3)


@pytest.mark.parametrize(("skipping_s", "state"), [(0, "failed"), (4, "proved")])
async def test_hangs_count_unless_the_route_lists_a_lost_host(watch, skipping_s, state):
    class HangingPort(OnePort):
        def client_entries(self):
            return {PORT: replace(super().client_entries()[PORT], skipping_s=skipping_s)}

        async def probe(self):
            if seconds_between(self.fault.started_ns, now_ns()) % 6 < 1:
                await asyncio.wait([asyncio.Future()], timeout=4)  # in virtual time
            return await super().probe()

    cluster = HangingPort(IS_DOWN["never"])
    await watch.observe_before(cluster)
    async with watch.touring(cluster):
        (duty,) = await watch.duties(cluster, [cluster.fault], now_ns(), LIMIT_S)
    assert duty.state == state


@pytest.mark.parametrize(("pattern", "state"), [("never", "untested"), ("again and again", "failed")])
async def test_on_a_busy_machine_slow_probes_decide_nothing_but_failed_ones_do(
    watch, monkeypatch, pattern, state
):
    class SlowPort(OnePort):
        async def probe(self):
            await asyncio.wait([asyncio.Future()], timeout=3.1)  # in virtual time
            return await super().probe()

    monkeypatch.setattr(entry_downtime, "too_busy", lambda *_: "this machine was too busy")
    cluster = SlowPort(IS_DOWN[pattern])
    await watch.observe_before(cluster)
    async with watch.touring(cluster):
        (duty,) = await watch.duties(cluster, [cluster.fault], now_ns(), LIMIT_S)
    assert duty.state == state
    finding = StillWorks().check(SimpleNamespace(features=await watch.observe_after(cluster, [])), 0)
    assert finding.verdict == {"untested": "unknown", "failed": "fail"}[state]


async def test_sparse_samples_cannot_miss_the_failures(watch, monkeypatch):
    monkeypatch.setattr(entry_downtime, "PERIOD_S_MIN", 4)
    cluster = OnePort(lambda at_s: 1 < at_s % 4 < 3 or at_s < 1)
    await watch.observe_before(cluster)
    async with watch.touring(cluster):
        (duty,) = await watch.duties(cluster, [cluster.fault], now_ns(), LIMIT_S)
    assert duty.state == "failed"


@pytest.mark.parametrize(("pattern", "lapses"), [("once", []), ("twice", []), ("again and again", [PORT])])
async def test_a_drill_records_a_port_that_keeps_failing(watch, pattern, lapses):
    cluster = OnePort(IS_DOWN[pattern])
    await watch.observe_before(cluster)
    await watch.observe_during(cluster, cluster.fault, [cluster.fault])
    record = await watch.observe_after(cluster, [cluster.fault])
    assert [state.name for state in record.lapses] == lapses


@pytest.mark.parametrize(
    ("nodes", "path", "verdict"),
    [("13", "rejoin", "fail"), ("13", "routing", "unknown"), ("123", "rejoin", "unknown")],
)
async def test_a_gap_in_rejoining_excuses_a_dead_port_only_if_a_standby_is_left(watch, nodes, path, verdict):
    cluster = OnePort(lambda _at_s: True)
    cluster.spec = SimpleNamespace(
        nodes=[SimpleNamespace(name=f"db{n}") for n in nodes], dcs=[], members=list
    )
    await watch.observe_before(cluster)
    await watch.observe_during(cluster, cluster.fault, [cluster.fault])
    record = await watch.observe_after(cluster, [cluster.fault])
    finding = StillWorks().check(SimpleNamespace(features=record), 0)
    assert unless_lacking(finding, {}, {path: "no host is backups"}).verdict == verdict


@pytest.mark.parametrize("under_fault", [True, False])
async def test_a_drill_does_not_trust_one_lucky_probe(watch, under_fault):
    cluster = OnePort(lambda at_s: at_s % 2 > 0.7)
    await watch.observe_before(cluster)
    if under_fault:
        await watch.observe_during(cluster, cluster.fault, [cluster.fault])
        cluster.is_down = IS_DOWN["never"]
    record = await watch.observe_after(cluster, [replace(cluster.fault, healed_ns=now_ns())])
    assert [state.name for state in record.lapses] == [PORT]


async def run_drill(watch, cluster, healed=lambda: None):
    """Wait 7 s for the clients and 7 s for the rejoin, and return the lapses."""
    await watch.observe_before(cluster)
    async with watch.sampling_ports(cluster):
        await asyncio.wait([asyncio.Future()], timeout=7)  # in virtual time
        await watch.observe_during(cluster, cluster.fault, [cluster.fault])
    healed()
    async with watch.sampling_ports(cluster):
        await asyncio.wait([asyncio.Future()], timeout=7)
        record = await watch.observe_after(cluster, [replace(cluster.fault, healed_ns=now_ns())])
    return [state.name for state in record.lapses]


@pytest.mark.parametrize("phase_s", [0, 1, 2, 3, 4])
@pytest.mark.parametrize("under_fault", [True, False])
async def test_a_drill_sees_a_port_that_is_up_for_most_of_each_period(watch, under_fault, phase_s):
    patterns = {under_fault: lambda at_s: (at_s + phase_s) % 5 < 0.75, not under_fault: IS_DOWN["never"]}
    cluster = OnePort(patterns[True])
    assert await run_drill(watch, cluster, lambda: setattr(cluster, "is_down", patterns[False])) == [PORT]


async def test_a_sound_port_adds_no_time_to_a_drill(watch):
    cluster = OnePort(IS_DOWN["never"])
    assert await run_drill(watch, cluster) == []
    assert seconds_between(cluster.fault.started_ns, now_ns()) == pytest.approx(14, abs=0.3)

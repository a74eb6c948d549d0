"""A step without an outage proves a port only by a steady period of close probes."""

from dataclasses import replace
from functools import partial

import pytest
from toured_cluster import TouredCluster, run_step, takeover

from outlast._internal.base.clock import now_ns
from outlast._internal.drill.run import feature_duties, feature_watch
from outlast._internal.lab.interfaces.features import ClientEntry
from outlast._internal.postgres.features.entries import entry_state
from outlast._internal.results.history.features import FeatureKind, duty_of, feature_name
from outlast._internal.results.history.history import STEADY_S

pytestmark = pytest.mark.usefixtures("virtual_clock")

PERIOD_S = 4
"""The time between the regular samples of twelve entries."""


class TwelveEntries(TouredCluster):
    """A cluster whose first entry is down at some times while db3 is off."""

    features_wait_s = 10

    def __init__(self, kind, is_down=lambda _at_s: False):
        super().__init__()
        self.kind, self.is_down = kind, is_down
        self.names = [feature_name(kind, f"vip:{5001 + number}") for number in range(12)]
        self.probes = 0
        self.feature_watch = feature_watch.FeatureWatch("direct", self)

    async def probe(self, name):
        self.probes += 1
        is_down = self.off and name == self.names[0] and self.is_down(self.seconds(now_ns()))
        return entry_state(self.kind, name, "closed" if is_down else "")

    def client_entries(self):
        probes = {name: partial(self.probe, name) for name in self.names}
        return {
            name: ClientEntry(self.kind, probe, (), sample=probe, route=name)
            for name, probe in probes.items()
        }

    async def first_entry_states(self, names):
        return [await self.probe(name) for name in names]


@pytest.fixture(autouse=True)
def _real_features(monkeypatch):
    monkeypatch.setattr(feature_watch, "ShowsFeatures", TwelveEntries)
    monkeypatch.setattr(feature_duties, "confirmation_s", lambda _limit_s: STEADY_S)  # as with usual timeouts


def is_down_between_samples(at_s):
    return 1.5 < at_s % PERIOD_S < 3.5


@pytest.mark.parametrize("kind", [FeatureKind.READ_PORT, FeatureKind.DATABASE])
@pytest.mark.parametrize("away_s", [0, 3, 15])
async def test_an_entry_that_flaps_between_the_regular_samples_fails(kind, away_s):
    cluster = TwelveEntries(kind, is_down_between_samples)
    step = await run_step(cluster, "loss", on="db3", heal=away_s)
    assert [duty.duty for duty in step.duties.values() if duty.state == "failed"] == [
        duty_of(kind, cluster.names[0]).label
    ]


async def test_a_port_that_starts_to_flap_late_in_a_fault_fails():
    cluster = TwelveEntries(FeatureKind.PORT, lambda at_s: at_s > 12 and is_down_between_samples(at_s))
    step = await run_step(cluster, "loss", on="db3", heal=23)
    assert len(step.failed) == 1


def is_down_every_other_second(at_s, phase_s):
    return (at_s + phase_s) % 2 < 1


@pytest.mark.parametrize("phase_s", [0.2, 0.7, 1.2, 1.7])
async def test_a_login_that_starts_to_flap_late_in_a_fault_fails(phase_s):
    cluster = TwelveEntries(
        FeatureKind.LOGIN, lambda at_s: at_s > 12 and is_down_every_other_second(at_s, phase_s)
    )
    step = await run_step(cluster, "loss", on="db3", heal=23)
    assert len(step.failed) == 1


@pytest.mark.parametrize("phase_s", [0.0, 0.5, 1.0, 1.5, 2.0, 2.5, 3.0, 3.5])
@pytest.mark.parametrize("away_s", [23, 24, 25, 26])
async def test_a_login_that_is_up_for_most_of_each_period_and_flaps_late_fails(phase_s, away_s):
    cluster = TwelveEntries(FeatureKind.LOGIN, lambda at_s: at_s > 12 and (at_s + phase_s) % PERIOD_S < 0.75)
    step = await run_step(cluster, "loss", on="db3", heal=away_s)
    assert len(step.failed) == 1


@pytest.mark.parametrize("kind", [FeatureKind.PORT, FeatureKind.DATABASE])
@pytest.mark.parametrize("phase_s", [0.2, 0.7, 1.2, 1.7])
async def test_an_entry_that_starts_to_flap_after_the_healing_fails(kind, phase_s):
    class FlapsAfterHealing(TwelveEntries):
        async def probe(self, name):
            has_begun = "undo off db3" in self.times_s and name == self.names[0]
            is_down = has_begun and is_down_every_other_second(self.seconds(now_ns()), phase_s)
            return entry_state(kind, name, "closed" if is_down else "")

    step = await run_step(FlapsAfterHealing(kind), "loss", on="db3", heal=7)
    assert len(step.failed) == 1


@pytest.mark.parametrize(
    ("kind", "away_s", "series"),
    [
        (FeatureKind.READ_PORT, 7, 1),
        (FeatureKind.READ_PORT, 30, 1),
        (FeatureKind.DATABASE, 7, 1),
        (FeatureKind.DATABASE, 30, 2),
    ],
)
async def test_sound_entries_cost_only_their_last_series_of_probes(kind, away_s, series):
    without_entries = await run_step(TouredCluster(), "loss", on="db3", heal=away_s)
    step = await run_step(TwelveEntries(kind), "loss", on="db3", heal=away_s)
    assert (step.failed, len(step.proved)) == ({}, len(without_entries.proved) + 12)
    assert step.took_s == pytest.approx(without_entries.took_s + series * STEADY_S, abs=0.1)


async def test_a_short_fault_lasts_until_the_steady_period_is_complete():
    cluster = TwelveEntries(FeatureKind.PORT)
    step = await run_step(cluster, "loss", on="db3", heal=3)
    assert step.failed == {}
    assert cluster.times_s["undo off db3"] - cluster.times_s["off db3"] == pytest.approx(STEADY_S, abs=1)


async def test_databases_are_not_probed_closely_throughout_a_long_fault():
    cluster = TwelveEntries(FeatureKind.DATABASE)
    await run_step(cluster, "loss", on="db3", heal=60)
    assert cluster.probes < 12 * 60


class BlocksClients(TwelveEntries):
    """A cluster whose clients cannot write while db1 is off. All entries are at their address."""

    def client_entries(self):
        return {name: replace(entry, follows_writes=True) for name, entry in super().client_entries().items()}


@pytest.mark.parametrize("kind", [FeatureKind.PORT, FeatureKind.LOGIN])
async def test_an_entry_is_not_proved_without_downtime_in_a_step_that_blocked_the_clients(kind):
    cluster = BlocksClients(kind, lambda _at_s: True)
    cluster.after("off db1", is_blocked=True).after("undo off db1", is_blocked=False)
    step = await takeover(cluster)
    dead, answering = (step.duties[f"cluster {duty_of(kind, name).label}"] for name in cluster.names[:2])
    assert dead.downtime_s == pytest.approx(
        cluster.times_s["undo off db1"] - cluster.times_s["off db1"], abs=5
    )
    assert (answering.state, answering.is_testable) == ("untested", False)

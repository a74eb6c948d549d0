"""Whole clusters under seeded faults: every invariant at every step, and nothing acked is lost.

RAFTLOG_SIM_SECONDS lengthens it: that many seconds of this machine's time, over as many seeds as fit.
A failure names its seed; `python -m raftlog.sim --seed N` replays it.
"""

from __future__ import annotations

import os
import time
from dataclasses import replace

import pytest

from raftlog.sim.environment import HARSH, UPGRADES, FaultProfile
from raftlog.sim.invariants import Violation
from raftlog.sim.simulation import VOTERS, Simulation, voters_of

PROFILES = {
    "usual": FaultProfile(),
    "harsh": HARSH,
    "wiped disks": replace(FaultProfile(), membership=0.0, wipe=0.3),
    "mixed versions": UPGRADES,
}
BUDGET_S = float(os.environ.get("RAFTLOG_SIM_SECONDS", "4"))


@pytest.mark.timeout(BUDGET_S * 3 + 120)
@pytest.mark.parametrize("profile", PROFILES.values(), ids=PROFILES.keys())
def test_no_fault_breaks_an_invariant(profile: FaultProfile) -> None:
    end = time.monotonic() + BUDGET_S / 2
    seed, acked, faults = 0, 0, 0
    while seed < len(VOTERS) or time.monotonic() < end:
        seed += 1
        simulation = Simulation(seed, voters=voters_of(seed), profile=profile)
        simulation.run(4)
        simulation.settle()
        acked += len(simulation.acked)
        faults += simulation.counts["crash"] + simulation.counts["partition"]
    assert acked > 0
    assert faults > 0


def test_a_commit_is_judged_by_the_voters_that_made_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """By the time the leader checks the commit again, a membership change may have removed its majority."""
    simulation = Simulation(1, profile=FaultProfile(compact_after=10**9))
    simulation.run(1)
    simulation.settle()
    (leader,) = (node for node in simulation.nodes.values() if node.leads)
    monkeypatch.setattr(simulation.environment, "durable_copies", lambda *_: 0)
    leader.applied -= 1
    leader._check_commit()
    del simulation.invariants.chosen[leader.core.commit_index]
    with pytest.raises(Violation, match="durability"):
        leader._check_commit()


def test_a_seed_replays_step_for_step() -> None:
    simulations = [Simulation(11), Simulation(11), Simulation(12)]
    for simulation in simulations:
        simulation.run(6)
    first, again, other = simulations
    assert first.counts == again.counts
    assert first.acked == again.acked
    assert first.invariants.digests == again.invariants.digests
    assert first.acked != other.acked


def test_the_simulation_exercises_new_commands_and_refusals_of_old_nodes() -> None:
    simulation = Simulation(6, profile=UPGRADES)
    simulation.run(5)
    assert simulation.counts["new_commands"] > 0
    assert simulation.counts["refused_as_too_old"] > 0


def test_the_simulation_exercises_reads_snapshots_and_membership_changes() -> None:
    simulation = Simulation(4, voters=5)
    simulation.run(12)
    assert simulation.counts["reads"] > 50
    assert simulation.counts["snapshots_sent"] > 0
    assert simulation.counts["change_membership"] > 0

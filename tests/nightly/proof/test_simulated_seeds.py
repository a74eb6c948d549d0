"""A hundred simulated clusters of each size go through all faults, and break none of Raft's invariants."""

from __future__ import annotations

import pytest

from raftlog.sim.environment import UPGRADES
from raftlog.sim.simulation import VOTERS, Simulation, voters_of

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("voters", sorted(set(VOTERS)))
def test_a_hundred_seeds_break_no_invariant(voters: int) -> None:
    acked = 0
    for seed in range(1, 101):
        print(f"Simulation({seed}, voters={voters})")  # shown when it fails
        simulation = Simulation(seed, voters=voters)
        simulation.run(8)
        simulation.settle()
        acked += len(simulation.acked)
    assert acked > 100


def test_a_hundred_seeds_of_mixed_versions_break_no_invariant() -> None:
    new_commands = 0
    for seed in range(1, 101):
        simulation = Simulation(seed, voters_of(seed), UPGRADES)
        simulation.run(5)
        simulation.settle()
        new_commands += simulation.counts["new_commands"]
    assert new_commands > 100

"""Hypothesis chooses the simulator's faults, and shrinks a schedule that breaks Raft to a few readable steps."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from raftlog.sim.environment import FaultProfile
from raftlog.sim.node import SimNode
from raftlog.sim.simulation import VOTERS, Simulation

NO_FAULTS = replace(FaultProfile(), fault_every_s=1e9, proposal_every_us=20_000, founded=True)
NODES = st.integers(0, max(VOTERS))
WAITS = st.sampled_from((0.5, 0.1, 0.01))
SEARCH = settings(
    stateful_step_count=12,
    deadline=None,
    derandomize=True,
    report_multiple_bugs=False,
    suppress_health_check=list(HealthCheck),
    phases=(Phase.generate, Phase.shrink),
)


class FaultSchedule(RuleBasedStateMachine):
    """Clients write and read all along, and the simulator checks its invariants at every event."""

    @initialize(voters=st.sampled_from(VOTERS), seed=st.integers(0, 9))
    def found(self, voters: int, seed: int) -> None:
        self.cluster = Simulation(seed, voters, NO_FAULTS)
        self.cluster.run(0.5)

    def node(self, rank: int) -> SimNode:
        """Return a node; 0 is the leader."""
        nodes = sorted(self.cluster.nodes.values(), key=lambda node: not node.leads)
        return nodes[rank % len(nodes)]

    @rule(rank=NODES, wait_s=WAITS)
    def crash(self, rank: int, wait_s: float) -> None:
        if (node := self.node(rank)).alive:
            node.crash()
        self.cluster.run(wait_s)

    @rule(wait_s=WAITS)
    def restart_all(self, wait_s: float) -> None:
        for node in self.cluster.nodes.values():
            node.start_if_down()
        self.cluster.run(wait_s)

    @rule(ranks=st.sets(NODES, max_size=3), wait_s=WAITS)
    def partition(self, ranks: set[int], wait_s: float) -> None:
        side, nodes = {self.node(rank).number for rank in ranks}, self.cluster.nodes
        self.cluster.environment.cut = {(a, b) for a in nodes for b in nodes if (a in side) != (b in side)}
        self.cluster.run(wait_s)

    @rule(rank=NODES, wait_s=WAITS)
    def transfer(self, rank: int, wait_s: float) -> None:
        if self.node(0).leads:
            self.node(0).transfer(self.node(rank).number)
        self.cluster.run(wait_s)

    @rule(wait_s=WAITS)
    def change_membership(self, wait_s: float) -> None:
        if self.node(0).leads:
            self.node(0).change_membership(self.cluster.rng)
        self.cluster.run(wait_s)

    @rule()
    def settle(self) -> None:
        self.cluster.settle()
        self.cluster.environment.calm = False


def search(schedules: int) -> None:
    run_state_machine_as_test(FaultSchedule, settings=settings(SEARCH, max_examples=schedules))


def test_no_schedule_breaks_raft() -> None:
    search(20)

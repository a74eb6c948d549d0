"""Elections and heartbeats in a small simulated fleet of sharded nodes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from raftlog.core import election
from raftlog.sim.fleet import Fleet, FleetPlan
from raftlog.sim.invariants import Violation

PLAN = FleetPlan(nodes=10, partitions=1_000, shards=50)


def test_every_shard_outlives_a_zone_unless_its_placement_is_blind_to_zones() -> None:
    report = Fleet(PLAN, seed=1).run()
    assert report == Fleet(PLAN, seed=1).run()
    assert report.leaders_lost
    assert report.failover_s is not None
    assert (report.elections, report.partitions_down) == (PLAN.shards + report.leaders_lost, 0)
    assert Fleet(replace(PLAN, placement="blind"), seed=1).run().partitions_down


def test_batching_sends_the_same_heartbeats_in_fewer_packets() -> None:
    batched, single = (Fleet(replace(PLAN, batched=batched), seed=2).run() for batched in (True, False))
    on_paper = 4 * 25 * PLAN.shards / PLAN.nodes  # two heartbeats and two answers a shard, 25 times a second
    assert batched.messages_per_s == pytest.approx(on_paper, rel=0.05)
    assert single.packets_per_s == pytest.approx(on_paper, rel=0.05)
    assert batched.packets_per_s < 0.5 * on_paper


def test_node_that_votes_twice_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(election, "may_vote_for", lambda raft, message: True)
    with pytest.raises(Violation, match="two leaders"):
        Fleet(FleetPlan(nodes=5, partitions=500, shards=500, batched=False), seed=1).run()

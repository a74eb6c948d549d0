"""Patroni's tags on real servers."""

from __future__ import annotations

import pytest
from program import outlast

NODES = """[
  {name: a},
  {name: b, tags: {noloadbalance: true, clonefrom: true, failover_priority: 2, sync_priority: 2}},
  {name: c, tags: {replicatefrom: b, nofailover: true, nosync: true}}
]""".replace("\n", "")


@pytest.mark.slow
def test_a_tagged_cluster_with_a_cascade_comes_up_and_is_judged() -> None:
    done = outlast("drill", "switchover", "--profile", "fast", "--set", f"nodes={NODES}", "--json")
    assert done.code == 0, done.out
    assert (done.json["acked_lost"], done.json["replicas_equal"]) == (0, True)

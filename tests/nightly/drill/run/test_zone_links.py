"""Links between zones on a real lab."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.results.history.op import Outcome

pytestmark = [pytest.mark.lab, pytest.mark.slow]

DRILL = """
workload: {append: {clients: 4, rate: 20/s}}
timeline:
  - {at: 1s, fault: net_delay, on: "link:a-b", heal: 1s, params: {delay_ms: 30}}
  - {at: 3s, fault: host_power_off, on: "zone:b", heal: 1s}
duration: 8s
"""


async def test_every_synchronous_commit_pays_the_round_trip_also_after_faults(run: Any) -> None:
    zones = "zones={a: [pg-node-1, etcd-node-1], b: [pg-node-2]}"
    link = "links.a-b={delay: 22ms, jitter: 2ms, loss: 0.1%, rate: 1gbit}"
    spec = load_cluster("patroni", ["profile=fast", "nodes=2", "sync=strict", zones, link])
    async with lifecycle.temporary(spec, "zoned", print, keep=False) as up:
        history = (await run(DRILL, on=up.cluster)).history
    assert [fault.effective for fault in history.faults] == [True, True]
    ops = history.ops
    acked = ops.outcome_is(Outcome.OK)
    assert ops.complete_ns[acked].max() > history.faults[-1].healed_ns
    assert (ops.complete_ns - ops.invoke_ns)[acked].min() >= 40e6

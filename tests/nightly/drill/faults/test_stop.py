"""A clean stop ends even when the manager does not exit."""

import random
import signal

import pytest

from outlast._internal.drill.faults import journal
from outlast._internal.drill.faults.registry import fault
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready

pytestmark = [pytest.mark.lab, pytest.mark.timeout(180)]


async def test_a_manager_that_hangs_after_its_server_has_stopped_is_killed(cluster):
    kind, rng = fault("stop_all_start_all"), random.Random(3)
    await wait_until_ready(cluster, 90)
    (node,) = await resolve("one-standby", cluster, rng)
    host = cluster.lab.hosts[node]
    await host.signal(signal.SIGSTOP, pids=await cluster.process_ids(node, "patroni"))
    await host.signal(signal.SIGQUIT, pids=await cluster.process_ids(node, "postgres"))

    async def running():
        return str(await cluster.process_ids(node, "postgres") or "")

    await wait_for(running, 20, "the server to exit")
    entry = await journal.inject(kind, cluster, (node,), {"dcs": False, "stop_s": 1}, rng)
    assert await cluster.process_ids(node, "patroni") == []
    await journal.heal(kind, cluster, entry.injection)
    entry.remove()
    await wait_until_ready(cluster, 90)

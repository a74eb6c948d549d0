"""Every fault passes ``outlast.contract.FaultContract`` on a real cluster.

The tests are parametrised over the registry, so a new fault is covered automatically, and over the runtimes.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable
from typing import Any

import pytest
from skips import cannot, require

from outlast._internal.drill.faults.base import Fault, Mechanism
from outlast._internal.drill.faults.host.host_state import bring_back
from outlast._internal.drill.faults.registry import faults
from outlast._internal.drill.faults.targets import resolve
from outlast._internal.lab.hosts import disks
from outlast._internal.lab.hosts.agent import clocks
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.hosts.runtimes import DOCKER, NETNS, RUNTIMES
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast.contract import FaultContract

pytestmark = [pytest.mark.lab, pytest.mark.timeout(240)]

WHOLE_TIMEOUT_S = 90.0

MECHANISMS = {
    "signal": "process_kill",
    "kernel's memory limit": "memory_limit",
    "kernel's freezer": "host_frozen",
    "processor time": "cpu_starve",
    "power of a host": "host_power_off",
    "power and its disk": "power_loss",
    "a full disk": "disk_full",
    "pace of a disk": "disk_slow",
    "a damaged page": "bit_flip",
    "clock": "clock_jump",
    "nftables": "net_partition",
    "packet queue": "net_delay",
    "token bucket": "net_rate",
    "closed sockets": "net_reset",
    "SQL": "backend_terminate",
    "SQL that lasts": "replay_pause",
    "the consensus store": "dcs_pause",
    "an operator": "switchover",
}
"""One fault of each mechanism; those of the archive have a lab of their own, in test_archive_faults.py."""

ELSEWHERE = (Mechanism.CERTIFICATE, Mechanism.UPGRADE)
"""These need other clusters: test_tls.py, test_upgrades.py."""

IN_CONTAINERS_TOO = ("process_kill", "host_power_off", "net_delay")
"""The faults that ``make test-all`` also runs in containers: one each for signals, power and the network."""


def cases(in_test_all: Callable[[str, str], bool], only: str = "") -> list[Any]:
    """Return each runtime with each fault. ``in_test_all`` selects the cases that ``make test-all`` runs."""
    return [
        pytest.param(
            runtime,
            one,
            id=f"{runtime}-{one.name}",
            marks=[
                *([] if in_test_all(runtime, one.name) else [pytest.mark.slow]),
                *([pytest.mark.xdist_group(runtime)] if runtime == DOCKER else []),
            ],
        )
        for runtime in RUNTIMES
        for one in faults()
        if only in ("", one.name) and one.mechanism not in ELSEWHERE
    ]


IN_TEST_ALL: dict[str, Callable[[str, str], bool]] = {
    "test_it_takes_effect_and_heals": lambda runtime, name: runtime == NETNS or name in IN_CONTAINERS_TOO,
    "test_it_reports_no_effect_before_it_acts": lambda runtime, name: (
        runtime == NETNS and name in MECHANISMS.values()
    ),
}


async def shorten_keepalive(cluster: Cluster) -> None:
    """A WAL receiver whose primary dies during the handshake waits for TCP keepalive."""
    files = [f"/proc/sys/net/ipv4/tcp_keepalive_{name}" for name in ("time", "intvl")]
    for node in cluster.spec.nodes:
        write = Program("tee", ["tee", *files], "log/tee.log")
        await cluster.lab.hosts[node.name].run(write, timeout_s=WHOLE_TIMEOUT_S, stdin=b"5")


class TestEveryFault(FaultContract):
    system, settings = "patroni", ("dcs=3",)

    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        if "contract_cluster" in metafunc.fixturenames:
            metafunc.parametrize(
                ("runtime", "contract_fault"), cases(IN_TEST_ALL[metafunc.function.__name__])
            )
        else:
            metafunc.parametrize("contract_fault", faults(), ids=lambda one: one.name)

    @pytest.fixture
    def contract_cluster(self, cluster: Cluster) -> Cluster:
        return cluster

    async def before(self, fault: Fault, cluster: Cluster) -> None:
        require(disks.unavailable() or clocks.unavailable() if fault.unavailable_reason(cluster) else None)
        cannot(fault.unavailable_reason(cluster))
        await shorten_keepalive(cluster)


@pytest.mark.parametrize(("runtime", "fault"), cases(lambda _runtime, _name: False, only="host_power_off"))
async def test_two_concurrent_healings_power_a_host_on_once(fault: Fault, cluster: Cluster) -> None:
    await wait_until_ready(cluster, WHOLE_TIMEOUT_S)
    await TestEveryFault().before(fault, cluster)
    targets = await resolve("one-standby", cluster, random.Random(7))
    await cluster.lab.hosts[targets[0]].power_off()
    await asyncio.gather(bring_back(cluster, targets), bring_back(cluster, targets))
    await wait_until_ready(cluster, WHOLE_TIMEOUT_S)

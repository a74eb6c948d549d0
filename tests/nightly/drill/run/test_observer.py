"""The observer notices promptly when a node stops responding, even if its connections stay open."""

from __future__ import annotations

import signal

import pytest

from outlast._internal.lab.clusters.observation import Observer
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.systems.patroni.cluster import PatroniCluster

pytestmark = pytest.mark.lab

SEEN_WITHIN_S = 4.0
"""Without a timeout of the observer's own, psycopg needs over eight seconds to give up on a stopped server."""


async def test_a_stopped_server_is_seen_while_its_connection_stays_open(cluster: Cluster) -> None:
    assert isinstance(cluster, PatroniCluster)
    node = cluster.spec.nodes[-1].name
    host, observer = cluster.lab.hosts[node], Observer(cluster)

    async def not_all_seen() -> str:
        return "" if observer.answering() == len(cluster.spec.nodes) else f"{observer.answering()} answer"

    async def not_seen_silent() -> str:
        seen = [one.state for one in observer.observations if (one.node, one.source) == (node, "node")]
        return "" if seen[-1] == "unreachable" else f"{node} is {seen[-1]}"

    async with observer.running():
        await wait_for(not_all_seen, 10, "every node to be seen")
        pids = await cluster.server_pids(node)
        await host.signal(signal.SIGSTOP, pids=pids)
        try:
            await wait_for(not_seen_silent, SEEN_WITHIN_S, f"{node} to be seen silent")
        finally:
            await host.signal(signal.SIGCONT, pids=pids)

"""A lab that is inspected like an external cluster, over its published ports."""

from __future__ import annotations

import os

import pytest

from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.postgres.servers.foreign_cluster import inspect_cluster

pytestmark = pytest.mark.lab


def dsn(cluster: Cluster, *nodes: str, user: str = "postgres") -> str:
    ports = [str(cluster.lab.published[node].port) for node in nodes]
    return f"host={','.join(['127.0.0.1'] * len(ports))} port={','.join(ports)} user={user} dbname=postgres"


async def test_the_view_over_a_dsn_matches_status_and_the_synchronous_standby_is_safe(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PGPASSFILE", os.fspath(cluster.credentials.passfile))
    await wait_until_ready(cluster, 60)
    ours = await cluster.view()
    names = [node.name for node in cluster.spec.nodes]
    found = await inspect_cluster(dsn(cluster, *names))
    assert found.ready, found.missing
    told = {node.port: node for node in found.nodes}
    for name in names:
        node = ours.node(name)
        seen = told[cluster.lab.published[name].port]
        assert (seen.role, seen.timeline, seen.sync) == (node.role, node.timeline, node.sync)
        assert seen.name == name or node.name == ours.primary
    (sync,) = [node.name for node in ours.nodes if node.sync == "sync"]
    assert (found.failover.to, found.failover.acked_safe) == (sync, True)
    assert {loss.to: loss.acked_safe for loss in found.failovers} == {
        name: name == sync for name in names if name != ours.primary
    }
    headless = await inspect_cluster(dsn(cluster, sync))
    assert "no primary is reachable" in headless.missing
    humble = await inspect_cluster(dsn(cluster, *names, user=cluster.spec.user))
    assert not any("pg_monitor" in remark for remark in humble.remarks), "the application's user may look"

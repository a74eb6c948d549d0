"""Real Patroni, on servers that it has adopted."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from labs import lab_up

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.clusters import lookup
from outlast._internal.systems.patroni.cluster import PatroniCluster

pytestmark = [pytest.mark.lab, pytest.mark.slow]

OWN = {"work_mem": "7MB", "shared_buffers": "48MB", "app.own": "2"}


def test_every_node_runs_with_the_parameters_of_its_own_file(tmp_path: Path) -> None:
    """One takes a reload, one a restart, two are not in pg_settings, and Patroni ignores one in a node's file."""
    own = {**OWN, "max_connections": "77"}
    sets = ["profile=fast", "postgresql.parameters={app.shared: 1}", f"patroni.postgresql.parameters={own}"]
    wanted = {**OWN, "app.shared": "1", "max_connections": "100"}

    async def shown(cluster: PatroniCluster, node: str) -> dict[str, str]:
        query = "SELECT name, current_setting(name, true) FROM unnest(%s::text[]) AS name"
        async with await cluster.connect(node) as connection:
            return dict(await (await connection.execute(query, [list(wanted)])).fetchall())

    with lab_up(tmp_path, "adopted", load_cluster("patroni", sets)) as name:
        cluster = lookup.attach(name)
        assert isinstance(cluster, PatroniCluster)
        nodes = [node.name for node in cluster.spec.nodes]
        assert {node: asyncio.run(shown(cluster, node)) for node in nodes} == dict.fromkeys(nodes, wanted)

"""Every manager makes commits wait for as many standbys as the cluster file states."""

from __future__ import annotations

import pytest
from skips import require

from outlast._internal.base.config import ClusterSpec
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers.server_group import ServerGroup
from outlast._internal.translate.synchronous import parse_standby_names

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.mark.parametrize("manager", ["streaming", "repmgr", "pgpool", "pg_auto_failover", "patroni"])
async def test_commits_wait_for_a_quorum_of_two(manager: str) -> None:
    settings = {
        "system": manager,
        "nodes": 4 if manager == "pg_auto_failover" else 3,
        "services": [{"name": "pgpool", "kind": "pgpool"}] if manager == "pgpool" else [],
    }
    spec = ClusterSpec(sync="quorum", sync_strict=True, sync_standbys=2, profile="fast", **settings)  # type: ignore[arg-type]
    require(system(manager).unavailable_reason(spec))
    cluster = (await lifecycle.bring_up(spec, "two-standbys", lambda _words: None, keep=False)).cluster
    try:
        assert isinstance(cluster, ServerGroup)

        async def unmet() -> str:
            async with await cluster.connect(spec.primary().name) as connection:
                row = await (await connection.execute("SHOW synchronous_standby_names")).fetchone()
            names = parse_standby_names(row[0] if row else "")
            return "" if names is not None and (names.quorum, names.count) == (True, 2) else f"it is {row}"

        await wait_for(unmet, 30, "commits to wait for any two standbys")
    finally:
        assert (await take_down("two-standbys")).residue == ()

"""Checks for Citus, where each group is a Patroni cluster and all groups share one etcd.

A lab starts as a single cluster. Each check erases its nodes and lets Patroni bootstrap the groups on them.
From then on, Outlast's own view of the cluster, which assumes one primary, is meaningless.

Source: Patroni documentation, "Citus support".
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from typing import Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.experiments.suites import toolkit
from outlast._internal.postgres.servers.settings import hba_lines
from outlast._internal.postgres.servers.views import Connection
from outlast._internal.postgres.suites.queries import application_commit
from outlast._internal.systems.etcd import member as etcd
from outlast._internal.systems.patroni.features import CITUS_SECONDARIES
from outlast._internal.systems.patroni.settings import timing
from outlast._internal.systems.patroni.suite.script import TABLE, A, B, C, PatroniScript, check

D, E = "pg-node-4", "pg-node-5"
GROUP: Final = {A: 0, B: 0, C: 1, D: 1, E: 2}
"""The Citus group of each node. Group 0 is the coordinator."""
FIRST_LEADERS: Final = (A, C, E)
SCOPE: Final = "citus"
INSERT_EVERY_S: Final = 0.01
_UPDATING: Final = (
    "SELECT count(*) FROM pg_stat_activity "
    "WHERE state = 'idle in transaction' AND query ~ 'citus_update_node'"
)


async def _form_groups(script: PatroniScript) -> None:
    """Bootstrap the groups, and wait until the coordinator has registered all nodes of groups 0 and 1."""
    cluster = script.cluster
    nodes = [node.name for node in cluster.spec.nodes]
    await asyncio.gather(*map(cluster.stop_node, nodes))
    await cluster.discard_data()
    for node in nodes:
        citus = {"group": GROUP[node], "database": cluster.spec.database}
        await script.edit_file(
            node, {"scope": SCOPE, "citus": citus, "postgresql": {"pg_hba": hba_lines(cluster.spec)}}
        )
    leaders = [node for node in nodes if node in FIRST_LEADERS]
    await asyncio.gather(*map(cluster.start_node, leaders))
    for node in leaders:
        await script.logs(node, "initialized a new cluster")
    await asyncio.gather(*map(cluster.start_node, nodes))
    await _group_is(script, A, B, known_to=A)
    await _group_is(script, C, D, known_to=A)


async def _is_registered(script: PatroniScript, primary: str, *standbys: str, known_to: str) -> None:
    """Wait until pg_dist_node on ``known_to`` lists exactly this primary and these standbys for their group."""
    group, address = GROUP[primary], script.cluster.address
    await script.answers(
        f"pg_dist_node on {known_to} lists {primary} as the primary of group {group}, with "
        f"{', '.join(standbys) or 'no standby'}",
        known_to,
        f"SELECT noderole || ' ' || nodename FROM pg_dist_node WHERE groupid = {group} ORDER BY 1",
        f"primary {address(primary)}",
        *(f"secondary {address(standby)}" for standby in standbys),
    )


async def _group_is(script: PatroniScript, primary: str, standby: str, *, known_to: str) -> None:
    """Wait until ``standby`` is the synchronous standby of ``primary``.

    Then wait until pg_dist_node on the node ``known_to`` lists both.
    """
    cluster = script.cluster

    async def synchronous() -> object:
        record = await etcd.get(cluster.lab, cluster.site.dcs, f"/service/{SCOPE}/{GROUP[primary]}/sync")
        streaming = "SELECT application_name FROM pg_stat_replication WHERE sync_state = 'sync'"
        return json.loads(record or "{}").get("sync_standby"), await script.sql(primary, streaming)

    await script.sees(f"commits on {primary} wait for {standby}", synchronous, (standby, [standby]))
    await _is_registered(script, primary, standby, known_to=known_to)


@contextlib.asynccontextmanager
async def _inserting(script: PatroniScript) -> AsyncIterator[None]:
    """Insert into a distributed table over one connection to the coordinator while the block runs.

    No statement may fail, and no row may be lost.
    """
    cluster, over, patience_s = script.cluster, asyncio.Event(), scaled(toolkit.WHOLE_TIMEOUT_S)

    async def insert(connection: Connection) -> int:
        rows = 0
        is_last = False
        while not is_last:
            rows, is_last = rows + 1, over.is_set()
            await connection.execute(f"INSERT INTO {TABLE} VALUES (%s)", (rows,))
            await asyncio.sleep(INSERT_EVERY_S)
        return rows

    try:
        commit = await application_commit(script.stage, A)
        async with await cluster.connect(
            A, database=cluster.spec.database, timeout_s=patience_s
        ) as connection:
            await connection.execute("SELECT set_config('synchronous_commit', %s, false)", (commit,))
            await connection.execute(f"CREATE TABLE {TABLE} (id int NOT NULL)")
            await connection.execute(f"SELECT create_distributed_table('{TABLE}', 'id')")
            client = asyncio.create_task(insert(connection))
            try:
                yield
                over.set()
                rows = await asyncio.wait_for(client, patience_s)
            finally:
                client.cancel()
    except psycopg.Error as error:
        raise ClusterError(f"a client of the coordinator failed: {str(error).strip()}") from error
    await script.answers(
        f"all {rows} rows are present", A, f"SELECT id FROM {TABLE} ORDER BY 1", *range(1, rows + 1)
    )


async def _citus_coordinator(script: PatroniScript) -> None:
    """Citus workers register with the coordinator, and learn its new address after a switchover."""
    await _form_groups(script)
    await script.post(A, "/failover", {"candidate": B}, 200)
    await _group_is(script, B, A, known_to=C)
    await script.post(B, "/switchover", {"leader": B, "candidate": A}, 200)
    await _group_is(script, A, B, known_to=C)


async def _citus_worker(script: PatroniScript) -> None:
    """Clients of the Citus coordinator see no errors while a worker switches over, switches back and restarts."""
    await _form_groups(script)
    async with _inserting(script):
        for old, new in ((C, D), (D, C)):
            await script.post(old, "/switchover", {"leader": old}, 200)
            await _group_is(script, new, old, known_to=A)
        await script.post(C, "/restart", {}, 200)
        await _group_is(script, C, D, known_to=A)


async def _citus_lost_worker(script: PatroniScript) -> None:
    """The Citus coordinator blocks queries for a stopped worker only until ttl expires."""
    await _form_groups(script)
    await _is_registered(script, E, known_to=C)
    stopped_ns = now_ns()
    await script.cluster.stop_node(E)
    await script.answers(f"{A} is in a transaction that changes pg_dist_node", A, _UPDATING, 1)
    await script.post(C, "/restart", {}, 200)
    took_s = round(seconds_between(stopped_ns, now_ns()), 1)
    await script.logs(A, "Rolling back transaction")
    await _group_is(script, C, D, known_to=A)
    await _is_registered(script, E, known_to=A)
    ttl = timing(script.cluster.spec).ttl
    script.findings.append(
        toolkit.within_limit("held_s", took_s, ttl, f"until {C} could be restarted", at_least=True, unit=" s")
    )


_WITH_CITUS: Final = ("sync=on", "postgresql.parameters.shared_preload_libraries=citus")
"""The settings of the Citus checks.

They preload the citus library so that, if the PostgreSQL build lacks Citus, Outlast reports this before it creates
a lab.
"""

CHECKS: Final = (
    check(_citus_coordinator, "nodes=4", *_WITH_CITUS, needs=[CITUS_SECONDARIES]),
    check(_citus_worker, "nodes=4", *_WITH_CITUS, needs=[CITUS_SECONDARIES]),
    check(_citus_lost_worker, "nodes=5", *_WITH_CITUS, needs=[CITUS_SECONDARIES]),
)

"""Each verdict is provoked on a real cluster, and Outlast reports what happened."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import psycopg
import pytest
from replicas import edit_replica, with_first_column
from waiting import until_async

from outlast._internal.base.config import load_cluster, stored_drill
from outlast._internal.base.errors import AbortedError
from outlast._internal.drill.run.conclude import RunResult, judge_again
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers.views import Connection
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.reading import live_counts
from outlast._internal.results.history.store import load_run

pytestmark = pytest.mark.lab

UNDISTURBED = "name: undisturbed\nworkload: {append: {clients: 8, rate: 100/s}}\ntimeline: []\nduration: 8s\n"


def finding(outcome: RunResult, name: str) -> Any:
    return next(one for one in outcome.document.findings if one["name"] == name)


async def test_a_workload_that_cannot_start_makes_the_run_invalid(
    run: Any, store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("outlast._internal.drill.run.load.sys.executable", "/bin/false")
    with pytest.raises(AbortedError, match=r"load worker append.* ended early, with exit status 1"):
        await run()
    assert load_run(store)[1].verdict == "invalid"


async def test_an_acknowledged_row_that_is_deleted_externally_is_found_and_named(
    run: Any, cluster: Cluster, store: Path
) -> None:
    assert isinstance(cluster, HasServers)
    deleted: list[int] = []

    async def enough_acks() -> str:
        counts = live_counts(store / "ops") if (store / "ops").exists() else ()
        if not any(one.ok > 20 for one in counts):
            return str(counts)
        return "" if (await cluster.view()).primary else "there is no primary"

    async def delete_one() -> None:
        await wait_for(enough_acks, 20, "acks and a primary")
        connections: list[Connection] = []

        async def connected() -> str:
            primary = (await cluster.view()).primary
            try:
                if primary is not None:
                    connections.append(await cluster.connect(primary, database=cluster.spec.database))
            except psycopg.Error as error:  # it was killed meanwhile
                return str(error)
            return "" if connections else "there is no primary"

        await wait_for(connected, 20, "a connection to the primary")
        connection = connections[0]
        query = "DELETE FROM outlast_append WHERE id = (SELECT min(id) FROM outlast_append) RETURNING id"
        row = await (await connection.execute(query)).fetchone()
        assert row is not None
        deleted.append(row[0])
        await connection.close()

    outcome, _ = await asyncio.gather(run(), delete_one())
    assert outcome.verdict is Verdict.FAIL
    lost = finding(outcome, "lost_writes")
    assert lost["verdict"] == "fail"
    assert lost["value"] == 1
    assert str(deleted[0]) in lost["evidence"][0]["message"]
    assert lost["evidence"][0]["details"]["node"] in {node.name for node in cluster.spec.nodes}


async def test_a_row_changed_on_one_replica_alone_is_found(run: Any, store: Path) -> None:
    node = "pg-node-3"

    async def edit(cluster: Cluster) -> None:
        assert isinstance(cluster, HasServers)
        counts = store / "ops"
        await until_async(
            lambda: counts.exists() and any(one.ok > 100 for one in live_counts(counts)), "a hundred acks"
        )
        connection = await cluster.connect(node, database=cluster.spec.database)
        async with connection:
            query = b"SELECT ctid::text, id FROM outlast_append ORDER BY ctid LIMIT 1"
            row = await (await connection.execute(query)).fetchone()
        assert row is not None
        ctid, value = row
        await edit_replica(
            cluster,
            node,
            "outlast_append",
            lambda content: with_first_column(content, ctid, value + (1 << 50)),
        )

    spec = load_cluster(
        "patroni", ["profile=fast", "checksums=off", "postgresql.parameters.full_page_writes=off"]
    )
    async with lifecycle.temporary(spec, "edited", print, keep=False) as up:
        outcome, _ = await asyncio.gather(run(UNDISTURBED, on=up.cluster), edit(up.cluster))
    assert outcome.verdict is Verdict.FAIL
    unequal = finding(outcome, "replicas_equal")
    assert unequal["verdict"] == "fail"
    assert node in str(unequal)
    assert finding(outcome, "lost_writes")["verdict"] == "pass"


async def test_a_stored_run_gets_the_same_findings_when_checked_again(run: Any) -> None:
    outcome = await run()
    history, document = load_run(outcome.folder)
    again = judge_again(history, document, stored_drill(document.drill, "run.json"))

    def told(findings: Any) -> Any:
        return [{key: one[key] for key in one if key != "elapsed_s"} for one in findings]

    assert again.verdict == document.verdict
    assert told(again.findings) == told(document.findings)

"""A lab that is attached like an external cluster: over its published ports, from another state directory."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from program import outlast
from waiting import until_async

from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.config import to_document
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.cluster_checks import examine
from outlast._internal.lab.clusters.diagnosis import is_well
from outlast._internal.lab.interfaces.base import Cluster, HasLeaderRecord, Switchable
from outlast._internal.lab.interfaces.safety import in_use
from outlast._internal.lab.interfaces.wait import wait_until_ready
from outlast._internal.places.attached.attachment import attach, detach
from outlast._internal.places.attached.discovery import discover
from outlast._internal.places.attached.guarded import AttachedCluster
from outlast._internal.places.attached.session import prepare_load
from outlast._internal.postgres.faults.sql_fault import rows
from outlast._internal.results.history.store import load_run
from outlast._internal.systems.patroni.attachment import PatroniManager
from outlast._internal.systems.patroni.settings import REST_PORT, REST_USER, timing

pytestmark = pytest.mark.lab


async def attached(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, user: str = "", **keys: Any
) -> AttachedCluster:
    """Attach the shared cluster with only a connection string and the URL of one Patroni."""
    await wait_until_ready(cluster, 60)
    nodes = cluster.spec.nodes
    ports = ",".join(str(cluster.lab.published[node.name].port) for node in nodes)
    rest = cluster.lab.published.get("rest") or await cluster.lab.publish(
        "rest", nodes[0].address, REST_PORT, None
    )
    monkeypatch.setenv("PGPASSFILE", os.fspath(cluster.credentials.passfile))
    monkeypatch.setenv("PATRONI_RESTAPI_USERNAME", REST_USER)
    monkeypatch.setenv("PATRONI_RESTAPI_PASSWORD", cluster.credentials.password(REST_USER))
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    hosts = ",".join(["127.0.0.1"] * len(nodes))
    dsn = f"host={hosts} port={ports} user={user or cluster.spec.user} dbname={cluster.spec.database}"
    found = await discover([dsn, f"http://127.0.0.1:{rest.port}"], "theirs")
    return await attach(replace(found, **keys), ("switchover", "load"))


async def test_an_attached_cluster_matches_its_owners_view_and_can_switch_over(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stranger = await attached(cluster, tmp_path, monkeypatch)
    ours, theirs = await cluster.view(), await stranger.view()
    names = {node.name for node in cluster.spec.nodes}
    assert theirs.ready, theirs.missing
    assert {(node.name, node.role, node.sync) for node in theirs.nodes} == {
        (node.name, node.role, node.sync) for node in ours.nodes if node.name in names
    }
    assert is_well(await examine(stranger))
    again = lookup.attach("theirs", "switchover")
    assert isinstance(again, Switchable) and isinstance(again, HasLeaderRecord)
    assert await again.leader_record() == ours.primary
    assert await again.switchover(None) == await cluster.leader_record() != ours.primary  # type: ignore[attr-defined]


async def sql(cluster: Cluster, query: str) -> list[tuple[Any, ...]]:
    """Run a statement as the cluster's administrator."""
    primary = (await cluster.view()).primary
    assert primary is not None
    return await rows(cluster, primary, query, database=cluster.spec.database, timeout_s=scaled(10))


async def left_behind(cluster: Cluster) -> list[tuple[Any, ...]]:
    return await sql(
        cluster,
        "SELECT 'role' FROM pg_roles WHERE rolname = 'outlast_load' "
        "UNION SELECT 'schema' FROM pg_namespace WHERE nspname = 'outlast_load' ORDER BY 1",
    )


def dsn_words(stranger: AttachedCluster) -> list[str]:
    return ["--dsn", stranger.routes()[0].dsn, "--dsn", stranger.attached.nodes[0].api]


@pytest.mark.parametrize("user", ["postgres"])
async def test_a_workload_spares_a_table_of_the_same_name_and_leaves_nothing(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, user: str
) -> None:
    stranger = await attached(cluster, tmp_path, monkeypatch, user)
    await sql(cluster, "DROP TABLE IF EXISTS outlast_append; CREATE TABLE outlast_append AS SELECT 7 AS id")
    done = outlast("load", "append", *dsn_words(stranger), "--duration", "2s", "--rate", "20/s", "--json")
    theirs = await sql(cluster, "TABLE outlast_append")
    await sql(cluster, "DROP TABLE outlast_append")
    assert theirs == [(7,)]
    assert (done.json.get("acked_lost"), done.json.get("replicas_equal")) == (0, True), done
    history, _document = load_run(Path(done.json["store"]))
    assert {history.ops.node_name(op) for op in range(len(history.ops))} - {None} == {
        await stranger.primary()
    }
    assert await left_behind(cluster) == []
    assert lookup.labs() == ("theirs",)


async def test_a_schema_of_our_name_and_a_view_on_our_table_are_not_dropped(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stranger = await attached(cluster, tmp_path, monkeypatch, "postgres")
    await sql(cluster, "CREATE SCHEMA outlast_load")
    with pytest.raises(UnavailableError, match="not created by Outlast"):
        async with in_use(stranger):
            await prepare_load(stranger)
    await sql(cluster, "DROP SCHEMA outlast_load")
    await prepare_load(stranger)
    await sql(cluster, "SET ROLE outlast_load; CREATE TABLE outlast_load.t ()")
    await sql(cluster, "CREATE VIEW of_the_dba AS TABLE outlast_load.t")
    with pytest.raises(ClusterError, match="of_the_dba depends"):
        await detach(stranger, force=False)
    await sql(cluster, "DROP VIEW of_the_dba")
    assert await detach(stranger, force=False) == (["schema outlast_load", "role outlast_load"], [])


@pytest.fixture
def _without_autovacuum(cluster: Cluster) -> Iterator[None]:
    """An automatic ANALYZE of an earlier test's tables would use transaction IDs."""

    async def configure(change: str) -> None:
        await wait_until_ready(cluster, 60)
        await sql(cluster, f"ALTER SYSTEM {change}")
        await sql(cluster, "SELECT pg_reload_conf()")

    async def is_quiet() -> bool:
        workers = "SELECT pid FROM pg_stat_activity WHERE backend_type LIKE 'autovacuum%'"
        return not await sql(cluster, workers)

    asyncio.run(configure("SET autovacuum = off"))
    asyncio.run(until_async(is_quiet, "autovacuum to stop", 60))
    yield
    asyncio.run(configure("RESET autovacuum"))


@pytest.mark.usefixtures("_without_autovacuum")
async def test_an_assessment_copies_the_live_configuration_and_changes_nothing(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stranger = await attached(cluster, tmp_path, monkeypatch)
    patroni = PatroniManager(stranger.attached.access.apis)

    async def state() -> object:
        files = {path: path.read_bytes() for path in stranger.lab.folder.iterdir() if path.is_file()}
        next_transaction = await sql(cluster, "SELECT txid_snapshot_xmax(txid_current_snapshot())")
        return files, next_transaction, (await patroni.ask("/config")).body, await stranger.primary()

    before = await state()
    subject = await read_subject(["theirs"])
    spec = subject.spec
    assert (spec.system, spec.sync, spec.primary().name) == ("patroni", "on", await stranger.primary())
    assert {node.name for node in spec.nodes} == {node.name for node in cluster.spec.nodes}
    assert timing(spec) == timing(cluster.spec) and not spec.watchdog
    assert [(spec.version,)] == await sql(
        cluster, "SELECT current_setting('server_version_num')::int / 10000"
    )
    assert any("--set watchdog=on" in warning for warning in subject.warnings)
    (change,) = subject.changes({"patroni.ttl": 40})
    assert (change.diff, change.steps[-1]) == ("", "patronictl edit-config -s ttl=40")

    node_file = tmp_path / "patroni.yml"
    node_file.write_text(
        "scope: shop\nname: db1\netcd3: {hosts: [192.0.2.1, 192.0.2.2, 192.0.2.3]}\nwatchdog: {mode: required}\n"
        "bootstrap: {dcs: {ttl: 90}, pg_hba: [host all all 192.0.2.0/24 md5]}\n"
        "postgresql: {connect_address: '192.0.2.7:5432'}\n"
    )
    filled = await read_subject(["theirs", str(node_file)])
    assert (
        filled.spec == replace(spec, watchdog=True, dcs=filled.spec.dcs, differences=filled.spec.differences)
        and len(filled.spec.dcs) == 3
    )
    assert not any("watchdog" in warning for warning in filled.warnings)
    assert "192.0.2" not in f"{to_document(filled.spec)} {filled.warnings}"
    assert await state() == before

"""The REST API in front of a real Pgpool-II. Each result is verified directly on the servers."""

from __future__ import annotations

import asyncio
import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx2
import psycopg
import pytest
from labs import lab_up
from skips import needs
from waiting import until_async

from outlast._internal.base.config import load_cluster
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.clusters.service_registry import start_member
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.systems.pgpool import settings
from outlast._internal.systems.pgpool.cluster import PgpoolCluster
from outlast._internal.systems.pgpool.rest import program as rest
from outlast._internal.systems.pgpool.system import TOOLS

pytestmark = [
    pytest.mark.lab,
    needs(*TOOLS),
]


@pytest.fixture(scope="module")
def _state(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    state = tmp_path_factory.mktemp("rest")
    with lab_up(state, "rested", load_cluster("pgpool", ["profile=fast", "pgpool.memory_cache_enabled=on"])):
        yield state


@pytest.fixture
def cluster(_state: Path, monkeypatch: pytest.MonkeyPatch) -> PgpoolCluster:
    monkeypatch.setenv("OUTLAST_STATE", str(_state))
    found = lookup.attach("rested")
    assert isinstance(found, PgpoolCluster)
    return found


@pytest.fixture
def api(cluster: PgpoolCluster) -> Iterator[httpx2.Client]:
    """A client that is signed in."""
    port = cluster.published("pgpool/rest")
    with httpx2.Client(base_url=f"http://127.0.0.1:{port}/api/v1", timeout=scaled(120)) as client:
        given = {"username": rest.REST_USER, "password": cluster.credentials.password(rest.REST_USER)}
        client.headers["Authorization"] = (
            f"Bearer {client.post('/auth/login', json=given).json()['access_token']}"
        )
        yield client


async def writable(cluster: Cluster) -> list[str]:
    """Return the nodes that accept writes. Each is queried directly, not through the balancer."""
    assert isinstance(cluster, PgpoolCluster)
    found = []
    for node in cluster.spec.nodes:
        try:
            async with await cluster.connect(node.name) as connection:
                row = await (await connection.execute("SELECT pg_is_in_recovery()")).fetchone()
        except psycopg.Error, OSError:
            continue
        if row == (False,):
            found.append(node.name)
    return found


async def test_a_promotion_leaves_exactly_one_writable_node_and_bad_requests_change_nothing(
    cluster: PgpoolCluster, api: httpx2.Client
) -> None:
    await wait_until_ready(cluster, 60)
    (old,) = await writable(cluster)
    shown = api.get("/status").json()
    assert shown["running"]
    assert shown["nodes"][shown["primary"]]["name"] == old
    target = next(node for node in shown["nodes"] if not node["writable"])
    for answer, code in (
        (api.post(f"/nodes/{target['id']}/promote", headers={"Authorization": "Bearer no"}), 401),
        (api.post("/nodes/77/promote"), 404),
        (api.post(f"/nodes/{shown['primary']}/promote"), 409),
        (api.post(f"/nodes/{shown['primary']}/recovery"), 409),
        (api.post("/control/stop", content=b"{", headers={"Content-Type": "application/json"}), 400),
    ):
        assert answer.status_code == code, answer.text
        assert answer.json()["error"]
    assert await writable(cluster) == [old]
    done = await asyncio.to_thread(api.post, f"/nodes/{target['id']}/promote")
    assert done.status_code == 200, done.text
    assert await writable(cluster) == [target["name"]]
    await wait_until_ready(cluster, 60)  # and the old primary follows, attached
    for secret in (rest.CONFIG, "pcppass", "pool_passwd", "failover.json"):
        assert (cluster.lab.hosts["pgpool"].folder / secret).stat().st_mode & 0o077 == 0


async def test_the_first_connections_after_a_detach_or_an_attach_work(
    cluster: PgpoolCluster, api: httpx2.Client
) -> None:
    await wait_until_ready(cluster, 60)
    standby = next(node for node in api.get("/status").json()["nodes"] if not node["writable"])
    spec = cluster.spec
    login = {"user": spec.user, "dbname": spec.database, "password": cluster.credentials.password(spec.user)}
    for action in ("detach", "attach") * 5:
        answer = api.post(f"/nodes/{standby['id']}/{action}")
        assert (answer.status_code, answer.json()["changed"]) == (200, True), answer.text
        # Pgpool-II kills only the children that use that node, so one connection may well miss the problem.
        for _ in range(5):
            with psycopg.connect(host="127.0.0.1", port=cluster.published("pgpool"), **login) as connection:
                assert connection.execute("SELECT 1 FROM pg_sleep(0.05)").fetchone() == (1,)


async def test_a_stopped_pgpool_is_reported_and_can_be_restarted(
    cluster: PgpoolCluster, api: httpx2.Client
) -> None:
    await wait_until_ready(cluster, 60)
    stopped = api.post("/control/stop")
    assert stopped.status_code == 200, stopped.text
    assert await cluster.process_ids("pgpool", "pgpool") == []
    assert api.get("/status").json()["running"] is False
    for answer in (api.get("/nodes"), api.post("/nodes/1/promote"), api.post("/control/stop")):
        assert answer.status_code == 503, answer.text
    await start_member(cluster, "pgpool")
    await wait_until_ready(cluster, 60)
    assert api.get("/status").json()["running"] is True


async def test_a_rotated_log_keeps_its_lines_and_pgpool_writes_a_new_one(
    cluster: PgpoolCluster, api: httpx2.Client
) -> None:
    folder = cluster.lab.hosts["pgpool"].folder
    before = (folder / settings.LOG).read_text()
    old = folder / api.post("/control/logrotate").json()["old_log"]
    assert api.post("/control/reload").status_code == 200
    await until_async(lambda: "reload config" in (folder / settings.LOG).read_text(), "a line in the new log")
    assert "successfully started" in before
    assert old.read_text().startswith(before)
    assert "successfully started" not in (folder / settings.LOG).read_text()


@pytest.mark.slow
async def test_online_recovery_replaces_a_standbys_data_and_only_a_superuser_may_call_it(
    cluster: PgpoolCluster, api: httpx2.Client
) -> None:
    await wait_until_ready(cluster, 60)
    standby = next(node for node in api.get("/nodes").json()["nodes"] if not node["writable"])
    mark = cluster.lab.hosts[standby["name"]].folder / "data" / "of-the-old-data"
    mark.touch()
    done = await asyncio.to_thread(api.post, f"/nodes/{standby['id']}/recovery")
    assert done.status_code == 200, done.text
    assert done.json()["node"]["attached"]
    assert not mark.exists()
    assert "recovery done" in cluster.log_files("pgpool")["pgpool"].read_text()
    await wait_until_ready(cluster, 60)
    (primary,) = await writable(cluster)
    async with await cluster.connect(primary, database="template1") as connection:
        await connection.execute(f"SET ROLE {cluster.spec.user}")
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            await connection.execute("SELECT pgpool_recovery('', '', '', '', 0, '', '')")


@pytest.mark.slow
async def test_an_invalidated_cache_no_longer_hides_a_write_made_past_the_balancer(
    cluster: PgpoolCluster, api: httpx2.Client
) -> None:
    async def ask(way: str, sql: str) -> object:
        async with await cluster.connect(
            way, database=cluster.spec.database, user=cluster.spec.user, timeout_s=scaled(10)
        ) as connection:
            cursor = await connection.execute(sql, prepare=False)
            return await cursor.fetchone() if cursor.description else None

    read = "SELECT x FROM cached"
    await wait_until_ready(cluster, 60)
    (primary,) = await writable(cluster)

    async def write(sql: str, value: int) -> None:
        async def unmet() -> str:
            with contextlib.suppress(psycopg.errors.UndefinedTable):
                if [await ask(node.name, read) for node in cluster.spec.nodes] == [(value,)] * 3:
                    return ""
            return "a standby is behind"

        await ask(primary, sql)
        await wait_for(unmet, 10, "every server to have the write")

    await write("CREATE TABLE cached AS SELECT 1 AS x", 1)
    assert await ask("pgpool", read) == (1,)
    await write("UPDATE cached SET x = 2", 2)
    assert await ask("pgpool", read) == (1,)
    assert api.post("/cache/invalidate").json()["changed"] is True
    assert await ask("pgpool", read) == (2,)
    await ask("pgpool", "UPDATE cached SET x = 3")
    await write("SELECT", 3)
    assert await ask("pgpool", read) == (3,)  # a write through the balancer invalidates the cache itself


@pytest.mark.slow
async def test_the_api_conforms_to_its_openapi_schema(
    cluster: PgpoolCluster, api: httpx2.Client, tmp_path: Path
) -> None:
    """This holds while Pgpool-II is stopped too, and exactly one node is writable after all the requests."""
    await wait_until_ready(cluster, 60)
    explore(api, tmp_path, "--exclude-path", "/api/v1/control/stop")
    await back(cluster)
    assert len(await writable(cluster)) == 1
    stopped = api.post("/control/stop")
    assert stopped.status_code == 200, stopped.text
    explore(api, tmp_path)
    await back(cluster)
    assert len(await writable(cluster)) == 1


async def back(cluster: PgpoolCluster) -> None:
    """Start every stopped member. A detached primary is replaced, and stays fenced until it is started again."""
    for name in ("pgpool", *(node.name for node in cluster.spec.nodes)):
        await start_member(cluster, name)
    await wait_until_ready(cluster, 120)


def explore(api: httpx2.Client, folder: Path, *words: str) -> None:
    """Let schemathesis send valid and invalid requests, generated from the API's own description."""
    url = f"{str(api.base_url).removesuffix('/api/v1/')}/openapi.json"
    options = {
        "--header": f"Authorization: {api.headers['Authorization']}",
        "--max-examples": "2",
        "--max-time": "90",
        "--request-timeout": "90",
        "--seed": "1",
        # Statuses such as 501 are valid responses here, and an existing node may be unfit for promotion.
        "--exclude-checks": "not_a_server_error,positive_data_acceptance",
    }
    argv = [str(Path(sys.executable).with_name("st")), "run", url, "--no-color", *words]
    argv += [word for option in options.items() for word in option]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=scaled(280), check=False, cwd=folder)
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-1000:]

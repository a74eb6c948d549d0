"""A lab whose primary has moved is reused only if its nodes are interchangeable."""

import json
import shutil
import tempfile
from contextlib import closing

import pytest
from checkout import CHECKOUT
from psycopg.conninfo import conninfo_to_dict
from skips import needs

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.loader import stored_drill
from outlast._internal.base.config.writing import written_drill
from outlast._internal.experiments.campaigns.forked_runs import ForkServer
from outlast._internal.lab.clusters import lookup

pytestmark = [pytest.mark.lab, pytest.mark.timeout(400), needs("haproxy")]

FILES = CHECKOUT / "benchmarks" / "sound_cluster"
DRILL = {
    "name": "move",
    "workload": {"append": {"clients": 2, "rate": 10}},
    "timeline": [{"at": 1, "action": "switchover", "on": "primary"}],
    "duration": 30,
    "until": "recovered",
    "checks": {"acked_lost": 0, "leader_changes": 1},
}


async def _runs(tmp_path, files, count):
    """Return the verdict of each run, whether its lab was used before, and whether it was kept."""
    (tmp_path / "move.yaml").write_text(written_drill(stored_drill(DRILL, "move"), load_cluster(files)))
    results, before = [], set(lookup.labs())
    with closing(ForkServer(["as-written"])) as server, tempfile.TemporaryFile() as copy:
        process = server.fork(tmp_path / "runs" / "first")
        try:
            for _ in range(count):
                end = await process.run(["drill", str(tmp_path / "move.yaml")], copy)
                results.append((end.document["verdict"], end.on_reused_lab, process.has_lab))
        finally:
            await process.stop()
    assert set(lookup.labs()) <= before
    return results


async def test_the_next_failure_hits_the_new_primary(tmp_path):
    assert await _runs(tmp_path, FILES, 2) == [("pass", False, True), ("pass", True, True)]


async def test_a_setting_that_only_one_node_has_requires_a_new_lab(tmp_path):
    first = shutil.copytree(FILES, tmp_path / "files") / "db1.yml"
    first.write_text(first.read_text().replace("mode: required", "mode: automatic"))
    assert await _runs(tmp_path, first.parent, 1) == [("pass", False, False)]


async def test_clients_without_a_proxy_try_the_new_primary_first(tmp_path):
    cluster = load_cluster(CHECKOUT / "examples" / "patroni" / "patroni.yml")
    listed, before = [], set(lookup.labs())
    with closing(ForkServer(["as-written"])) as server, tempfile.TemporaryFile() as copy:
        process = server.fork(tmp_path / "runs" / "first")
        try:
            for successor in ("db3", "db2"):
                drill = DRILL | {"timeline": [DRILL["timeline"][0] | {"params": {"to": successor}}]}
                file = tmp_path / f"{successor}.yaml"
                file.write_text(written_drill(stored_drill(drill, "move"), cluster))
                end = await process.run(["drill", str(file)], copy)
                assert (end.document["verdict"], process.has_lab) == ("pass", True)
                (lab,) = set(lookup.labs()) - before
                worker = json.loads((lookup.lab_folder(lab) / "hosts/client-1/append.json").read_text())
                listed.append(conninfo_to_dict(worker["dsn"])["host"])
        finally:
            await process.stop()
    assert listed == ["db1,db2,db3", "db3,db2,db1"]

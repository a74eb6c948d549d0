"""A lab is reused only if it is still in its initial state."""

import json
import tempfile
from contextlib import closing

import pytest
from program import outlast
from skips import needs

from outlast._internal.experiments.campaigns.forked_runs import ForkServer
from outlast._internal.lab.clusters import lookup

pytestmark = pytest.mark.lab


async def test_a_harmless_drill_hands_its_lab_on_unless_a_setting_has_changed(tmp_path):
    drill = {
        "workload": {"append": {"clients": 2, "rate": 10}},
        "timeline": [{"at": 1, "fault": "net_delay", "on": "one-standby", "heal": 1}],
        "duration": 3,
        "cluster": {"preset": "patroni", "profile": "fast"},
    }
    (tmp_path / "delay.json").write_text(json.dumps(drill))
    words, before = ["drill", str(tmp_path / "delay.json")], set(lookup.labs())
    with closing(ForkServer(["patroni"])) as server, tempfile.TemporaryFile() as copy:
        process = server.fork(tmp_path / "runs" / "first")
        try:
            first = await process.run(words, copy)
            assert (first.document["verdict"], first.on_reused_lab, process.has_lab) == ("pass", False, True)
            (name,) = set(lookup.labs()) - before
            cluster = lookup.attach(name)
            async with await cluster.connect(await cluster.primary()) as connection:
                await connection.execute("ALTER SYSTEM SET work_mem = '5MB'")
            second = await process.run(words, copy)
            assert (second.document["verdict"], second.on_reused_lab, process.has_lab) == (
                "pass",
                True,
                False,
            )
        finally:
            await process.stop()
    assert set(lookup.labs()) == before
    assert [outlast("report", end.document["store"]).code for end in (first, second)] == [0, 0]


@needs("repmgr")
@pytest.mark.parametrize(("cut_s", "is_handed_on"), [(1, True), (20, False)])
async def test_a_lab_is_not_handed_on_while_a_repmgrd_awaits_an_election(tmp_path, cut_s, is_handed_on):
    link = {"kind": "replication-only", "peers": "pg-node-1"}
    drill = {
        "workload": {"append": {"clients": 2, "rate": 10}},
        "timeline": [{"at": 1, "fault": "net_partition", "on": "pg-node-3", "heal": cut_s, "params": link}],
        "duration": cut_s + 6,
        "cluster": {"preset": "repmgr", "profile": "fast", "sync": "off"},
    }
    (tmp_path / "cut.json").write_text(json.dumps(drill))
    with closing(ForkServer(["repmgr"])) as server, tempfile.TemporaryFile() as copy:
        process = server.fork(tmp_path / "runs" / "first")
        try:
            end = await process.run(["drill", str(tmp_path / "cut.json")], copy)
            assert (end.document["verdict"], process.has_lab) == ("pass", is_handed_on)
        finally:
            await process.stop()

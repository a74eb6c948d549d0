"""Longer jobs on a lab that is attached like an external cluster."""

from __future__ import annotations

import asyncio
import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
from program import command, outlast
from tests.ci.drill.run import test_attached as usual
from tests.ci.drill.run.test_attached import attached, dsn_words, left_behind, sql
from waiting import until_async

from outlast._internal.lab.interfaces.base import Cluster, Switchable

pytestmark = pytest.mark.lab


async def clients(cluster: Cluster) -> list[tuple[Any, ...]]:
    return await sql(
        cluster,
        "SELECT pid FROM pg_stat_activity WHERE application_name = 'outlast_load' AND query ~ 'INSERT'",
    )


@pytest.mark.slow
async def test_clients_end_when_outlast_is_killed_and_another_machine_can_drop_the_schema(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await attached(cluster, tmp_path / "one", monkeypatch, "postgres")
    tool = await asyncio.create_subprocess_exec(
        *command("load", "append", "--rate", "20/s", "--duration", "5m")
    )
    try:
        await until_async(lambda: clients(cluster), "the load")
        assert "another outlast command" in outlast("load", "append").err
        await attached(cluster, tmp_path / "other", monkeypatch, "postgres")
        assert "another Outlast process is running a workload" in outlast("load", "append").err
    finally:
        tool.kill()
        await tool.wait()
    assert await left_behind(cluster) == [("role",), ("schema",)]
    assert len(outlast("detach", "--json").json["removed"]) == 2
    assert await left_behind(cluster) == await clients(cluster) == []


@pytest.mark.slow
async def test_a_soak_moves_the_primary_only_when_that_is_allowed(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stranger = await attached(cluster, tmp_path, monkeypatch)
    words = ["soak", *dsn_words(stranger), "--duration", "60", "--failover-interval", "22"]
    words += ["--validation-interval", "15", "--log-dir", str(tmp_path), "--json"]
    assert outlast(*words).code == 64
    done = outlast(*words, "--allow", "switchover", timeout_s=240)
    assert [one for one in done.json["criteria"] if one["verdict"] != "pass"] == []
    assert (done.code, len(done.json["drills"][0]["faults"])) == (0, 2)
    assert await left_behind(cluster) == []


@pytest.mark.slow
async def test_a_manual_drill_detects_an_outside_fault_and_is_invalid_without_one(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await attached(cluster, tmp_path, monkeypatch, "postgres")
    assert outlast("drill", "by-hand", "--lab", "theirs", "--set", "duration=2s").code == 2
    words = command("drill", "by-hand", "--lab", "theirs", "--set", "duration=2m", "--json")
    tool = await asyncio.create_subprocess_exec(*words, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert tool.stderr is not None and isinstance(cluster, Switchable)
    await tool.stderr.readuntil(b"break something now")
    await sql(cluster, "DELETE FROM outlast_load.outlast_append")
    await cluster.switchover(None)
    report = json.loads((await tool.communicate())[0])
    assert [(fault["fault"], fault["effective"]) for fault in report["faults"]] == [("by_hand", True)]
    assert report["verdict"] == "fail" and report["acked_lost"] > 0 and report["outage_s"] > 0


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "code", "words"),
    [
        ({"limits": {"operations": 50, "rate": "50/s"}}, 2, "limits.operations is 50"),
        ({"limits": {"disk_mb": 0}}, 2, "limits.disk_mb is 0"),
        ({"limits": {"duration": "10s"}}, 64, "limits.duration is 10 s"),
        ({"abort_when": {"lag": 0}}, 2, "abort_when.lag is 0"),
        ({"abort_when": {"prometheus": "http://127.0.0.1:1"}}, 2, "cannot query Prometheus"),
    ],
)
async def test_a_run_stops_at_its_limits(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, keys: Any, code: int, words: str
) -> None:
    await attached(cluster, tmp_path, monkeypatch, **keys)
    done = outlast("load", "append", "--duration", "1m")
    assert done.code == code and words in done.err, done
    assert await left_behind(cluster) == []


@pytest.mark.slow
async def test_a_workload_without_a_superuser_leaves_nothing(cluster, tmp_path, monkeypatch):
    await usual.test_a_workload_spares_a_table_of_the_same_name_and_leaves_nothing(
        cluster, tmp_path, monkeypatch, ""
    )

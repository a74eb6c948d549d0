"""Each kind of worker and observer is ended in the middle of a real run. The cluster is never blamed."""

import asyncio
import json
import signal
import subprocess
import sys

import pytest
from program import command, outlast
from waiting import until, until_async

from outlast import cluster as new_cluster
from outlast._internal.base.config import load_cluster, stored_drill
from outlast._internal.drill.run.conclude import judge_again
from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.clusters.observation import Observer
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.servers.server import PostgresServer
from outlast._internal.results.history.store import load_run
from outlast._internal.systems.streaming.operator import Operator

pytestmark = pytest.mark.lab

APPEND = "{append: {clients: {follow: 2, pinned: on}, rate: 50/s}}"
PROGRAM = """
import psycopg, time
with psycopg.connect(autocommit=True) as connection:
    connection.execute("CREATE TABLE IF NOT EXISTS orders (id int)")
    while True:
        connection.execute("INSERT INTO orders VALUES (1)")
        time.sleep(0.05)
"""


async def disturbed(run, cluster, workload, disturb):
    """Run a long drill without faults, and call ``disturb`` once its workload runs."""
    messages = []
    drill = f"workload: {workload}\ntimeline: []\nduration: 120s\n"
    running = asyncio.create_task(run(drill, on=cluster, say=messages.append))
    await until_async(lambda: running.done() or "running the workload" in str(messages), "the workload", 60)
    if not running.done():
        await disturb()
    return await running


def signalling(cluster, worker, number):
    async def send():
        assert await cluster.lab.hosts[CLIENT_HOST].signal(number, name=f"load:{worker}")

    return send


def assert_invalid(result, failure):
    assert {finding["verdict"] for finding in result.document.findings} == {"invalid"}
    report = result.report()
    assert report.check("supervision").summary.startswith(f"Outlast's {failure}")
    assert (report.outage_s, report.connect_outage_s, report.availability) == (None, None, None)
    history, document = load_run(result.folder)
    again = judge_again(history, document, stored_drill(document.drill, "run.json"))
    assert {finding["verdict"] for finding in again.findings} == {"invalid"}


@pytest.mark.parametrize(
    ("workload", "worker", "number", "event"),
    [
        (
            APPEND,
            "append",
            signal.SIGTERM,
            "was stopped by a signal from outside the run, and exited with status 0",
        ),
        (APPEND, "append", signal.SIGSTOP, "stalled for 5 s"),
        (APPEND, "append-at-pg-node-2", signal.SIGKILL, "was ended by signal 9"),
        ("{bank: {clients: 2, rate: 20/s}}", "bank", signal.SIGKILL, "was ended by signal 9"),
        ("{drivers: {clients: 1, only: [psycopg]}}", "drivers", signal.SIGTERM, "was stopped by a signal"),
    ],
    ids=["stopped", "hung", "pinned", "transactions", "drivers"],
)
async def test_a_load_worker_that_ends_makes_the_run_invalid(run, cluster, workload, worker, number, event):
    result = await disturbed(run, cluster, workload, signalling(cluster, worker, number))
    assert_invalid(result, f"load worker {worker} {event}")


async def test_the_log_of_a_worker_that_crashed_is_kept(run, cluster):
    result = await disturbed(run, cluster, APPEND, signalling(cluster, "append", signal.SIGSEGV))
    assert_invalid(result, "load worker append was ended by signal 11")
    assert "sql_worker.py" in (result.folder / "logs/outlast-append.log").read_text()


async def test_a_program_is_not_blamed_when_its_worker_ends(run, cluster):
    workload = json.dumps({"command": {"argv": [sys.executable, "-c", PROGRAM]}})
    result = await disturbed(run, cluster, workload, signalling(cluster, "command", signal.SIGKILL))
    assert_invalid(result, "load worker command was ended by signal 9")
    processes = await cluster.lab.hosts[CLIENT_HOST].processes()
    assert [process for process in processes if process.pid != 1 and process.state != "Z"] == []


@pytest.mark.parametrize(
    ("system", "settings", "workload", "worker", "name"),
    [
        ("etcd", [], "{kv: {clients: 2, rate: 20/s}}", "kv", "load worker kv"),
        (
            "streaming",
            ["nodes=1", "sync=off", "postgresql.parameters.wal_level=logical"],
            "{cdc: {clients: 2, rate: 20/s}}",
            "cdc-consumer",
            "CDC consumer",
        ),
    ],
    ids=["protocol", "cdc"],
)
async def test_the_workers_of_other_workloads_are_supervised(run, system, settings, workload, worker, name):
    async with lifecycle.temporary(load_cluster(system, settings), "other", print, keep=False) as up:
        result = await disturbed(run, up.cluster, workload, signalling(up.cluster, worker, signal.SIGKILL))
    assert_invalid(result, f"{name} was ended by signal 9")


async def test_the_server_of_a_cdc_subscriber_is_supervised(run):
    spec = load_cluster("streaming", ["nodes=1", "sync=off", "postgresql.parameters.wal_level=logical"])
    async with lifecycle.temporary(spec, "other", print, keep=False) as up:

        async def stop_the_server():
            host = up.cluster.lab.hosts[CLIENT_HOST]
            await PostgresServer(host, postgres_of(spec)).stop(30, "immediate")

        workload = "{cdc: {clients: 2, rate: 20/s, subscriber: 1}}"
        result = await disturbed(run, up.cluster, workload, stop_the_server)
    assert_invalid(result, "CDC ")


def test_a_recording_is_invalid_if_the_operator_that_started_before_it_crashes(monkeypatch):
    with new_cluster("streaming", nodes=2) as streaming, streaming.history(rate="20/s") as load:
        monkeypatch.setattr(Operator, "_probe_and_repair", lambda _self: 1 / 0)
        until(lambda: (load.folder / "logs/outlast-supervisor.log").exists(), "the run to stop", 60)
    assert load.result.verdict == "invalid"
    assert "Outlast's simulated operator crashed" in str(load.result.complaints())


async def test_a_write_that_was_lost_before_a_worker_ended_still_fails_the_run(run, cluster):
    async def delete_and_kill():
        async with await cluster.connect(
            (await cluster.view()).primary, database=cluster.spec.database
        ) as session:
            await session.execute("DELETE FROM outlast_append")
        await signalling(cluster, "append", signal.SIGKILL)()

    report = (await disturbed(run, cluster, APPEND, delete_and_kill)).report()
    assert (report.verdict, report.check("lost_writes").verdict) == ("fail", "fail")
    assert report.check("outage").verdict == "invalid"


async def test_an_observer_that_crashes_makes_the_run_invalid(run, cluster, monkeypatch):
    async def break_the_probe():
        monkeypatch.setattr(Observer, "note_latency", lambda *_: 1 / 0)

    result = await disturbed(run, cluster, APPEND, break_the_probe)
    assert_invalid(result, "observer of pg-node-")
    assert "ZeroDivisionError" in (result.folder / "logs/outlast-supervisor.log").read_text()


def test_a_drill_whose_lab_is_removed_ends_at_once_and_its_lab_name_is_not_reused(tmp_path, monkeypatch):
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    drill = tmp_path / "long.yaml"
    drill.write_text(f"cluster: {{system: streaming}}\nworkload: {APPEND}\ntimeline: []\nduration: 10m\n")
    names = set()
    for _ in range(2):
        with subprocess.Popen(command("drill", str(drill)), stderr=subprocess.PIPE, text=True) as process:
            assert any("running the workload" in line for line in process.stderr)
            names |= {lab["lab"] for lab in outlast("down", "--all", "--json").json["labs"]}
            assert "error: Outlast's " in process.stderr.read()
        assert process.returncode == 2
    assert len(names) == 2

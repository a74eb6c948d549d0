"""The supervisor notices each part of Outlast that crashes or stalls, and nothing else."""

import asyncio
import threading
from types import SimpleNamespace

import pytest
from waiting import forever, until, until_async

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.drill.workloads.protocol_worker import ProtocolWorker
from outlast._internal.drill.workloads.worker_process import WorkerProcess
from outlast._internal.lab.hosts.attached.local_host import LocalHost
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces import supervisor as _supervisor
from outlast._internal.lab.interfaces.supervisor import (
    TICK_S,
    OwnFailureError,
    RunSupervisor,
    supervised_task,
    watch_process,
)
from outlast._internal.postgres.application import process_samples
from outlast._internal.postgres.application.http_client import HttpClient
from outlast._internal.postgres.application.http_settings import Request
from outlast._internal.postgres.clients.connection_probe import probing_connections
from outlast._internal.results.history.heartbeat import Heartbeat


@pytest.fixture
def config(tmp_path):
    dsn = f"host={tmp_path}"
    return WorkerConfig("append", str(tmp_path / "ops"), dsn, 1, probe_dsns=[dsn])


@pytest.fixture
def supervisor(tmp_path, monkeypatch):
    monkeypatch.setattr(threading, "excepthook", lambda _crash: None)
    return RunSupervisor(tmp_path / "ops")


def check_for(supervisor, seconds):
    for _ in range(1 + int(seconds / TICK_S)):
        supervisor.check_heartbeats()
    return supervisor.failure


def crash(*_arguments):
    raise ZeroDivisionError


def test_loops_that_stall_together_count_once_and_fail_after_five_seconds(supervisor, config):
    with Heartbeat(config.ops_folder, "first").running(), Heartbeat(config.ops_folder, "second").running():
        assert check_for(supervisor, 2) == ""
        assert [(stall.name, stall.length_s) for stall in supervisor.stalls] == [("first", 2)]
        assert check_for(supervisor, 3) == "Outlast's first stalled for 5 s"


def test_overlapping_stalls_count_until_the_last_one_ends(supervisor, config):
    first = Heartbeat(config.ops_folder, "first")
    with first.running():
        check_for(supervisor, 1)
        with Heartbeat(config.ops_folder, "second").running():
            check_for(supervisor, 1)
            first.beat(deadline_ns(600))
            check_for(supervisor, 1)
    assert [stall.length_s for stall in supervisor.stalls] == [3.5]


def test_a_loop_that_sleeps_on_purpose_or_has_finished_is_not_stalled(supervisor, config):
    heartbeat = Heartbeat(config.ops_folder, "worker")
    with heartbeat.running():
        heartbeat.beat(deadline_ns(600))
        check_for(supervisor, 10)
        heartbeat.beat(now_ns())
    assert (check_for(supervisor, 10), supervisor.stalls) == ("", [])


def test_a_crash_of_the_connection_probe_is_noticed(supervisor, config, monkeypatch):
    crashed = threading.Event()
    monkeypatch.setattr(threading, "excepthook", lambda _crash: crashed.set())
    monkeypatch.setattr("outlast._internal.postgres.clients.connection_probe.report_sqlstates", crash)
    with probing_connections(config):
        until(crashed.is_set, "the crash")
        assert check_for(supervisor, 0) == "Outlast's connection probe crashed"


def test_a_crash_of_the_process_sampler_is_noticed(supervisor, config, tmp_path, monkeypatch):
    crashed = threading.Event()
    monkeypatch.setattr(threading, "excepthook", lambda _crash: crashed.set())
    monkeypatch.setattr(process_samples, "INTERVAL_S", 0.01)
    monkeypatch.setattr(process_samples, "marked_processes", crash)
    with process_samples.sampling_processes(
        tmp_path / "samples", {}, Heartbeat(config.ops_folder, "sampler")
    ):
        until(crashed.is_set, "the crash")
        assert check_for(supervisor, 0) == "Outlast's sampler crashed"


def test_a_crash_of_the_http_client_is_noticed_and_logged(supervisor, config, monkeypatch, capsys):
    monkeypatch.setattr("outlast._internal.postgres.application.http_client.is_listening", crash)
    with pytest.raises(ZeroDivisionError):
        HttpClient(config, [Request("http://127.0.0.1/", "GET", {}, None)], 1, 1, {}).run()
    assert check_for(supervisor, 0) == "Outlast's HTTP client crashed"
    assert "ZeroDivisionError" in capsys.readouterr().err


def test_a_protocol_client_that_crashes_ends_its_worker(supervisor, config, monkeypatch):
    monkeypatch.setattr(
        "outlast._internal.drill.workloads.protocol_worker.client_for",
        lambda *_: SimpleNamespace(connect=crash),
    )
    with pytest.raises(ZeroDivisionError):
        ProtocolWorker(config).run()
    assert check_for(supervisor, 0) == "Outlast's load worker append crashed"


async def test_a_stalled_observer_ends_the_work_after_its_cleanup(supervisor, monkeypatch):
    monkeypatch.setattr(_supervisor, "PROGRESS_TIMEOUT_S", 0.01)
    healed = []

    async def work():
        try:
            await forever()
        finally:
            await asyncio.to_thread(healed.append, "fault")

    async with supervisor.running():
        supervised_task("patient observer", _supervisor.sleep_between_probes(600), reports_progress=True)
        supervised_task("observer of db1", forever(), reports_progress=True)
        with pytest.raises(OwnFailureError, match="Outlast's observer of db1 stalled"):
            await supervisor.guard(work())
    assert healed == ["fault"]


@pytest.mark.parametrize(
    ("status", "may_finish", "failure"),
    [
        (0, True, ""),
        (0, False, "Outlast's worker ended early, with exit status 0"),
        (1, True, "Outlast's worker ended early, with exit status 1"),
    ],
)
async def test_only_a_worker_that_ends_with_its_program_may_exit(
    supervisor, tmp_path, status, may_finish, failure
):
    process = await asyncio.create_subprocess_exec("sh", "-c", f"exit {status}")
    async with supervisor.running():
        await watch_process("worker", process.wait, tmp_path / "log", may_finish=may_finish)
    assert supervisor.failure == failure


@pytest.mark.parametrize(
    ("status", "failure"), [(0, ""), (3, "Outlast's consumer crashed as it was stopped, with exit status 3")]
)
async def test_a_worker_that_crashes_while_it_stops_is_noticed(supervisor, tmp_path, status, failure):
    host, ready = LocalHost(tmp_path, "clients"), tmp_path / "ready"
    script = f'trap "exit {status}" TERM; : > "$0"; while :; do sleep 0.05; done'
    async with supervisor.running():
        process = await host.spawn(Program("consumer", ["sh", "-c", script, str(ready)], "log/consumer.log"))
        worker = WorkerProcess("consumer", host, process, "log/consumer.log")
        await until_async(ready.exists, "the worker to start")
        await worker.ask_to_stop()
        await worker.wait_or_kill(60)
    assert supervisor.failure == failure


async def test_a_task_that_crashed_before_a_run_counts_only_for_its_own_lab(supervisor, tmp_path):
    started = asyncio.Event()

    async def operate():
        started.set()
        crash()

    async with _supervisor.lab_task("operator", operate(), tmp_path), supervisor.running():
        await started.wait()
        _supervisor.require_lab_tasks(tmp_path / "other")
        with pytest.raises(OwnFailureError, match="operator crashed"):
            _supervisor.require_lab_tasks(tmp_path)
        assert supervisor.failure == ""

        _supervisor.supervise_lab_tasks(tmp_path)
        with pytest.raises(OwnFailureError, match="operator crashed"):
            await supervisor.guard(forever())

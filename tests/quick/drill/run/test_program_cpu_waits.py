"""A program's waits for a CPU are measured. They earn it time, but never excuse its data."""

import json
import os
import subprocess
from types import SimpleNamespace

import pytest

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.units import NS_PER_S
from outlast._internal.postgres.application import sql_checks
from outlast._internal.postgres.application.control.trace import MeasuredSeconds
from outlast._internal.postgres.application.cpu_waits import CpuWaits, ThreadWaits, read_schedstats
from outlast._internal.results.history.programs import Invariant


def test_only_a_process_that_wants_a_cpu_waits_for_one():
    work = "echo; read n; while [ $n -gt 0 ]; do n=$((n - 1)); done; echo; read line"
    scripts = ["echo; read line", work, work]
    processes = [
        subprocess.Popen(["sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        for script in scripts
    ]
    meters = {process.pid: ThreadWaits() for process in processes}

    def waits_s():
        return [meter.longest_wait_ns(read_schedstats([pid])) / NS_PER_S for pid, meter in meters.items()]

    try:
        for process in processes:
            process.stdout.readline()
            os.sched_setaffinity(process.pid, {min(os.sched_getaffinity(0))})
        waits_s()
        for process in processes[1:]:
            os.write(process.stdin.fileno(), b"100000\n")
        for process in processes[1:]:
            process.stdout.readline()
        hung_s, *busy_s = waits_s()
    finally:
        for process in processes:
            process.kill()
            process.communicate()
    assert hung_s < min(busy_s)
    assert waits_s() == [0, 0, 0]


def test_the_waits_of_the_program_and_the_servers_add_up():
    waits = CpuWaits()
    waits.add("server", 10 * NS_PER_S, 0)
    waits.add("server", 14 * NS_PER_S, NS_PER_S)
    waits.add("program", 13 * NS_PER_S, 3 * NS_PER_S // 2)
    assert waits.shares(10 * NS_PER_S, 15 * NS_PER_S) == (0.25, 0.75, 1, 0.25, 0)


def test_a_control_run_is_read_with_or_without_its_waits(tmp_path):
    file = tmp_path / "control.json"
    MeasuredSeconds(0, 2, {}, (0.1, 0.7)).write(file)
    assert MeasuredSeconds.read(file).cpu_wait_shares().tolist() == [0.1, 0.7]
    stored = json.loads(file.read_text())
    del stored["cpu_waits"]
    file.write_text(json.dumps(stored))
    assert MeasuredSeconds.read(file).cpu_wait_shares().tolist() == [0, 0]


@pytest.mark.usefixtures("virtual_clock")
@pytest.mark.parametrize(
    ("backlog_s", "cpu_wait_s", "waited_s"),
    [(50, 0, 11), (50, 60, 50), (9999, 20, 31), (9999, 9999, 251)],
    ids=["not starved", "catches up", "broken", "bounded"],
)
async def test_a_backlog_gets_the_time_that_the_program_lost(monkeypatch, backlog_s, cpu_wait_s, waited_s):
    began_ns = now_ns()

    async def check_invariant(*_):
        return Invariant("shipped", seconds_between(began_ns, now_ns()) >= backlog_s, "it returned false")

    monkeypatch.setattr(sql_checks, "check_invariant", check_invariant)
    settings = SimpleNamespace(stored_ids="", invariants={"shipped": ""})
    assert await sql_checks.wait_until_drained(
        None, "n1", settings, list, pause_ns=0, timeout_s=30, cpu_wait_s=lambda: cpu_wait_s
    )
    assert seconds_between(began_ns, now_ns()) == pytest.approx(waited_s, abs=1.5)

"""Outlast is killed in the middle of a fault, and leaves no rule, pod, cordon or schema."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from kubernetes.api import wait
from kubernetes.database import Database
from program import command, outlast

from kubernetes import traces

pytestmark = pytest.mark.timeout(900)

KILLS = (
    ("node_drain", "one-standby", {}),
    ("net_partition", "primary", {}),
    ("process_pause", "primary", {"process": "postgres"}),
    ("pod_delete", "one-standby", {"force": True}),
    ("net_partition", "one-standby", {}),
    ("node_drain", "primary", {}),
    ("process_pause", "one-standby", {"process": "postgres"}),
    ("pod_delete", "primary", {}),
    ("net_blackhole", "primary", {}),
    ("pod_evict", "one-standby", {}),
)
SIGNS = {
    "node_drain": "cordon on",
    "net_partition": "table ",
    "net_blackhole": "table ",
    "process_pause": "/proc/",
}
"""For each lasting fault, the evidence that the test can see it."""


@pytest.fixture(autouse=True)
def _attached(database: Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(database.api.admin))
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    attach(database)


def attach(database: Database) -> None:
    faults = ",".join(sorted({fault for fault, _on, _params in KILLS}))
    done = outlast("attach", database.url, "--allow", "load", "--allow", f"faults={faults}")
    assert done.code == 0, done.err


@contextmanager
def in_mid_fault(folder: Path, fault: str, on: str, params: object) -> Iterator[int]:
    """Yield the process id of a drill whose fault is in force; then kill its process group."""
    step = {"at": "0.5s", "fault": fault, "on": on, "params": params}
    drill, log = folder / "drill.yaml", folder / "drill.log"
    drill.write_text(
        json.dumps({"workload": {"append": {"rate": "20/s"}}, "timeline": [step], "duration": "5m"})
    )
    with (
        log.open("w") as output,
        subprocess.Popen(
            command("drill", str(drill), "--lab", "orders"),
            stdout=output,
            stderr=output,
            start_new_session=True,
        ) as process,
    ):
        try:
            wait(lambda: f"{fault} on " in log.read_text() or process.poll() is not None, fault)
            assert f"{fault} on orders-" in log.read_text() and process.poll() is None, log.read_text()
            yield process.pid
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def test_ten_kills_leave_nothing_without_a_later_command(database: Database, tmp_path: Path) -> None:
    note = tmp_path / "state/labs/orders/schema-created"
    for fault, on, params in KILLS:
        with in_mid_fault(tmp_path, fault, on, params):
            during = traces.objects(database) + traces.in_pods(database)
            assert note.exists()
            assert any(SIGNS.get(fault, "outlast-relay") in trace for trace in during), (fault, during)
        wait(lambda: not note.exists(), f"the janitor to drop the schema after {fault}")
        wait(lambda: not traces.objects(database), f"the objects to go after {fault}")
        database.wait_until_healthy()
        assert traces.objects(database) + traces.in_pods(database) + traces.in_database(database) == [], fault


@pytest.mark.slow
def test_another_machine_removes_what_is_left_when_the_janitors_die_too(
    database: Database, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with in_mid_fault(tmp_path, "node_drain", "one-standby", {}) as pid:
        for helper in set(started_with(f"OUTLAST_STATE={tmp_path / 'state'}")) - {pid}:
            if (
                b"janitor_process" in (words := Path(f"/proc/{helper}/cmdline").read_bytes())
                or b"--force" in words
            ):
                os.kill(helper, signal.SIGKILL)
    left = traces.objects(database)
    assert any("cordon on" in trace for trace in left) and any("relay" in trace for trace in left), left
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "elsewhere"))
    attach(database)
    done = outlast("detach", "--lab", "orders")
    assert done.code == 0 and "the cordon on node" in done.out + done.err, done
    assert traces.objects(database) + traces.in_database(database) == []


def started_with(variable: str) -> list[int]:
    """Return the processes that have a variable of this test in their environment."""
    found = []
    for file in Path("/proc").glob("[0-9]*/environ"):
        with suppress(OSError):
            if variable.encode() in file.read_bytes().split(b"\0"):
                found.append(int(file.parent.name))
    return found

"""A failure to reach Kubernetes is never a pass, is never blamed on the database, and leaves nothing behind."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest
from kubernetes.api import wait
from kubernetes.database import Database
from kubernetes.documented_role import documented_user
from program import Done, command, outlast

from kubernetes import images
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.results.history.store import load_run

pytestmark = pytest.mark.slow

LATE_FAULT = """
workload: {append: {clients: 2, rate: 50/s}}
timeline: [{at: 6s, fault: pod_delete, on: one-standby, heal: 0s}]
duration: 12s
checks: {acked_lost: 0, outage_s: 5}
"""
RECORDS: dict[str, Path] = {}
HAS_SCHEMA = "SELECT count(*) FROM pg_namespace WHERE nspname = 'outlast_load'"


@pytest.fixture(autouse=True)
def own_folders(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))


def attach(database: Database, faults: str = "pod_delete,node_drain") -> None:
    """Attach the cluster, or copy the record of an earlier test, which saves starting a relay."""
    if faults not in RECORDS:
        done = outlast("attach", database.url, "--allow", "load", "--allow", f"faults={faults}")
        assert done.code == 0, done
        RECORDS[faults] = Path(shutil.copytree("state", "attached")).resolve()
    shutil.copytree(RECORDS[faults], "state", dirs_exist_ok=True)


def relays(database: Database) -> list[str]:
    names = [pod["metadata"]["name"] for pod in database.api.get(f"{database.path}/pods")["items"]]
    return [name for name in names if name.startswith("outlast")]


def stored_verdicts() -> list[str]:
    return [load_run(path.parent)[1].verdict for path in Path("state").glob("runs/*/run.json")]


def disturbed(database: Database, disturb: Callable[[int], object]) -> Done:
    """Run a drill, and call disturb with its process id once the load is running."""
    attach(database)
    Path("late.yaml").write_text(LATE_FAULT)
    drill, log = command("drill", "late.yaml", "--lab", database.name), Path("drill.log")
    with log.open("w") as output:
        process = subprocess.Popen(drill, stdout=output, stderr=output, start_new_session=True)
    try:
        wait(lambda: "load for" in log.read_text() or process.poll() is not None, "the load")
        assert process.poll() is None, log.read_text()
        disturb(process.pid)
        code = process.wait(scaled(120))
    finally:
        process.kill()
    assert "Traceback" not in log.read_text(), log.read_text()
    return Done(code, "", log.read_text())


def assert_nothing_left(database: Database) -> None:
    wait(lambda: not relays(database), "the relay to be deleted", 40)
    wait(lambda: database.sql(HAS_SCHEMA) == "0", "the schema to be dropped", 60)


def test_an_evicted_relay_makes_the_run_invalid(database: Database) -> None:
    def evict(_pid: int) -> None:
        (relay,) = relays(database)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": relay}}
        database.api.request("POST", f"{database.path}/pods/{relay}/eviction", eviction)

    done = disturbed(database, evict)
    assert done.code == 2 and "relay" in done.err, done.err
    assert stored_verdicts() == ["invalid"]
    assert_nothing_left(database)


def test_an_api_server_that_goes_down_makes_the_run_invalid(database: Database) -> None:
    done = disturbed(database, lambda _pid: database.cluster.kill_api_server())
    database.cluster.start_api_server()
    assert done.code == 2 and "API server" in done.err, done.err
    assert stored_verdicts() == ["invalid"]
    database.wait_until_healthy()
    assert_nothing_left(database)


def test_a_token_that_expires_before_the_fault_makes_the_run_invalid(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    kubeconfig = database.api.add_user("expiring", database.namespace)
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
    valid = kubeconfig.read_text()
    done = disturbed(database, lambda _pid: database.api.write_kubeconfig("expiring", "expired"))
    kubeconfig.write_text(valid)  # the user logs in again
    assert done.code == 2 and "credentials" in done.err, done.err
    assert stored_verdicts() == ["invalid"]
    assert_nothing_left(database)


def test_ctrl_c_stores_the_run_and_cleans_up(database: Database) -> None:
    done = disturbed(database, lambda pid: os.killpg(pid, signal.SIGINT))
    assert done.code == 130, done.err
    assert not relays(database) and database.sql(HAS_SCHEMA) == "0"
    assert stored_verdicts() == ["invalid"]


def test_an_image_that_cannot_be_pulled_is_named(database: Database) -> None:
    done = outlast("attach", database.url, "--relay-image", "outlast.test/absent:1")
    assert done.code == 64 and "cannot pull the relay image outlast.test/absent:1" in done.err, done
    assert not relays(database)


def test_an_image_without_python_is_named(database: Database) -> None:
    done = outlast("attach", database.url, "--relay-image", images.PATRONI_WITHOUT_PYTHON)
    assert done.code == 64 and "does not contain python3" in done.err and "--relay-image" in done.err, done
    assert not relays(database)


def test_a_relay_that_stays_pending_is_reported_and_removed(database: Database) -> None:
    for node in database.cluster.nodes:
        database.api.request("PATCH", f"/api/v1/nodes/{node}", {"spec": {"unschedulable": True}})
    done = outlast("attach", database.url)
    assert done.code == 64 and "is still Pending" in done.err and "unschedulable" in done.err, done
    assert not relays(database)


def test_the_documented_role_suffices(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBECONFIG", str(documented_user(database.api, "documented")))
    attach(database, "pod_delete,pod_evict,node_drain,net_partition,process_pause")
    checked = outlast("doctor", "--lab", database.name)
    assert checked.code == 0, checked
    Path("both.yaml").write_text(
        "workload: {append: {clients: 2, rate: 50/s}}\n"
        "timeline: [{at: 1s, fault: net_partition, on: one-standby, heal: 3s},"
        " {at: 10s, fault: node_drain, on: one-standby, heal: 2s}]\n"
        "duration: 15s\nchecks: {acked_lost: 0}\n"
    )
    done = outlast("drill", "both.yaml", "--lab", database.name)
    assert done.code == 0 and "warning" not in done.err, done

"""Partitions and paused processes through ephemeral containers, from outside the pod network."""

from __future__ import annotations

import contextlib
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import program
import pytest
from kubernetes.api import wait
from kubernetes.database import EDITOR, Database

pytestmark = pytest.mark.timeout(600)

LAB = "ephemeral"
ALLOW = ("--allow", "load", "--allow", "faults=net_partition,net_blackhole,process_pause,process_kill")
API_SERVER = [("10.96.0.1", 443), ("10.200.0.1", 6443)]
CONNECTS = """
import socket, sys
try:
    socket.create_connection((sys.argv[1], int(sys.argv[2])), 1)
    print("yes")
except OSError:
    print("no")
"""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("ephemeral")


@pytest.fixture
def attached(database: Database, monkeypatch: pytest.MonkeyPatch, folder: Path) -> Database:
    """Attached once for all tests, by a user who may also add ephemeral containers."""
    monkeypatch.chdir(folder)
    monkeypatch.setenv("OUTLAST_STATE", str(folder / "state"))
    monkeypatch.setenv("KUBECONFIG", str(database.api.add_user("debugger", database.namespace)))
    rule = {"apiGroups": [""], "resources": ["pods/ephemeralcontainers"], "verbs": ["get", "patch"]}
    database.api.grant("debugger", [rule], database.namespace)
    if not (folder / "state/labs" / LAB).exists():
        done = program.outlast("attach", database.url, "--name", LAB, *ALLOW)
        assert done.code == 0, done.err
    return database


def drill(name: str, heal: str) -> dict[str, Any]:
    """Run a shipped drill with a light load and a short timeline."""
    settings = "timeline.0.at=2s", f"timeline.0.heal={heal}", "until=recovered", "workload.append.rate=40/s"
    options = [f"--set={setting}" for setting in settings]
    done = program.outlast("drill", name, "--lab", LAB, "--json", *options, timeout_s=240)
    assert done.out, done.err
    assert [(fault["effective"], fault["ending"]) for fault in done.json["faults"]] == [(True, None)], (
        done.out
    )
    return dict(done.json)


def run_in(database: Database, pod: str, container: str, *python: str) -> str:
    where = "--namespace", database.namespace, pod, "--container", container
    return database.api.kubectl("exec", *where, "--", "python3", "-c", *python).strip()


def connects(database: Database, pod: str, address: str, port: int) -> bool:
    return run_in(database, pod, "postgres", CONNECTS, address, str(port)) == "yes"


def containers(database: Database) -> list[str]:
    pods = database.pods().values()
    return sorted(one["name"] for pod in pods for one in pod["spec"].get("ephemeralContainers", ()))


@contextlib.contextmanager
def injected(fault: str, pod: str, *options: str) -> Iterator[subprocess.Popen[str]]:
    command = program.command("inject", fault, "--on", pod, "--lab", LAB, "--for", "5m", *options)
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            assert "took effect" in process.stdout.readline()
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("is_synchronous", [False, True])
def test_only_an_asynchronous_primary_loses_writes_when_it_is_cut_off(
    attached: Database, is_synchronous: bool
) -> None:
    attached.set_synchronous(is_synchronous)
    old = attached.primary()
    run = drill("primary-partition", heal="after_failover")
    lost = next(check for check in run["checks"] if check["name"] == "lost_writes")
    assert (lost["verdict"], lost["value"] > 0) == (("pass", False) if is_synchronous else ("fail", True))
    assert run["verdict"] == lost["verdict"], run["checks"]
    assert attached.primary() != old


@pytest.mark.slow
def test_a_paused_postgres_gives_a_verdict(attached: Database) -> None:
    run = drill("primary-pause", heal="4s")
    assert re.search(r"postgres on \S+: \d+ processes suspended", run["faults"][0]["evidence"])
    assert {check["name"]: check["verdict"] for check in run["checks"]}["lost_writes"] == "pass"
    assert run["verdict"] == "pass", run["checks"]


@pytest.mark.slow
def test_a_partition_follows_a_replaced_peer_and_ends_with_its_agent(attached: Database) -> None:
    target, peer = sorted(set(attached.pods()) - {attached.primary()})

    def address() -> str:
        return str(attached.pods().get(peer, {}).get("status", {}).get("podIP", ""))

    old = address()
    with injected("net_partition", target):
        assert not any(connects(attached, target, *server) for server in [*API_SERVER, (old, 8008)])
        attached.api.request("DELETE", f"{attached.path}/pods/{peer}")
        new = wait(lambda: address() != old and address(), "the peer's new address")
        wait(lambda: connects(attached, str(attached.primary()), new, 8008), "the new peer to listen")
        assert not connects(attached, target, new, 8008)
        container = attached.pods()[target]["spec"]["ephemeralContainers"]
        network = next(one["name"] for one in reversed(container) if "network" in one["name"])
        # All but the container's process 1: the agent, and the parent that would undo for it.
        run_in(attached, target, network, "import os; os.kill(-1, 9)")
        assert connects(attached, target, new, 8008)


@pytest.mark.slow
def test_patroni_is_paused_below_process_1_and_goes_on_when_outlast_is_killed(attached: Database) -> None:
    target = min(set(attached.pods()) - {attached.primary()})
    stopped = "import glob; print(sum(') T ' in open(f).read() for f in glob.glob('/proc/[0-9]*/stat')))"
    command = "inject", "process_kill", "--on", target, "--set", "process=manager", "--lab", LAB
    assert "patroni is PID 1" in program.outlast(*command).err
    before = containers(attached)
    with injected("process_pause", target, "--set", "process=manager"):
        assert run_in(attached, target, "postgres", stopped) == "1"
    wait(lambda: run_in(attached, target, "postgres", stopped) == "0", "Patroni to go on")
    assert containers(attached) == before


@pytest.mark.slow
def test_a_dry_run_and_a_refusal_add_no_container(
    attached: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    before, namespace = containers(attached), attached.path
    dry = program.outlast("drill", "primary-partition", "--lab", LAB, "--dry-run")
    assert "the API server at 10.200.0.1:6443" in " ".join(dry.out.split()), dry.err
    label = "pod-security.kubernetes.io/enforce"
    attached.api.request("PATCH", namespace, {"metadata": {"labels": {label: "baseline"}}})
    try:
        guarded = program.outlast("drill", "primary-pause", "--lab", LAB)
    finally:
        attached.api.request("PATCH", namespace, {"metadata": {"labels": {label: None}}})
    assert "Pod Security" in " ".join(guarded.err.split())
    monkeypatch.setenv("KUBECONFIG", str(attached.api.kubeconfig(EDITOR)))
    denied = program.outlast("drill", "primary-partition", "--lab", LAB)
    assert "pods/ephemeralcontainers" in denied.err
    assert "open connections still worked" in " ".join(denied.err.split())
    for done in (guarded, denied):
        assert done.code == 64
        assert "starting the workload" not in done.out + done.err
    assert containers(attached) == before
    left = attached.api.kubectl(
        "get", "pods,networkpolicies", "--namespace", attached.namespace, "--output=name"
    )
    assert "outlast" not in left

"""Docker labs from the command line. ``make test-all`` uses one shared cluster, and ``make proof`` runs drills."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

import psycopg
import pytest
from checkout import CHECKOUT
from daemon import at_the_daemon, need_daemon, restart_daemon
from program import command, outlast
from verdicts import assert_sound
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.docker.daemon import ask_now
from outlast._internal.lab.hosts.state import labs_folder
from outlast._internal.lab.interfaces.credentials import PASSFILE

pytestmark = pytest.mark.xdist_group("docker")
DRILLS = ("primary-power-off", "primary-partition", "frozen-primary")
BALANCER = str(CHECKOUT / "examples" / "pgbalancer_cluster_simple.json")
SYSTEMS = ("patroni", "pg_auto_failover", "streaming", "pgpool")
KILL = """
workload: {append: {clients: 2, rate: 20/s}}
timeline: [{at: 1s, fault: process_kill, on: primary, heal: 2s}]
duration: 5s
checks: {acked_lost: 0, two_writers_s: 0, replicas_equal: true, outage_s: 120}
"""


def test_a_container_cluster_starts_takes_faults_and_leaves_nothing() -> None:
    need_daemon()
    before = at_the_daemon()
    up = outlast("up", "patroni", "--runtime", "docker", "--profile", "fast", "--json")
    assert up.code == 0, up.err
    try:
        assert {"/pg-node-1", "/pg-node-2", "/pg-node-3", "/etcd-node-1"} < set(at_the_daemon())
        status = outlast("status", "--json").json
        assert status["runtime"] == "docker" and status["ready"]
        assert "1 row" in outlast("psql", "--", "-c", "select 1").out
        cut = outlast("inject", "net_partition", "--on", "one-standby", "--json")
        assert cut.code == 0, cut.err
        assert outlast("heal").code == 0
        ask_now("a container", lambda daemon: daemon.remove_container("pg-node-3", force=True))
        nodes = {node["name"]: node for node in outlast("status", "--json").json["nodes"]}
        assert not nodes["pg-node-3"]["healthy"]
        taken = outlast("up", "patroni", "--runtime", "docker", "--name", "second", "--json")
        assert taken.code == 64 and "subnet" in taken.err, taken.err
        assert not (labs_folder() / "second").exists()
    finally:
        down = outlast("down", "--all", "--json")
    assert down.code == 0 and down.json["residue"] == [], down.err
    assert at_the_daemon() == before


@pytest.mark.slow
def test_docker_publishes_a_balancer_cluster_on_its_configured_ports() -> None:
    need_daemon()
    before = at_the_daemon()
    up = outlast("up", BALANCER, "--runtime", "docker", "--json")
    assert up.code == 0, up.err
    try:
        containers = ask_now("containers", lambda daemon: daemon.containers())
        ports = {port["PublicPort"]: port["PrivatePort"] for one in containers for port in one["Ports"]}
        assert ports == {15432: 5432, 15433: 5432, 15434: 5432, 19999: 9999, 19898: 9898, 18080: 8080}
        passfile = labs_folder() / up.json["lab"] / PASSFILE
        own = f"host=127.0.0.1 user=appuser dbname=testdb passfile={passfile}"
        for port in (15432, 15434, 19999):
            with psycopg.connect(f"{own} port={port}") as connection:
                assert connection.execute("SELECT count(*) FROM users").fetchone() == (3,)
        with pytest.raises(urllib.error.HTTPError, match="404"):
            urllib.request.urlopen("http://127.0.0.1:18080/")
        asked = ["docker", "exec", "replica1", "psql", "-U", "postgres", "-d", "testdb", "-c", "TABLE users"]
        assert "3 rows" in subprocess.run(asked, capture_output=True, text=True, check=True).stdout
        with psycopg.connect(f"{own} port=15433") as connection:
            assert outlast("inject", "host_frozen", "--on", "replica1").code == 0
            with pytest.raises(psycopg.OperationalError):  # and no hang, although loopback stays up
                connection.execute("SELECT 1")
    finally:
        assert outlast("down", "--json").json["residue"] == []
    assert at_the_daemon() == before


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_the_cluster_manager_defaults_to_docker_and_its_balancers_share_a_network(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    need_daemon()
    monkeypatch.delenv("PGBALANCER_CLUSTER_RUNTIME")
    manager = [
        sys.executable,
        "-m",
        "outlast._internal.frontends.cli.operate.balancers",
        "--json",
        "--config",
        BALANCER.replace("_simple", ""),
    ]
    before = at_the_daemon()
    try:
        assert json.loads(subprocess.check_output([*manager, "--init"]))["runtime"] == "docker"
        network = ask_now("network", lambda daemon: daemon.inspect_network("pgbalancer_net"))
        assert {"pgbalancer_lb1", "primary1", "primary2"} < {
            one["Name"] for one in network["Containers"].values()
        }
    finally:
        assert json.loads(subprocess.check_output([*manager, "--destroy"]))["residue"] == []
    assert at_the_daemon() == before


def test_the_docker_runtime_is_refused_without_a_daemon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///nonexistent/socket")
    refused = outlast("up", "--runtime", "docker")
    assert refused.code == 64 and "cannot connect to the Docker daemon" in refused.err
    assert list(labs_folder().iterdir()) == []


def running_containers() -> list:
    return ask_now("containers", lambda daemon: daemon.containers(filters={"status": ["running"]}))


def assert_containers_stop(before: object) -> None:
    try:
        until(lambda: not running_containers(), "containers to end", 20)
    finally:
        down = outlast("down", "--all", "--json")
    assert down.json["residue"] == []
    assert at_the_daemon() == before


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [2, 6, 12])
def test_containers_stop_when_outlast_is_killed(seconds: int) -> None:
    need_daemon()
    before = at_the_daemon()
    tool = subprocess.Popen(
        command("drill", "primary-power-off", "--runtime", "docker"), start_new_session=True
    )
    with pytest.raises(subprocess.TimeoutExpired):
        tool.wait(seconds)
    os.killpg(tool.pid, signal.SIGKILL)
    tool.wait()
    assert_containers_stop(before)


@pytest.mark.parametrize("containers", [1, 2])
def test_containers_stop_when_outlast_is_killed_while_they_start(containers: int) -> None:
    need_daemon()
    before = at_the_daemon()
    tool = subprocess.Popen(
        command("drill", "primary-power-off", "--runtime", "docker"), start_new_session=True
    )
    try:
        until(lambda: len(running_containers()) >= containers, "the first containers", 60)
    finally:
        os.killpg(tool.pid, signal.SIGKILL)
        tool.wait()
    assert_containers_stop(before)


@pytest.mark.slow
def test_a_daemon_restart_during_a_drill_is_reported_and_leaves_nothing(tmp_path: Path) -> None:
    need_daemon()
    before = at_the_daemon()
    told = tmp_path / "stderr"
    with told.open("w") as stderr:
        tool = subprocess.Popen(command("drill", "primary-power-off", "--runtime", "docker"), stderr=stderr)
    until(lambda: "running the workload" in told.read_text(), "the workload", 60)
    restart_daemon()
    assert tool.wait(scaled(120)) not in (0, 1), "a cluster that was taken away is no verdict"
    # Which of the two appears depends on whether the daemon is back before the drill cleans up.
    assert re.search("from outside|the Docker daemon stopped responding", told.read_text())
    assert outlast("down", "--all", "--json").json["residue"] == []
    assert at_the_daemon() == before


def is_unended_outage(check: dict[str, str]) -> bool:
    """Whether the last outage never ended. A server that restarts slowly may be replaced just as the load ends."""
    return check["name"] == "outage" and "last outage is unknown" in check["summary"]


@pytest.mark.alone
@pytest.mark.parametrize("system", SYSTEMS)
def test_each_system_survives_a_killed_primary_under_load(system: str, tmp_path: Path) -> None:
    need_daemon()
    drill = tmp_path / "kill.yaml"
    drill.write_text(KILL)
    # A slow restart by pg_autoctl races the monitor's failover. The old primary then joins the election, which can
    # stay stuck (pg_auto_failover#1060).
    patient = ["--profile=default", "--set=pg_auto_failover.postgresql_restart_failure_max_retries=60"]
    words = (
        "--system",
        system,
        *(patient if system == "pg_auto_failover" else ["--profile=fast"]),
        "--set",
        "dataset=null",
        "--runtime",
        "docker",
        "--json",
    )
    done = outlast("drill", str(drill), *words)
    assert "checks" in done.json, done.err
    assert_sound([check for check in done.json["checks"] if not is_unended_outage(check)])


@pytest.mark.slow
@pytest.mark.parametrize("drill", DRILLS)
@pytest.mark.parametrize("system", SYSTEMS)
def test_a_drill_passes_on_containers_as_on_namespaces(system: str, drill: str) -> None:
    need_daemon()
    done = outlast("drill", drill, "--system", system, "--runtime", "docker", "--json", timeout_s=280)
    assert done.code == 0, done.json.get("checks") or done.err

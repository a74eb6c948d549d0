"""A program that exits while its cluster starts ends the bring-up with its own error, and nothing stays."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest
from program import outlast
from skips import cannot

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ClusterError
from outlast._internal.lab.clusters import lifecycle
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.hosts.state import cache_folder, labs_folder
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.programs import missing, program
from outlast._internal.postgres.servers.server import PostgresServer
from outlast._internal.systems.streaming.cluster import StreamingCluster
from outlast._internal.systems.streaming.system import StreamingSystem

pytestmark = pytest.mark.lab

SETTINGS = ["profile=fast", "ports={}", "dataset=null"]
FAILURE = "echo 'FATAL: unknown flag' >&2; seq 30; exit 3"
PROXIES = "services=[{name: haproxy, kind: haproxy}, {name: pgbouncer, kind: pgbouncer}]"
MONITORING = "services=[{name: exporter, kind: exporter}, {name: prometheus, kind: prometheus}]"


def script(folder: Path, name: str, body: str) -> Path:
    path = folder / name
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)
    return path


def fails(*arguments: str) -> str:
    """Run a command whose cluster cannot start, and return its error."""
    done = outlast(*arguments, *(f"--set={setting}" for setting in SETTINGS))
    assert done.code == 1, done.err
    assert "timed out after" not in done.err
    assert list(labs_folder().iterdir()) == []
    return done.err


def test_up_quotes_the_error_of_a_manager_without_passwords(tmp_path: Path) -> None:
    patroni = script(tmp_path, "patroni", f'echo "ERROR: cannot use $(head -1 pgpass)"; {FAILURE}')
    error = fails("up", "patroni", f"--set=bin={{patroni: {patroni}}}")
    assert "patroni on pg-node-1 exited with status 3" in error
    assert "FATAL: unknown flag" in error
    assert "ERROR: cannot use *:*:*:postgres:…\n" in error


@pytest.mark.slow
def test_a_drill_fails_when_its_store_exits_with_status_0(tmp_path: Path) -> None:
    etcd = script(tmp_path, "etcd", "exit 0")
    error = fails("drill", "primary-power-off", f"--set=bin={{etcd: {etcd}}}")
    assert "exited with status 0 while the cluster was starting; its log is empty" in error
    assert "etcd on etcd" in error


@pytest.mark.slow
@pytest.mark.parametrize("host", ["monitor", "secondary"])
def test_a_keeper_that_keeps_exiting_ends_the_bring_up(host: str, tmp_path: Path) -> None:
    cannot(missing("pg_autoctl"))
    spec = load_cluster("pg_auto_failover")
    name = spec.services[0].name if host == "monitor" else spec.nodes[-1].name
    body = f'case "$PWD" in */{name}) {FAILURE};; esac; exec {program("pg_autoctl")} "$@"'
    error = fails(
        "up", "pg_auto_failover", f"--set=bin={{pg_autoctl: {script(tmp_path, 'pg_autoctl', body)}}}"
    )
    assert f"pg_autoctl on {name} exited with status 3" in error
    assert error.count("restarting it") == (host == "secondary")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "arguments", "reported"),
    [
        ("prometheus-postgres-exporter", ["streaming", f"--set={MONITORING}"], "on exporter"),
        ("prometheus", ["streaming", f"--set={MONITORING}"], "prometheus on prometheus"),
        ("pgbouncer", ["streaming", f"--set={PROXIES}"], "pgbouncer on pgbouncer"),
        ("pgpool", ["pgpool"], "pgpool on pgpool"),
    ],
)
def test_a_service_that_exits_late_ends_the_bring_up(
    name: str, arguments: list[str], reported: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    cannot(missing(name, "haproxy"))
    folder = cache_folder() / f"exits-{name}"  # hosts have their own /tmp, and see the cache
    folder.mkdir(exist_ok=True)
    path = script(
        folder, name, f'case "$PWD" in */hosts/*) sleep 3; {FAILURE};; esac; exec {program(name)} "$@"'
    )
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    try:
        error = fails("up", *arguments)
    finally:
        path.unlink()
        folder.rmdir()
    assert f"{reported} exited with status 3" in error
    assert "FATAL: unknown flag" in error


async def test_a_server_may_be_restarted_but_not_die(monkeypatch: pytest.MonkeyPatch) -> None:
    complete = StreamingSystem.complete

    async def disturbed(system: StreamingSystem, cluster: StreamingCluster, progress: Progress) -> None:
        restarted, killed = (cluster.server_config(node.name).server for node in cluster.spec.nodes[1:3])
        await restarted.stop(30)
        await killed.ask(cluster.spec.primary().address, "SELECT pg_sleep(1)", 30)
        await restarted.start(30)
        await kill_from_inside(killed)
        await complete(system, cluster, progress)

    async def kill_from_inside(server: PostgresServer) -> None:
        (pid,) = await server.pids()
        await server.host.run(
            Program("sh", ["sh", "-c", f"kill -{signal.SIGKILL:d} {pid}"], "log"), timeout_s=30
        )

    monkeypatch.setattr(StreamingSystem, "complete", disturbed)
    spec = load_cluster("streaming", SETTINGS)
    with pytest.raises(ClusterError, match=f"postgres on {spec.nodes[2].name} was killed by signal 9"):
        await lifecycle.bring_up(spec, "dying", lambda _words: None, keep=True)
    assert list(labs_folder().iterdir()) == []

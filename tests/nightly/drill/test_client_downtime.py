"""What clients see of real servers: refused logins, waiting commits, late writes and poolers."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import pytest
from plain_servers import _AS_USER, PlainServers, _free_port, plain_servers
from program import outlast
from skips import needs
from waiting import until

from outlast._internal.base.clock import now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.postgres.clients.connection_probe import SETUP, probing_connections
from outlast._internal.postgres.workloads.soak_writer import SoakWriterWorkload
from outlast._internal.results.checkers.availability.outage import longest_gap
from outlast._internal.results.history.connections import read_attempts
from outlast._internal.results.history.history import History
from outlast._internal.results.history.reading import live_counts, read_ops
from outlast._internal.results.history.store import load_run

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PlainServers]:
    with plain_servers(tmp_path_factory.mktemp("servers")) as running:
        running.sql("GRANT CREATE ON SCHEMA public TO app")
        yield running


def probe(servers: PlainServers, folder: Path) -> AbstractContextManager[None]:
    servers.sql("SET ROLE app", *SETUP)
    dsns = [f"{servers.dsn('db2', 'db1')} target_session_attrs=read-write"]
    return probing_connections(
        WorkerConfig("w", str(folder / "ops"), "", 1, probe_dsns=dsns, probe_period_s=0.1)
    )


def wait_for(folder: Path, outcome: str, count: int = 1) -> None:
    """Wait for a number of further attempts with this outcome."""
    since_ns = now_ns()
    until(
        lambda: (
            sum(one.outcome == outcome and one.start_ns > since_ns for one in read_attempts(folder)) >= count
        ),
        f"{count} attempts that are {outcome}",
    )


def test_refused_logins_are_recorded_and_a_dropped_table_is_not_a_refusal(
    servers: PlainServers, tmp_path: Path
) -> None:
    with probe(servers, tmp_path):
        wait_for(tmp_path, "committed")
        servers.sql("ALTER ROLE app NOLOGIN")
        wait_for(tmp_path, "refused")
        servers.sql("DROP TABLE outlast_connections", "ALTER ROLE app LOGIN")
        wait_for(tmp_path, "committed")
    refused = [attempt for attempt in read_attempts(tmp_path) if attempt.outcome == "refused"]
    ((error, sqlstate),) = {(attempt.error, attempt.sqlstate) for attempt in refused}
    assert error.endswith('FATAL: role "app" is not permitted to log in')
    assert sqlstate == "28000"


def test_the_probe_leaves_one_backend_waiting_for_a_missing_standby(
    servers: PlainServers, tmp_path: Path
) -> None:
    with probe(servers, tmp_path):
        wait_for(tmp_path, "committed")
        servers.wait_for("absent")
        wait_for(tmp_path, "unanswered", 3)
        waiting = servers.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
        servers.wait_for("")
        wait_for(tmp_path, "committed")
    assert waiting == [(1,)]


def test_downtime_counts_from_when_a_late_write_was_due(servers: PlainServers, tmp_path: Path) -> None:
    workload = SoakWriterWorkload()
    servers.sql("SET ROLE app", *workload.setup)
    config = WorkerConfig(
        "w",
        str(tmp_path),
        servers.dsn("db1"),
        1,
        workload.name,
        rate_per_s=workload.rate_per_s,
        late_max_s=600,
    )
    worker = workload.worker(config)
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(worker.run)
        try:
            until(lambda: live_counts(tmp_path)[0].ok >= 10, "the first batch")
            servers.sql(
                "ALTER ROLE app NOLOGIN",
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'",
            )
            end_ns = now_ns() + 2 * NS_PER_S
            until(lambda: now_ns() > end_ns, "two seconds without a connection")
            servers.sql("ALTER ROLE app LOGIN")
            until(lambda: live_counts(tmp_path)[0].last_ack_ns > end_ns, "a late write")
        finally:
            worker.stop()
        running.result()
    assert longest_gap(History(read_ops(tmp_path)), workload.name).seconds > 1.4


def load(folder: Path, servers: PlainServers, *arguments: str, settings: str = "") -> dict[str, Any]:
    file = folder / "own.yaml"
    assert outlast("attach", servers.dsn(), "--name", "own", "--out", str(file)).code == 0
    try:
        file.write_text(file.read_text() + settings)
        assert outlast("attach", str(file), "--allow", "load").code == 0
        done = outlast("load", *arguments, "--lab", "own", "--duration", "3s", "--clients", "2", "--json")
    finally:
        outlast("detach", "--lab", "own")
    report: dict[str, Any] = json.loads(done.out)
    assert "store" in report, report
    return report


def test_pgbench_keeps_to_its_rate_and_each_transaction_is_counted(
    servers: PlainServers, tmp_path: Path
) -> None:
    report = load(tmp_path, servers, "pgbench", "--rate", "20/s")
    ops = load_run(Path(report["store"]))[0].ops
    ran_s = (ops.complete_ns.max() - ops.invoke_ns.min()) / NS_PER_S
    assert 20 < report["acked_writes"] < 35 * ran_s


@needs("pgbouncer")
def test_a_write_through_a_local_pooler_is_credited_to_its_node(
    servers: PlainServers, tmp_path: Path
) -> None:
    """The pooler reaches the server at another address than Outlast does."""
    servers.sql(
        "ALTER SYSTEM SET listen_addresses = '127.0.0.1,127.0.0.2'",
        "CREATE ROLE pooled LOGIN IN ROLE app",
        "ALTER ROLE pooled SET search_path = outlast_load",
    )
    servers.stop("db1")
    servers.start("db1")
    port = _free_port()
    (tmp_path / "users").write_text('"pooled" ""\n')
    (tmp_path / "pooler.ini").write_text(
        f"[databases]\n* = host=127.0.0.2 port={servers.ports['db1']}\n[pgbouncer]\nlisten_addr = 127.0.0.1\n"
        f"listen_port = {port}\nunix_socket_dir =\nauth_type = trust\nauth_file = {tmp_path}/users\n"
        "pool_mode = transaction\nignore_startup_parameters = options\n"
    )
    with subprocess.Popen([*_AS_USER, "pgbouncer", "-q", str(tmp_path / "pooler.ini")]) as pooler:
        try:
            route = f"clients: host=127.0.0.1 port={port} user=pooled\n"
            report = load(tmp_path, servers, "append", "--rate", "20/s", settings=route)
        finally:
            pooler.kill()
    (primary,) = {seen["node"] for seen in report["transitions"] if seen["role"] == "primary"}
    history = load_run(Path(report["store"]))[0]
    assert history.ops.node_names == (primary,)
    # Nothing failed, so the longest wait for a new connection is the slowest login and commit.
    attempts = [one for one in history.connections if one.start_ns < history.end_ns]
    assert {one.outcome for one in attempts} == {"committed"}
    slowest_s = max(one.end_ns - max(one.start_ns, history.start_ns) for one in attempts) / NS_PER_S
    assert report["connect_outage_s"] == pytest.approx(slowest_s, abs=1e-5)
    assert report["connections"]["refused"] == 0

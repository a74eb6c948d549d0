"""Both examples in each command's help, and so on its page of the reference, run as they are written.

No option is added. Only the names of the user's own hosts, accounts and system directories are replaced, by stand-ins
on this machine. An example that runs a long workload is interrupted after its first write.
"""

from __future__ import annotations

import shutil
import sys
import threading
from collections.abc import Iterator
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from checkout import CHECKOUT
from daemon import small_daemon
from first_write import (
    INTERRUPTED,
    assert_nothing_left,
    labs_removed,
    run_to_end,
    run_to_first_write,
    started,
)
from lab_ssh import start_with_ssh
from plain_patroni import PlainPatroni
from program import outlast
from skips import needs
from waiting import until

from outlast._internal.frontends.cli.examples import EXAMPLES
from outlast._internal.lab.clusters import lookup
from outlast._internal.systems.pgpool.system import TOOLS as PGPOOL_PROGRAMS

SAMPLES = CHECKOUT / "examples"

CLUSTER_FILE = "{system: patroni, nodes: 3, backup: on}"
LOAD_PROGRAM = """\
import os
import psycopg

with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as connection:
    connection.execute("CREATE TABLE IF NOT EXISTS orders (id serial)")
    while True:
        connection.execute("INSERT INTO orders DEFAULT VALUES")
        connection.execute("SELECT pg_sleep(0.05)")
"""

WITHOUT_A_LAB = (
    "ls drills",
    "ls settings --json",
    "show primary-power-off",
    "show fault net_partition --json",
    "learn",
    "doctor",
    "init",
    "init --json",
    "examples",
    "examples samples --json",
    "validate cluster.yaml",
    "validate drill.yaml --json",
    "import patroni.yml haproxy.cfg --out cluster.yaml",
    "import docker-compose.yml --nodes 3 --set sync=on -v",
    "dashboards grafana",
    "dashboards /etc/grafana",
    "check history.edn --model cas-register",
    "clean",
    "clean --runs --older-than 30d",
    "serve",
    "serve --port 8090",
)

# Each of these starts its own labs. The values are the programs that it needs from `make systems`.
EXPERIMENTS = {
    "assess patroni.yml haproxy.cfg --rto 30s --html assessment.html": ("haproxy",),
    "assess cluster.yaml --set sync=strict --set watchdog=on --budget 20m": ("pgbackrest",),
    "drill primary-power-off --profile fast": (),
    "drill primary-partition --system cluster.yaml --junit verdict.xml -- python my_load.py": ("pgbackrest",),
    "suite failover --junit verdicts.xml": (),
    "suite checklist --system streaming": ("prometheus",),
    "chaos --duration 60 --seed 7": (),
    "chaos primary-failure": (),
    "soak --duration 30m": (),
    "soak --duration 1800 --failover-interval 300": (),
    "matrix --systems patroni,streaming --drills postgres-kill": (),
    "matrix --systems patroni --drills switchover --runs 3": (),
    "campaign primary-power-off --profile fast --runs 20": (),
    "campaign primary-partition --set sync=on,off --until ci=5%": (),
    "search --profile fast": (),
    "search --system cluster.yaml --runs 100 --keep-going": ("pgbackrest",),
    "tune patroni --rto 30s": (),
    "tune pgpool --rto 20s --tolerate stall=8s,loss=10%": PGPOOL_PROGRAMS,
    "learn 1": (),
}

# The commands of a session run in order. Those that are not examples only prepare the next one.
SESSIONS = {
    "inspect": (
        "up patroni --set sync=on",
        "status --watch",
        "credentials",
        "psql -- -c 'select 1'",
        "psql --node pg-node-2 --superuser",
        "exec pg-node-1 -- df -h",
        "exec pg-node-2 -- ps aux",
        "logs -f",
        "logs pg-node-1",
        "notify http://127.0.0.1:8080/hook",
        "set work_mem=8MB",
        "pause",
        "resume",
        "load append --rate 200/s --duration 60",
        "load command -- python my_load.py",
        "down",
    ),
    "change-primary": ("up patroni", "switchover", "failover", "down"),
    "choose-primary": (
        "up patroni --set sync=off",  # with sync=on, Patroni switches only to the standby that it made synchronous
        "switchover --to pg-node-2",
        "failover --to pg-node-3",
        "down",
    ),
    "stop-and-start": (
        "up patroni",
        "restart",
        "restart pg-node-2",
        "maintenance pg-node-2 on",
        "maintenance pg-node-2 off",
        "reseed pg-node-2",
        "stop pg-node-2",
        "start pg-node-2",
        "stop pg-node-1 pg-node-2",
        "start pg-node-1 pg-node-2",
        "down",
    ),
    "resize": (
        "up patroni --name orders",
        "add-node pg-node-4 --json",
        "remove-node pg-node-3",
        "add-node pg-node-3",
        "remove-node pg-node-3 --lab orders",
        "add-node",
        "reseed pg-node-2 --lab orders",
        "down",
    ),
    "inject": (
        "up patroni --name orders",
        "inject net_partition --on pg-node-2",
        "heal",
        "inject host_frozen --on primary",
        "heal --lab orders",
        "down",
    ),
    "named-lab": (
        "up cluster.yaml --name orders --with monitoring",
        "credentials --lab orders --json",
        "doctor --lab orders",
        "export config --lab orders",
        "notify https://example.org/hook --lab orders",
        "set max_connections=250 --lab orders",
        "pause --lab orders",
        "resume --lab orders",
        "backup",
        "backup orders --json",
        "backups",
        "backups orders --json",
        "restore",
        "restore orders --json",
        "down --all",
    ),
    "stored-run": (
        "up streaming",
        "load append --duration 3",
        "down",
        "report last",
        "report last --html report.html",
        "check last",
        "export last --format jepsen-edn",
    ),
}
SESSION_PROGRAMS = {"named-lab": ("pgbackrest", "prometheus")}

ON_THE_USERS_CLUSTER = (
    "status --dsn 'host=db1,db2 user=monitor dbname=postgres'",
    "attach 'host=db1,db2 user=monitor dbname=postgres'",
    "detach",
    "attach http://db1:8008 --allow switchover",
    "detach",
    "attach http://db1:8008 --name staging",
    "detach --lab staging",
)
OVER_SSH = ("collect db1 db2 db3 --out prod", "collect admin@db1 admin@db2 --sudo --out prod --json")
AFTER_A_FAILED_RUN = ("shrink last", "shrink last --fails 1 --of 5 --out smallest.yaml")
WITH_DOCKER = ("image ls", "image rm")
DOWNLOADS = ("install postgresql 17", "install postgresql 16.4 --json")
SHORT_BENCHMARK = "bench commands --json"
LONG_BENCHMARK = "bench bringup"

UNTIL_CTRL_C = ("serve", "notify", "logs -f", "status --watch")
LONG_LOADS = ("load append --rate", "load command")
NEED_A_HEALTHY_CLUSTER = (
    "switchover",
    "failover",
    "restart",
    "reseed",
    "stop",
    "inject",
    "maintenance pg-node-2 on",
)

pytestmark = pytest.mark.timeout(900)


@pytest.fixture(autouse=True)
def _users_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Work in a directory with the files that the examples name."""
    shutil.copytree(SAMPLES / "imports/compose", tmp_path, dirs_exist_ok=True)
    shutil.copy(SAMPLES / "drill.yaml", tmp_path)
    (tmp_path / "cluster.yaml").write_text(CLUSTER_FILE)
    (tmp_path / "my_load.py").write_text(LOAD_PROGRAM)
    (tmp_path / "history.edn").write_text(
        "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n"
    )
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")  # a python that has psycopg
    # `doctor` and `down --all` must not reach a Docker daemon that the test does not own.
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no-docker.sock")
    with labs_removed():
        yield


class WebhookHandler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(HTTPStatus.NO_CONTENT)
        self.end_headers()


@pytest.fixture
def webhook_url() -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), WebhookHandler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/hook"
        server.shutdown()


def is_cluster_healthy() -> bool:
    return bool(run_to_end("status --json").json["ready"])


def run_example(line: str, stand_ins: dict[str, str]) -> None:
    for placeholder, stand_in in stand_ins.items():
        line = line.replace(placeholder, stand_in)
    if line.startswith(NEED_A_HEALTHY_CLUSTER):
        until(is_cluster_healthy, f"a healthy cluster before {line!r}", 120, poll_s=1)
    if line.startswith(UNTIL_CTRL_C):
        with started(line) as running:
            running.wait_for(running.output, "its first output")
            running.interrupt([0, INTERRUPTED])
    elif line.startswith(LONG_LOADS):
        run_to_first_write(line)
    else:
        run_to_end(line)


def test_no_example_is_left_out() -> None:
    tested = {*WITHOUT_A_LAB, *EXPERIMENTS, *ON_THE_USERS_CLUSTER, *OVER_SSH, *AFTER_A_FAILED_RUN}
    tested.update(WITH_DOCKER, DOWNLOADS, [SHORT_BENCHMARK, LONG_BENCHMARK], *SESSIONS.values())
    left_out = [line for pair in EXAMPLES.values() for line in pair if line not in tested]
    assert left_out == [], "add each of these examples to a list in this file"


@pytest.mark.parametrize("line", WITHOUT_A_LAB)
def test_an_example_that_needs_no_lab_succeeds(line: str, tmp_path: Path) -> None:
    if line.endswith("--out cluster.yaml"):
        Path("cluster.yaml").unlink()
    run_example(line, {"/etc/grafana": str(tmp_path / "etc/grafana")})


@pytest.mark.lab
@pytest.mark.parametrize(
    "line", [pytest.param(line, marks=needs(*programs)) for line, programs in EXPERIMENTS.items()]
)
def test_an_experiment_reaches_its_first_write_and_ends_cleanly_on_ctrl_c(line: str) -> None:
    run_to_first_write(line)


@pytest.mark.lab
@pytest.mark.parametrize(
    "session", [pytest.param(name, marks=needs(*SESSION_PROGRAMS.get(name, ()))) for name in SESSIONS]
)
def test_the_examples_of_a_session_succeed(session: str, webhook_url: str) -> None:
    stand_ins = {"http://127.0.0.1:8080/hook": webhook_url, "https://example.org/hook": webhook_url}
    for line in SESSIONS[session]:
        run_example(line, stand_ins)
    assert_nothing_left()


@pytest.mark.lab
def test_the_examples_for_an_existing_cluster_succeed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PGUSER", "postgres")  # Patroni's URL names no database user
    (tmp_path / "servers").mkdir()
    cluster = PlainPatroni(tmp_path / "servers", dcs={}, own={})
    ports = cluster.ports
    stand_ins = {
        "host=db1,db2": f"host=127.0.0.1,127.0.0.1 port={ports['db1']},{ports['db2']}",
        "db1:8008": f"127.0.0.1:{ports['db1-api']}",
    }
    with cluster.running():
        cluster.sql("CREATE ROLE monitor LOGIN IN ROLE pg_monitor")
        for line in ON_THE_USERS_CLUSTER:
            run_example(line, stand_ins)
    assert_nothing_left()


@pytest.mark.lab
@needs("haproxy", "pgbouncer", "keepalived", "ip", "sshd")
def test_the_examples_of_collect_succeed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    start_with_ssh(tmp_path, monkeypatch)
    for line in OVER_SSH:
        run_example(line, {"admin@": "postgres@"})
        shutil.rmtree("prod")


@pytest.mark.lab
def test_the_examples_of_shrink_reach_their_first_write() -> None:
    lossy = ("--system=streaming", "--profile=fast", "--duration=15s", "--set=sync=off")
    failed = outlast("drill", "primary-partition", *lossy, timeout_s=200)
    assert failed.code == 1, failed.out + failed.err
    (failed_run,) = Path("state/runs").iterdir()
    for line in AFTER_A_FAILED_RUN:
        run_to_first_write(line)
        # The next example's `last` must be the failed run too.
        for later_run in set(failed_run.parent.iterdir()) - {failed_run}:
            shutil.rmtree(later_run)


def test_the_examples_of_image_succeed(monkeypatch: pytest.MonkeyPatch) -> None:
    # `image rm` gets a daemon of its own, because it would remove the images of other tests.
    with small_daemon() as (address, _data_directory):
        monkeypatch.setenv("DOCKER_HOST", address)
        for line in WITH_DOCKER:
            run_to_end(line)


@pytest.mark.parametrize("line", DOWNLOADS)
def test_an_example_of_install_succeeds(line: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # A build in the shared cache would change which version other tests run.
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    run_to_end(line)


@pytest.mark.lab
def test_the_short_benchmark_succeeds() -> None:
    run_to_end(SHORT_BENCHMARK)


@pytest.mark.lab
def test_the_long_benchmark_finishes_its_first_cluster_and_ends_cleanly_on_ctrl_c() -> None:
    """It runs no workload, so there is no write to wait for."""
    with started(LONG_BENCHMARK) as running:
        running.wait_for(lookup.labs, "its first lab")
        running.wait_for(lambda: not lookup.labs(), "the removal of that lab")
        running.wait_for(lookup.labs, "its next lab")
        running.interrupt([INTERRUPTED])
        assert_nothing_left()

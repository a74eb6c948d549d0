"""Campaigns on a real Dask cluster whose workers share no folder with the campaign."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from checkout import CHECKOUT
from distributed import Client
from program import command, outlast
from waiting import until

from outlast import cluster
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.frontends.cli.main import run
from outlast._internal.lab.hosts.state import runs_folder
from outlast._internal.postgres.builds.install import find
from outlast._internal.results.history.store import load_run

RUNS = 60
PLANTED = CHECKOUT / "tests/support" / "planted"
DRILL = """
name: quick
cluster: {preset: streaming, nodes: 2, sync: off}
workload: {append: {clients: 4, rate: 50/s}}
timeline: []
duration: 1s
checks: {acked_lost: 0}
"""


@dataclass
class Fleet:
    """A scheduler, which is the first process, and its workers."""

    folder: Path
    address: str = ""
    processes: list[subprocess.Popen[bytes]] = field(default_factory=list)

    @property
    def user_files(self) -> Path:
        """A directory in whose place the scheduler and the workers see ``decoys``. It is their working directory."""
        return self.folder.parent / "user"

    @property
    def decoys(self) -> Path:
        return self.folder.parent / "decoys"

    @property
    def option(self) -> tuple[str, str]:
        return "--executor", self.address.replace("tcp", "dask")

    def start(self, *words: str, state: str = "") -> None:
        hide = 'mount --bind "$1" "$2" && mount -t tmpfs none "$3" && cd "$2" && shift 3 && exec "$@"'
        argv = ["unshare", "--mount", "sh", "-c", hide, "sh"]
        argv += map(str, (self.decoys, self.user_files, runs_folder()))
        argv += [sys.executable, "-m", "dask", *words, "--host", "127.0.0.1", "--no-dashboard"]
        env = {
            **os.environ,
            "OUTLAST_STATE": str(self.folder / state),
            "OUTLAST_CONFIG": str(self.decoys / "config.toml"),
            "DASK_TEMPORARY_DIRECTORY": str(self.folder),
        }
        self.processes.append(subprocess.Popen([*argv, "--dashboard-address", "127.0.0.1:0"], env=env))

    def add_workers(self, count: int, *, apart: bool = False) -> None:
        for number in range(count):
            self.start(
                "worker", self.address, "--no-nanny", "--resources", "labs=1", state=str(number) * apart
            )
        with Client(self.address, timeout=scaled(30)) as client:
            client.wait_for_workers(count, timeout=scaled(30))

    def campaign(self, *words: str) -> tuple[str, ...]:
        executor = self.address.replace("tcp", "dask")
        return ("campaign", str(self.folder.parent / "quick.yaml"), "--executor", executor, "--json", *words)

    def run_directories(self) -> dict[str, Path]:
        """Return a path to each run's directory in memory, by its name. Only a process that has it can show it."""
        found = {}
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                for state in ("", "0", "1"):
                    for directory in Path(f"{process}/root{self.folder}", state).glob("remote-runs/*"):
                        found.setdefault(directory.name, directory)
        return found

    def in_runs(self, pattern: str) -> list[Path]:
        with contextlib.suppress(OSError):  # a process has just exited
            return [path for directory in self.run_directories().values() for path in directory.glob(pattern)]
        return []

    def labs(self) -> list[Path]:
        return self.in_runs("labs/*")


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[Fleet]:
    (tmp_path / "quick.yaml").write_text(DRILL)
    fleet, file = Fleet(tmp_path / "fleet"), tmp_path / "scheduler.json"
    fleet.user_files.mkdir()
    fleet.decoys.mkdir()
    (fleet.decoys / "config.toml").write_text("a decoy")
    try:
        fleet.start("scheduler", "--port", "0", "--scheduler-file", str(file))
        until(lambda: file.exists() and file.read_text().endswith("}"), "the scheduler to listen")
        fleet.address = json.loads(file.read_text())["address"]
        yield fleet
    finally:
        for process in fleet.processes:
            process.kill()
            process.wait()


def numbers() -> list[int]:
    lines = [line for file in runs_folder().glob("*/runs.jsonl") for line in file.read_text().splitlines()]
    return sorted(json.loads(line)["number"] for line in lines)


def test_a_worker_runs_a_drill_file_and_returns_the_store_of_a_run_that_did_not_pass(fleet: Fleet) -> None:
    refused = outlast(*fleet.campaign())
    assert (refused.code, [*runs_folder().iterdir()]) == (64, [])
    assert "--resources labs=" in refused.json["error"]["hint"]
    fleet.add_workers(1)
    done = outlast(*fleet.campaign("--runs", "1", "--set", "checks.leader_changes=1"))
    assert done.code == 2, done.err
    row = json.loads(Path(done.json["store"], "runs.jsonl").read_text())
    assert Path(row["store"]).is_relative_to(runs_folder())
    assert outlast("report", row["store"], "--json").json["acked"] == row["acked"] > 0
    assert str(fleet.folder) not in row["replay"]
    until(lambda: not fleet.run_directories(), "the run's files to go")


def test_a_simulated_search_finds_the_same_on_a_worker_as_here(fleet: Fleet) -> None:
    def suspects(*words: str) -> list[object]:
        done = outlast(
            "search", "--simulate", "--set", "sync=off", "--runs", "10", "--seed", "1", "--json", *words
        )
        assert done.code == 2, done.err
        return [(suspect["title"], suspect["seed"], suspect["run"]) for suspect in done.json["suspects"]]

    fleet.add_workers(1)
    assert suspects("--executor", fleet.address.replace("tcp", "dask")) == suspects()
    until(lambda: not fleet.run_directories(), "the run's files to go")


@pytest.mark.timeout(600)
def test_two_workers_assess_files_that_they_cannot_read(fleet: Fleet, tmp_path: Path) -> None:
    files = shutil.copytree(CHECKOUT / "benchmarks/sound_cluster", tmp_path / "files")
    (files / "haproxy.cfg").unlink()
    fleet.add_workers(2, apart=True)
    words = (
        "assess",
        str(files),
        "--executor",
        fleet.address.replace("tcp", "dask"),
        "--no-simulate",
        "--json",
    )
    with (
        (log := tmp_path / "log").open("w") as errors,
        subprocess.Popen(command(*words), stdout=subprocess.PIPE, stderr=errors) as running,
    ):
        try:
            until(lambda: log.read_text().count("running:") > 1, "the files to be packed", 60)
            shutil.rmtree(files)
            until(lambda: len(fleet.labs()) == 2, "two labs", 60)
            until(
                lambda: len(re.findall("passed:|found:|no verdict:", log.read_text())) > 1, "two results", 200
            )
            running.send_signal(signal.SIGINT)
            result = json.loads(running.communicate(timeout=scaled(60))[0])
        finally:
            running.kill()
    assert "as-written" in result["cluster"]
    assert {one["acked_lost"] for one in result["tested"] if one["acked"]} == {0}, log.read_text()
    until(lambda: not fleet.run_directories(), "the labs and the copies to be removed", 60)


@pytest.mark.slow
@pytest.mark.timeout(60 * RUNS)
def test_a_planted_rate_is_measured_although_a_worker_and_the_campaign_are_killed(
    fleet: Fleet, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PYTHONPATH", str(PLANTED), prepend=os.pathsep)
    (tmp_path / "quick.yaml").write_text(
        DRILL.replace("[]", "[{at: 0.5s, fault: planted_loss, on: primary}]")
    )
    fleet.add_workers(2)
    words = fleet.campaign("--runs", str(RUNS), "--duration", "2s", "--seed", "1")
    with subprocess.Popen(command(*words), stdout=subprocess.DEVNULL) as campaign:
        until(lambda: len(numbers()) >= RUNS // 2 and len(fleet.labs()) == 2, "half of the runs", 20 * RUNS)
        fleet.processes[1].kill()
        until(lambda: len(numbers()) >= 2 * RUNS // 3, "two thirds of the runs", 20 * RUNS)
        campaign.kill()
    done = outlast(*words, "--resume", timeout_s=20 * RUNS)
    assert done.code == 1, done.err
    [cell] = done.json["cells"]
    assert cell["counted"] == RUNS
    assert cell["rate_low"] <= 0.2 <= cell["rate_high"]
    assert numbers() == list(range(RUNS))
    assert fleet.labs() == []


@pytest.mark.slow
@pytest.mark.parametrize("victim", ["campaign", "scheduler"])
def test_a_run_ends_with_its_campaign_or_scheduler(fleet: Fleet, victim: str) -> None:
    fleet.add_workers(1)
    argv = command(*fleet.campaign("--duration", "1h"))
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as campaign:
        until(fleet.labs, "a lab")
        (campaign if victim == "campaign" else fleet.processes[0]).kill()
        out, err = campaign.communicate(timeout=scaled(60))
    until(lambda: not fleet.labs(), "the lab to be removed", 60)
    if victim == "scheduler":
        assert "--resume" in json.loads(out)["error"]["hint"]
        assert b"Traceback" not in err, err.decode()


@pytest.mark.parametrize("where", ["slurm", "dask://", "dask://127.0.0.1:port"])
def test_a_wrong_executor_is_refused(where: str) -> None:
    assert run(["campaign", "switchover", "--executor", where]) == 64
    assert [*runs_folder().iterdir()] == []


@pytest.mark.timeout(600)
def test_the_workers_run_the_steps_of_a_tour(fleet: Fleet) -> None:
    fleet.add_workers(2)
    where = ("--executor", fleet.address.replace("tcp", "dask"))
    cluster = ("streaming", "--nodes", "2", "--accept-differences")
    done = outlast("assess", *cluster, "--only", "tour", *where, "--json", timeout_s=500)
    takeovers = [cell for cell in done.json["coverage"] if cell["duty"] == "takes over"]
    assert [(cell["state"], cell["label"]) for cell in takeovers] == [("proved", "by an operator")] * 2
    assert fleet.labs() == []


def plant_decoys(fleet: Fleet) -> None:
    """Give the workers an unusable file in place of each of the user's files."""
    shutil.copytree(
        fleet.user_files,
        fleet.decoys,
        copy_function=lambda _source, decoy: Path(decoy).write_text("a decoy;"),
        dirs_exist_ok=True,
    )


def files_containing(directory: Path, text: str) -> list[str]:
    found = subprocess.run(["grep", "-rlsF", text, directory], capture_output=True, text=True, check=False)
    return found.stdout.splitlines()


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "arguments",
    [
        "switchover --system prod --accept-differences --set data=rows.sql",
        "chaos health --duration 3s --system cluster.yaml",
        "bench.yaml --system cluster.yaml",
    ],
)
def test_a_worker_runs_the_users_files_and_not_its_own(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch, arguments: str
) -> None:
    monkeypatch.chdir(fleet.user_files)
    shutil.copytree(CHECKOUT / "examples/patroni-keepalived", "prod")
    Path("rows.sql").write_text("CREATE TABLE sent (a int);")
    Path("insert.sql").write_text("INSERT INTO sent VALUES (1);")
    Path("cluster.yaml").write_text("{system: streaming, nodes: 2, data: rows.sql}")
    Path("bench.yaml").write_text(
        "timeline: []\nduration: 3s\nworkload: {pgbench: {clients: 2, rate: 50/s, scripts: [insert.sql@2]}}"
    )
    plant_decoys(fleet)
    fleet.add_workers(1)
    done = outlast("campaign", *arguments.split(), "--runs", "1", *fleet.option, "--json", timeout_s=250)
    assert "store" in done.json, done.json
    row = json.loads(Path(done.json["store"], "runs.jsonl").read_text())
    assert row["acked"], row
    assert row["verdict"] != "fail", row


@pytest.mark.timeout(300)
def test_a_killed_worker_is_reported_and_leaves_no_passwords(fleet: Fleet) -> None:
    rows = fleet.user_files / "rows.sql"
    rows.write_text("CREATE TABLE logins AS SELECT 'sesame-4711' AS password;")
    fleet.add_workers(2, apart=True)
    argv = command(*fleet.campaign("--runs", "1", "--duration", "4s", "--set", f"data={rows}"))
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as campaign:
        try:
            until(lambda: fleet.in_runs("runs/*"), "the run to start", 90)
            [directory] = fleet.run_directories().values()
            fleet.processes[1 + int(directory.parents[1].name)].kill()
            out, err = campaign.communicate(timeout=scaled(120))
        finally:
            campaign.kill()
    assert re.search(r"retrying.*the Dask worker tcp://\S+ was lost", err), err
    row = json.loads(Path(json.loads(out)["store"], "runs.jsonl").read_text())
    assert row["tries"] > 1 and row["acked"]
    until(lambda: not fleet.run_directories(), "the run's files to go", 60)
    assert files_containing(fleet.folder, "sesame-4711") == []


def freeze_tree(pid: int) -> list[int]:
    """Stop a process and its descendants, so that none can react to the death of another. Return their IDs."""
    frozen = []
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGSTOP)
        frozen.append(pid)
    children = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True, check=False)
    for child in children.stdout.split():
        frozen += freeze_tree(int(child))
    return frozen


def processes_with_files(fleet: Fleet) -> list[int]:
    """Return the fleet's processes that have a run's directory mounted: its keeper, the run, and the lab."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f" {fleet.folder}/remote-runs" in (process / "mounts").read_text():
                found.append(int(process.name))
    return found


def loop_devices_of(run_name: str) -> list[str]:
    backing_files = []
    for file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):
            backing_files.append(file.read_text())
    return [path for path in backing_files if f"/{run_name}/labs/" in path]


@pytest.mark.timeout(300)
@pytest.mark.parametrize("victims", ["process tree", "control group"])
def test_a_worker_that_is_killed_with_its_run_leaves_no_passwords(fleet: Fleet, victims: str) -> None:
    rows = fleet.user_files / "rows.sql"
    rows.write_text("CREATE TABLE logins AS SELECT 'sesame-4711' AS password;")
    fleet.add_workers(1)
    settings = ("--set", f"data={rows}", "--set", "disks=on")
    argv = command(*fleet.campaign("--runs", "1", "--duration", "1h", *settings))
    with subprocess.Popen(argv, stdout=subprocess.DEVNULL) as campaign:
        try:
            until(lambda: fleet.in_runs("runs/*/ops/*"), "the load to start", 90, poll_s=0.5)
            [(name, directory)] = fleet.run_directories().items()
            assert files_containing(directory, "sesame-4711")
            assert loop_devices_of(name)
            frozen = set(freeze_tree(fleet.processes[1].pid))
            while victims == "control group" and (running := set(processes_with_files(fleet)) - frozen):
                frozen.update(running, *map(freeze_tree, running))
            for pid in frozen:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            until(lambda: not processes_with_files(fleet), "the run's processes to end")
            until(lambda: not loop_devices_of(name), "the disks to be released")
        finally:
            campaign.kill()
    assert files_containing(fleet.folder, "sesame-4711") == []
    assert [*fleet.folder.glob("remote-runs/*"), *fleet.folder.glob("labs/*")] == []


@pytest.mark.timeout(300)
def test_disk_faults_work_on_a_worker(fleet: Fleet) -> None:
    timeline = """
      - {at: 1s, fault: disk_slow, on: primary, params: {write_iops: 20}, heal: 2s}
      - {at: 4s, fault: power_loss, on: all, heal: 1s}"""
    drill = DRILL.replace(" []", timeline).replace("duration: 1s", "duration: 12s")
    (fleet.folder.parent / "quick.yaml").write_text(drill)
    fleet.add_workers(1)
    done = outlast(*fleet.campaign("--runs", "1", "--set", "disks=on", "--set", "fsync=off"), timeout_s=250)
    row = json.loads(Path(done.json["store"], "runs.jsonl").read_text())
    assert row["verdict"] == "fail", row
    history, _ = load_run(Path(row["store"]))
    assert [(fault.fault, fault.effective) for fault in history.faults] == [
        ("disk_slow", True),
        ("power_loss", True),
    ]


@pytest.mark.timeout(400)
def test_an_assessment_keeps_every_run_and_each_can_be_repeated_here(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(fleet.user_files)
    shutil.copy(CHECKOUT / "examples/patroni/patroni.yml", ".")
    Path("rows.sql").write_text("CREATE TABLE sent (a int);")
    plant_decoys(fleet)
    fleet.add_workers(1)
    arguments = ("patroni.yml", "--set", "data=rows.sql", "--only", "switchover", "--no-simulate")
    done = outlast("assess", *arguments, *fleet.option, "--json", timeout_s=250)
    [tested] = done.json["tested"]
    assert tested["acked"], done.err
    store, *_repeats = runs_folder().glob("*-assess-*/runs/*/*")
    assert [*store.rglob("*.log*")]
    replay = outlast("report", str(store), "--json").json["replay"]
    assert str(fleet.folder) not in replay
    assert outlast(*shlex.split(replay)[1:], "--json", timeout_s=120).json["acked"]


def test_a_worker_loads_a_dump_directory(fleet: Fleet) -> None:
    dump = fleet.user_files / "dump"
    rows = fleet.user_files / "rows.sql"
    rows.write_text("CREATE TABLE sent AS SELECT 1 AS a;")
    with cluster("streaming", nodes=1, sync="off", ports={}, data=str(rows)) as source:
        subprocess.run(
            [find(18).program("pg_dump"), "-Fd", "-t", "sent", "-f", dump, source.dsn()], check=True
        )
    plant_decoys(fleet)
    fleet.add_workers(1)
    done = outlast(*fleet.campaign("--runs", "1", "--set", f"data={dump}"))
    row = json.loads(Path(done.json["store"], "runs.jsonl").read_text())
    assert row["acked"], row

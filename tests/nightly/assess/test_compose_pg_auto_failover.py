"""``outlast assess --compose`` on a pg_auto_failover project that states no timeout."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import Done, outlast
from server_image import enter_project

from outlast._internal.lab.hosts.docker.compose import program

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("docker"), pytest.mark.timeout(1800)]

PROJECT = CHECKOUT / "tests/support/stacks/scratch-pg-auto-failover"


@pytest.fixture(autouse=True)
def _in_the_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    enter_project(PROJECT, tmp_path / "clinic", monkeypatch)


def assess(*options: str) -> Done:
    return outlast("assess", "--compose", "compose.yml", "--rto", "30s", *options, timeout_s=1700)


def compose(*arguments: str) -> str:
    return subprocess.check_output([*program(), *arguments], text=True)


def timeouts() -> tuple[int, int]:
    """Return one timeout of the running monitor, and one of a node."""
    query = "SELECT setting FROM pg_settings WHERE name = 'pgautofailover.primary_demote_timeout'"
    demote_ms = compose("exec", "-T", "monitor", "psql", "-d", "postgres", "-Atc", query)
    fence_s = compose("exec", "-T", "db2", "pg_autoctl", "config", "get", "timeout.network_partition_timeout")
    return int(demote_ms), int(fence_s)


def check_dump_is_kept(report: str) -> None:
    """Neither the command that reloads db2 nor the one that recreates it goes on at a file in backup_directory."""
    directory = compose("exec", "-T", "db2", "pg_autoctl", "config", "get", "replication.backup_directory")
    dump = f"{directory.strip()}/nightly.dump"
    compose("exec", "-T", "db2", "touch", dump)
    lines = report.replace("SERVICE", "db2").splitlines()
    commands = [line for line in lines if " db2 sh -c " in line]
    assert ["--force-recreate" in command for command in commands] == [False, True]
    for command in commands:
        done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=False)
        assert done.returncode == 1 and "would erase" in done.stderr
    compose("exec", "-T", "db2", "rm", dump)


def test_the_commands_and_the_patch_both_shorten_a_slow_failover() -> None:
    try:
        compose("build")
        compose("up", "--detach")

        done = assess("--only", "primary-power-off")

        assert done.code == 1, done.out + done.err
        assert "a fix passed the selected failures" in " ".join(done.out.split()), done.out
        assert "+    XDG_RUNTIME_DIR: /dev/shm" in done.out  # the former primary found its old PID file
        assert timeouts() == (30_000, 20)
        for line in map(str.strip, done.out.splitlines()):
            if line.startswith(("cd ", "git apply")) and "SERVICE" not in line:
                subprocess.run(["sh", "-c", line], check=True)
        demote_ms, fence_s = timeouts()
        assert demote_ms < 30_000 and fence_s < 20
        check_dump_is_kept(done.out)
        compose("down", "--volumes", "--timeout=1")
        compose("up", "--detach")
        assert timeouts() == (demote_ms, fence_s)
        compose("restart", "db2")
        uri = compose("exec", "-T", "db2", "pg_autoctl", "config", "get", "pg_autoctl.monitor")
        assert uri.count("tcp_user_timeout") == 1
    finally:
        compose("down", "--volumes", "--timeout=1")


def test_nodes_that_admit_no_client_are_tested_with_a_decisive_difference() -> None:
    file = Path("compose.yml")
    file.write_text(file.read_text().replace(" --pg-hba-lan", ""))

    report = assess("--only", "network-blip", "--json").json

    assert [(failure["name"], failure["fails_with"]) for failure in report["tested"]] == [
        ("network-blip", [])
    ]
    decisive = [difference["yours"] for difference in report["differences"] if difference["decisive"]]
    assert decisive == ["pg_hba.conf admits no client"]

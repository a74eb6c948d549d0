"""The wheel in an empty environment without extras, as a user installs it beside their own tests."""

from __future__ import annotations

import shlex
import subprocess
import venv
from pathlib import Path

import pytest
from skips import needs
from wheel_env import build_wheel, run, succeed

import outlast

ENVIRONMENT_MB_MAX = 400
"""The limit on the environment's size. Without the split into extras, it took 627 MB."""

PROJECT = """
import psycopg, pytest

@pytest.mark.ha_cluster("patroni", nodes=2, sync="on", profile="fast")
def test_orders_survive(ha_cluster):
    with ha_cluster.history(rate="100/s") as load, ha_cluster.inject("process_kill", on="primary"):
        ha_cluster.wait_until("writable")
    ha_cluster.assert_no_lost_writes()
    assert load.result.acked > 0
"""

pytestmark = [pytest.mark.lab, pytest.mark.slow]


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the programs of an environment that has the wheel, pytest and nothing else."""
    folder = tmp_path_factory.mktemp("wheel")
    wheel = build_wheel(folder)
    venv.create(folder / "venv", with_pip=True)
    pip = [str(folder / "venv/bin/pip"), "install", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, str(wheel), "pytest"], check=True, capture_output=True, timeout=240)
    return folder / "venv/bin"


def test_the_command_prints_the_package_version(installed: Path, tmp_path: Path) -> None:
    done = run([installed / "outlast", "--version"], tmp_path)
    assert done.stdout.strip().endswith(outlast.__version__), done.stderr


def test_a_test_of_ten_lines_breaks_a_cluster(installed: Path, tmp_path: Path) -> None:
    (tmp_path / "test_orders.py").write_text(PROJECT)
    done = run([installed / "python", "-m", "pytest", "-q", "--ha-required", "test_orders.py"], tmp_path)
    assert "1 passed" in done.stdout, done.stdout + done.stderr


def test_a_missing_extra_is_reported_with_its_install_command(installed: Path, tmp_path: Path) -> None:
    for arguments in (["suite", "raft-failure"], ["drill", "isolation"], ["serve"]):
        done = run([installed / "outlast", *arguments], tmp_path)
        assert done.returncode == 64, done.stderr
        assert f"hint: {installed}/python -m pip install " in done.stderr
    hint = shlex.split(done.stderr.partition("hint: ")[2])
    assert "uvicorn-" in succeed([*hint, "--dry-run"], tmp_path).partition("Would install")[2]


def test_the_environment_stays_small(installed: Path) -> None:
    """This catches a heavy new dependency."""
    files = (path for path in installed.parent.rglob("*") if path.is_file() and not path.is_symlink())
    size_mb = sum(path.stat().st_blocks * 512 for path in files) / 1e6
    assert size_mb < ENVIRONMENT_MB_MAX


@needs("javac", "node", "cc")
def test_the_driver_kit_comes_with_the_wheel_and_counts_what_it_skips(
    installed: Path, tmp_path: Path
) -> None:
    only = "workload.drivers.only=pgjdbc-blind-retry,node-pg-hardened,libpq-hardened,asyncpg"
    done = run([installed / "outlast", "drill", "drivers-unknown-commit", "--set", only, "--json"], tmp_path)
    assert "pgjdbc-blind-retry (2 duplicated)" in done.stdout, done.stdout + done.stderr
    assert (
        "2 skipped because the toolchain is not installed: asyncpg-documented, asyncpg-hardened"
        in done.stdout
    )

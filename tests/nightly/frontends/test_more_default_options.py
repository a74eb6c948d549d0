"""The commands that tests/ci/frontends/test_default_options.py has no time for work with their default options."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from checkout import CHECKOUT
from first_write import assert_nothing_left, labs_removed, run_to_end, run_to_first_write, write_a_row
from skips import needs

from outlast._internal.systems.pgpool.system import TOOLS as PGPOOL_PROGRAMS

SAMPLES = CHECKOUT / "examples"

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    with labs_removed():
        yield


@pytest.mark.parametrize(
    "line",
    [
        "drill takeover",
        "suite integration",
        pytest.param("suite checklist", marks=needs("prometheus")),
        "suite replication",
        "suite consensus",
        "suite consensus --system patroni-3dcs",
        "suite raft-failure",
        "suite raft-recovery",
        "suite raft-network",
        "suite raft-cascading",
        "suite raft-soak",
        pytest.param("suite pgaf", marks=needs("pg_autoctl")),
        pytest.param("suite checklist --system pg_auto_failover", marks=needs("pg_autoctl", "prometheus")),
        "suite application",
        "chaos run",
        "chaos random-node",
        "chaos primary-failure",
        "chaos network-partition",
        "chaos network-delay",
        "chaos cascading",
        "chaos etcd-failure",
        "chaos sustained-load",
        "suite raft-soak --duration 24h",
    ],
)
def test_a_command_reaches_its_first_write_and_ends_cleanly_on_ctrl_c(line: str) -> None:
    run_to_first_write(line)


@pytest.mark.parametrize("line", ["validate six-node", "chaos health"])
def test_a_short_command_succeeds(line: str) -> None:
    run_to_end(line)
    assert_nothing_left()


@pytest.mark.parametrize("preset", ["six-node", pytest.param("pg_auto_failover", marks=needs("pg_autoctl"))])
def test_a_preset_comes_up_and_accepts_a_write(preset: str) -> None:
    run_to_end(f"up {preset}")
    write_a_row()
    run_to_end("status")
    run_to_end("down")
    assert_nothing_left()


@pytest.mark.parametrize(
    ("start", "operations"),
    [
        pytest.param("up six-node", ["failover", "clean"], id="six-node"),
        pytest.param(
            "up pg_auto_failover",
            [
                "status --json",
                "credentials",
                "doctor --lab pg_auto_failover",
                "restart",
                "reseed postgres-replica2",
                "switchover",  # at once: the monitor must be ready for it when reseed returns
            ],
            id="pg_auto_failover",
            # On a busy machine, the primary's restart is slow enough to cause a failover.
            marks=[needs("pg_autoctl"), pytest.mark.alone],
        ),
        pytest.param("up patroni-3dcs", ["status"], id="patroni-3dcs", marks=needs("haproxy")),
        pytest.param(
            "up --config pgbalancer_cluster_simple.json",
            ["status"],
            id="pgbalancer",
            marks=needs(*PGPOOL_PROGRAMS),
        ),
    ],
)
def test_a_cluster_accepts_a_write_and_can_be_operated(start: str, operations: list[str]) -> None:
    shutil.copy(SAMPLES / "pgbalancer_cluster_simple.json", ".")
    run_to_end(start)
    write_a_row()
    for line in operations:
        run_to_end(line)
    run_to_end("down")
    assert_nothing_left()

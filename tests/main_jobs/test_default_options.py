"""The main commands work with their default options, as far as the first write.

Do not add an option to make a test faster. tests/e2e/test_more_default_options.py has the other commands, and
tests/e2e/test_balancers.py runs the cluster manager with its defaults.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from first_write import assert_nothing_left, labs_removed, run_to_end, run_to_first_write, write_a_row
from skips import needs

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    with labs_removed():
        yield


@pytest.mark.parametrize(
    "line",
    [
        "suite integration",
        "soak",
        pytest.param("suite checklist", marks=needs("prometheus")),
        "suite failover",
        "suite replication",
        "suite consensus",
        "suite consensus --system patroni-3dcs",
        "chaos",
        "suite raft-failure",
        "suite raft-recovery",
        "suite raft-network",
        "suite raft-cascading",
        "suite raft-soak",
    ],
)
def test_a_command_reaches_its_first_write_and_ends_cleanly_on_ctrl_c(line: str) -> None:
    run_to_first_write(line)


@pytest.mark.parametrize("preset", ["six-node", pytest.param("pg_auto_failover", marks=needs("pg_autoctl"))])
def test_a_preset_comes_up_and_accepts_a_write(preset: str) -> None:
    run_to_end(f"up {preset}")
    write_a_row()
    run_to_end("status")
    run_to_end("down")
    assert_nothing_left()

"""``outlast drill FILE.pgaf`` on a real pg_auto_failover."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast, outlast_in_process
from skips import needs

from outlast.hosts.state import labs_folder, runs_folder

pytestmark = needs("pg_autoctl")
EXAMPLE = Path(__file__).parents[2] / "examples" / "power-failure.pgaf"


def test_steps_pass_until_one_that_is_wrong(tmp_path: Path) -> None:
    file = tmp_path / "wrong.pgaf"
    file.write_text(
        EXAMPLE.read_text() + "step wrong { assert west state is secondary }\nstep never { sleep 1s }"
    )
    done = outlast("drill", str(file), "--tap")
    assert [line.partition(" - ")[0] for line in done.out.splitlines()[1:8]] == [
        "1..6",
        *(f"ok {number}" for number in range(1, 6)),
        "not ok 6",
    ], done.out
    assert "west is primary" in done.out
    assert done.code == (2 if "too busy" in done.out else 1)
    [log] = runs_folder().glob("*/logs/west-pg_autoctl.log")
    assert "prepare_promotion" in log.read_text()
    assert outlast("report", str(log.parents[1]), "--json").json["checks"][-1]["name"] == "wrong"
    assert [*labs_folder().iterdir()] == []


@pytest.mark.parametrize("words", [["--keep"], ["--set", "sync=off"], ["switchover"], ["--tap", "--json"]])
def test_options_that_would_be_ignored_are_refused(words: list[str]) -> None:
    assert outlast_in_process("drill", str(EXAMPLE), *words).code == 64

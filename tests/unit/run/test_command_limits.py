"""Outlast does not know the tables of a user's program, so it cannot compare them across nodes."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast.config import DrillSpec, load_drill
from outlast.errors import ConfigError
from outlast.run.checks import applied_limits, validate_checks
from outlast.run.prepare import plan_drill


def drill(folder: Path, workload: str, checks: str = "{}") -> DrillSpec:
    path = folder / "drill.yaml"
    path.write_text(f"name: d\nduration: 5s\nworkload: {workload}\nchecks: {checks}\n")
    return load_drill(str(path))


def test_replicas_are_compared_only_if_another_workload_has_tables(tmp_path: Path) -> None:
    assert "replicas_equal" not in applied_limits(drill(tmp_path, "{command: {argv: [x]}}"))
    assert applied_limits(drill(tmp_path, "{command: {argv: [x]}, append: {}}"))["replicas_equal"] is True


def test_asking_for_the_comparison_is_refused(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="replicas_equal: cannot be checked with command") as refused:
        validate_checks(drill(tmp_path, "{command: {argv: [x]}}", "{replicas_equal: true}"))
    assert "command" not in str(refused.value.hint)


@pytest.mark.parametrize(
    ("workload", "key"),
    [
        ("{command: {argv: [x], rate: 5/s}}", "command.rate"),
        ("{command: {argv: [x], clients: 3}}", "command.clients"),
        ("{drivers: {rate: 5/s}}", "drivers.rate"),
        ("{pgbench: {rate: 1/s}}", "pgbench.rate"),
        ("{pgbench: {clients: {pinned: on}}}", "pgbench.clients.pinned"),
    ],
)
def test_a_setting_that_a_program_cannot_follow_is_refused(tmp_path: Path, workload: str, key: str) -> None:
    with pytest.raises(ConfigError, match=key):
        plan_drill(drill(tmp_path, workload), None)

"""``until: recovered``: what it is refused with, and which overrides outrank it."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from outlast._internal.base.config import load_drill, to_document
from outlast._internal.base.config.loader import load_drill_to_run, stored_drill
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.run.prepare import plan_drill

SHIPPED = "primary-power-off"


def test_a_drill_without_the_key_runs_for_its_duration(tmp_path: Path) -> None:
    file = tmp_path / "mine.yaml"
    file.write_text("workload: append\ntimeline: [{at: 1s, action: switchover}]\nduration: 20s\n")
    assert load_drill_to_run(file).until == "duration"


@pytest.mark.parametrize(
    ("overrides", "until"),
    [
        ([], "recovered"),
        (["workload.append.rate=20/s", "checks.outage_s=30"], "recovered"),
        (["duration=45s"], "duration"),
        (["timeline.0.heal=end"], "duration"),
        (["timeline.0.at=3s"], "duration"),
        (["checks.availability=0.5"], "duration"),
        (["checks={throughput: 10}"], "duration"),
        (["workload=set"], "duration"),
        (["until=duration"], "duration"),
        (["until=recovered", "duration=90s"], "recovered"),
    ],
)
def test_overrides_that_change_the_experiment_get_the_full_duration(overrides: list[str], until: str) -> None:
    assert load_drill_to_run(SHIPPED, overrides).until == until
    assert stored_drill(to_document(load_drill(SHIPPED)), "run.json", overrides).until == until


@pytest.mark.parametrize(
    ("override", "key"),
    [
        ("timeline=[]", "until"),
        ("workload={}", "until"),
        ("timeline.0.heal=end", "timeline.0.heal"),
        ("timeline.0.heal=never", "timeline.0.heal"),
        ("timeline.0.every=10s", "timeline.0.every"),
        ("checks.availability=0.5", "checks.availability"),
        ("checks.unplanned_promotions=0", "checks.unplanned_promotions"),
    ],
)
def test_what_cannot_end_at_recovery_is_refused(override: str, key: str) -> None:
    with pytest.raises(ConfigError) as caught:
        load_drill_to_run(SHIPPED, ["until=recovered", override])
    assert caught.value.key == key
    assert "remove until: recovered" in str(caught.value.hint)


def test_a_drill_built_in_code_is_refused_too() -> None:
    with pytest.raises(ConfigError, match="nothing to recover from"):
        plan_drill(replace(load_drill(SHIPPED), timeline=()), None)


def test_the_driver_kit_needs_the_full_duration() -> None:
    with pytest.raises(ConfigError, match="full duration"):
        plan_drill(load_drill(SHIPPED, ["until=recovered", "workload=drivers", "checks={}"]), None)

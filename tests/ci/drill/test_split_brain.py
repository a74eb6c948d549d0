"""A real drill finds two writers."""

from __future__ import annotations

import pytest
from tests.quick.drill.smoke.test_defects import failed_drill, verdict_of

pytestmark = pytest.mark.lab


def test_a_primary_without_manager_or_watchdog_makes_two_writers() -> None:
    run = failed_drill(
        "manager-kill", "watchdog=off", "timeline.0.at=2s", "timeline.0.heal=34s", "duration=37s"
    )
    assert verdict_of(run, "split_brain") == "fail"
    assert run["two_writers_s"] > 1
    assert run["acked_lost"] > 0

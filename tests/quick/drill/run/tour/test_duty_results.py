"""Several results of one duty become one."""

from dataclasses import replace
from itertools import combinations

import pytest
from duty_cells import duty_cell

from outlast._internal.results.history import coverage
from outlast._internal.results.history.duties import Duty

OPEN = duty_cell("db1", "follows")
PROVED = replace(OPEN, state="proved")
WORST_FIRST = [
    replace(OPEN, state="failed", label="under db2"),
    replace(OPEN, state="failed", is_accepted=True),
    OPEN,
    replace(OPEN, is_accepted=True),
    replace(PROVED, downtime_s=0.5),
    PROVED,
    replace(PROVED, label="by switchover", downtime_s=9),
    replace(OPEN, is_testable=False, downtime_s=10),
]


def test_the_worse_result_wins_in_either_order():
    for worse, better in combinations(WORST_FIRST, 2):
        assert coverage.combined([worse, better]) == coverage.combined([better, worse]) == [worse]


def test_each_host_and_duty_keeps_its_own_result():
    duties = [PROVED, replace(OPEN, host="db2"), duty_cell("db1", "rejoins")]
    assert coverage.combined(duties) == duties


def test_only_an_untested_duty_that_is_testable_and_not_accepted_is_open():
    assert coverage.open_duties(WORST_FIRST) == [OPEN]


@pytest.mark.parametrize(
    "duty", ["loss is survived", "haproxy serves", "haproxy hands over", "pgpool fails over"]
)
def test_a_duty_on_the_path_of_writes_risks_only_downtime(duty):
    assert Duty.from_label(duty).kind.risks_only_downtime


@pytest.mark.parametrize("duty", ["takes over", "follows", "archives"])
def test_other_duties_risk_more(duty):
    assert not Duty.from_label(duty).kind.risks_only_downtime


def test_a_step_is_known_by_its_name():
    assert coverage.is_tour_step("tour-db1-to-db2")
    assert not coverage.is_tour_step("tour")

"""How the alert drill judges the alerts that fired."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.monitoring.alerts.cases import CASES, AlertCase
from outlast._internal.monitoring.alerts.drill import AlertReport, Episode, judge
from outlast._internal.monitoring.exporter.alert_log import AlertEvent, AlertLog
from outlast._internal.monitoring.prometheus import alerts
from outlast._internal.results.checkers.base import Verdict

S = 1_000_000_000
QUIET = Episode("quiet", (), (), 0, 0, 20 * S)
BROKEN = Episode("a node dies", ("NodeUnhealthy",), ("FailoverNotReady",), 20 * S, 21 * S, 60 * S)


def fired(name: str, at_s: float, status: bool = True) -> AlertEvent:
    return AlertEvent(int(at_s * S), status, (("alertname", name),))


def report(*events: AlertEvent, skipped: tuple[tuple[AlertCase, str], ...] = ()) -> AlertReport:
    rows, false = judge(events, (QUIET, BROKEN), skipped)
    return AlertReport("patroni", "fast", 1, 20.0, 60.0, rows, false)


def test_an_alert_that_fires_in_time_passes() -> None:
    found = report(fired("NodeUnhealthy", 27), fired("NodeUnhealthy", 50, status=False))
    assert found.verdict is Verdict.PASS
    (row,) = found.rows
    assert (row.fired, row.delay_s, row.false_alarms) == (True, 6.0, 0)


@pytest.mark.parametrize(
    "events",
    [
        (),
        (fired("NodeUnhealthy", 40),),
        (fired("NodeUnhealthy", 27), fired("NoPrimary", 30)),
        (fired("NodeUnhealthy", 27), fired("NodeUnhealthy", 10)),
        (fired("NodeUnhealthy", 10),),
    ],
    ids=["silent", "late", "another one", "in the quiet too", "only in the quiet"],
)
def test_an_alert_that_is_silent_late_or_false_fails_the_drill(events: tuple[AlertEvent, ...]) -> None:
    assert report(*events).verdict is Verdict.FAIL


def test_an_expected_side_effect_is_not_a_false_alarm() -> None:
    found = report(fired("NodeUnhealthy", 27), fired("FailoverNotReady", 30))
    assert found.verdict is Verdict.PASS
    assert found.false_alarms == ()


def test_a_false_alarm_is_reported_with_its_phase() -> None:
    found = report(fired("NodeUnhealthy", 27), fired("NoPrimary", 5)).to_document()
    assert found["false_alarms"] == [
        {"alert": "NoPrimary", "during": "quiet", "at_s": 5.0, "labels": {"alertname": "NoPrimary"}}
    ]
    assert found["verdict"] == "fail"


def test_a_skipped_case_is_reported_and_makes_the_drill_invalid() -> None:
    rows, false = judge((), (QUIET,), [(CASES[0], "no standbys")])
    found = AlertReport("etcd", "fast", 1, 20.0, 60.0, rows, false)
    assert found.verdict is Verdict.INVALID
    assert found.rows[0].skipped == "no standbys"


def test_every_alert_has_a_cause_in_the_drill() -> None:
    assert {name for case in CASES for name in case.expected} == {one.name for one in alerts()}
    allowed = {name for case in CASES for name in case.allowed}
    assert allowed <= {one.name for one in alerts()}


def test_a_line_that_is_half_written_is_left_for_later(tmp_path: Path) -> None:
    path = tmp_path / "alerts.jsonl"
    whole = '{"at_ns": 5, "status": "firing", "labels": {"alertname": "A"}, "annotations": {}}'
    path.write_text(f'{whole}\n{{"at_ns": 6, "sta')
    log = AlertLog(path)
    assert log.firing() == ["A"]
    path.write_text(f"{whole}\n{whole.replace('firing', 'resolved')}\n")
    assert log.firing() == []
    assert AlertLog(path.with_name("none")).events() == []


def test_a_false_alarm_fails_the_drill_although_its_case_was_skipped() -> None:
    skipped = ((CASES[0], "no standbys"),)
    expected, false = fired("NodeUnhealthy", 27), fired(CASES[0].expected[0], 5)
    assert report(expected, skipped=skipped).verdict is Verdict.PASS
    assert report(expected, false, skipped=skipped).verdict is Verdict.FAIL

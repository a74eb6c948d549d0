"""The user's alerting rules: the series that they need, which can never fire, and how the drill judges them."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.monitoring.alerts.drill import QUIET, AlertReport, Episode
from outlast._internal.monitoring.alerts.own_rules import LackingSeries, OwnRuleRow, rows_of
from outlast._internal.monitoring.exporter.alert_log import OWN_LABEL, AlertEvent, AlertLog
from outlast._internal.monitoring.jobs import jobs
from outlast._internal.monitoring.promql import PromqlError, lacking, selectors
from outlast._internal.monitoring.rule_file import OwnRule, read_rule_file
from outlast._internal.monitoring.services import with_monitoring
from outlast._internal.results.checkers.base import Verdict

S = 1_000_000_000
EPISODES = (Episode(QUIET, (), (), 0, 0, 20 * S), Episode("a node dies", (), (), 20 * S, 21 * S, 60 * S))
THERE = ("up", "pg_up", "patroni_primary", "rate_total")


@pytest.mark.parametrize(
    ("expr", "asked"),
    [
        ("up == 0", ["up"]),
        ('sum by (job) (rate(rate_total{job="a,b"}[5m])) > 0.5', ['rate_total{job="a,b"}']),
        ("sum(up) by (on) / count(pg_up) > bool 1", ["up", "pg_up"]),
        ("up and on (node, or) group_left (x) pg_up offset 5m", ["up", "pg_up"]),
        ("histogram_quantile(0.9, sum by (le) (x_bucket)) > 1e3 # up", ["x_bucket"]),
        ('{__name__=~"a.*", job="b"} > 0', ['{__name__=~"a.*",job="b"}']),
        ("max_over_time(up[1h:5m]) < 1 or vector(1)", ["up"]),
        ("topk(3, job:up:sum) @ end() > -1", ["job:up:sum"]),
        ("SUM(up) BY (x) AND absent(pg_up)", ["up", "pg_up"]),
        ("time() - 5 > 0", []),
    ],
)
def test_selectors_are_extracted_from_an_expression(expr: str, asked: list[str]) -> None:
    assert [selector.text for selector in selectors(expr)] == asked


@pytest.mark.parametrize(
    ("expr", "lacks"),
    [
        ("patroni_master == 0", ["patroni_master"]),
        ("patroni_master == 0 or patroni_primary == 0", []),
        ("(patroni_master or gone) == 0", ["patroni_master", "gone"]),
        ("(patroni_master or up) == 0", []),
        ("up == 0 unless patroni_master", []),
        ("up == 0 unless patroni_master and gone", ["gone"]),
        ("absent(patroni_master)", []),
        ("sum(patroni_master) == 0", ["patroni_master"]),
        ("up - on (node) patroni_master > 0", ["patroni_master"]),
        ("label_replace(gone, 'a', '$1', 'b', '(.*)') > 0", ["gone"]),
    ],
)
def test_only_missing_series_that_an_expression_needs_are_reported(expr: str, lacks: list[str]) -> None:
    found = lacking(expr, lambda selector: selector.name in THERE)
    assert [selector.name for selector in found] == lacks


@pytest.mark.parametrize("expr", ["up == 0)", "sum(up", 'up{job="a"', "up ? 1"])
def test_an_invalid_expression_raises(expr: str) -> None:
    with pytest.raises(PromqlError):
        selectors(expr)


RULE = "groups: [{name: g, rules: [{alert: A, expr: up == 0, for: 1h30m, labels: {severity: page}}]}]"


def test_a_rule_file_is_read_and_long_waits_are_shortened(tmp_path: Path) -> None:
    path = tmp_path / "rules.yml"
    path.write_text(RULE)
    found = read_rule_file(str(path))
    assert found.rules == (OwnRule("A", True, "up == 0", 5400.0),)
    (rule,) = json.loads(found.drilled)["groups"][0]["rules"]
    assert rule["for"] == "5s"
    assert rule["labels"] == {"severity": "page", OWN_LABEL: "own"}


@pytest.mark.parametrize(
    ("text", "words", "key"),
    [
        ("spec: {}", "no rule groups", None),
        ("groups: []", "no rule groups", "groups"),
        ("groups: [{name: g}]", "no rules", "groups.0.rules"),
        ("groups: [{rules: [{alert: A, expr: up}]}]", "no name", "groups.0"),
        ("groups: [{name: g, rules: [{alert: A}]}]", "A has no expr", "groups.0.rules.0.expr"),
        ("groups: [{name: g, rules: [{expr: up}]}]", "exactly one of alert and record", "groups.0.rules.0"),
        (
            "groups: [{name: g, rules: [{alert: A, expr: 'sum(up'}]}]",
            "unclosed bracket",
            "groups.0.rules.0.expr",
        ),
        (
            "groups: [{name: g, rules: [{alert: A, expr: up, for: soon}]}]",
            "not a duration",
            "groups.0.rules.0.for",
        ),
        (
            "groups: [{name: g, rules: [{alert: A, expr: up, fro: 1m}]}]",
            "unknown key fro",
            "groups.0.rules.0.fro",
        ),
        ("groups: [{name: g, rules: [{record: a:b, expr: up}]}]", "no alert", "groups"),
        ("groups: [{name: g, rules: {alert: A}}]", "no rules", "groups.0.rules"),
        ("- a", "must be a mapping", None),
    ],
)
def test_a_bad_rule_file_is_refused_with_its_place(
    text: str, words: str, key: str | None, tmp_path: Path
) -> None:
    path = tmp_path / "rules.yml"
    path.write_text(text)
    with pytest.raises(ConfigError, match=words) as refused:
        read_rule_file(str(path))
    assert refused.value.file == str(path)
    assert key is None or refused.value.key == key


def fired(name: str, at_s: float) -> AlertEvent:
    return AlertEvent(int(at_s * S), True, (("alertname", name), (OWN_LABEL, "own")))


def judged(expr: str, *events: AlertEvent, lacks: tuple[LackingSeries, ...] = ()) -> OwnRuleRow:
    (row,) = rows_of({OwnRule("A", True, expr, 0.0): lacks}, events, EPISODES)
    return row


def test_a_rule_that_fires_on_a_fault_passes_and_reports_its_delay() -> None:
    row = judged("up == 0", fired("A", 27), fired("B", 30))
    assert (row.state, row.fired, row.is_good) == ("fired", (("a node dies", 6.0),), True)


def test_a_rule_that_fires_without_a_fault_is_a_false_alarm_unless_it_is_constant() -> None:
    assert judged("up == 0", fired("A", 5), fired("A", 27)).state == "false-alarm"
    assert judged("vector(1)", fired("A", 5)).state == "constant"
    assert judged("up == 0").state == "not-fired"


def test_a_rule_that_can_never_fire_fails_the_drill() -> None:
    lacks = (
        LackingSeries(
            "patroni_master", "no target exports this metric; the closest match is patroni_primary"
        ),
    )
    never = judged("patroni_master == 0", lacks=lacks)

    def verdict(*rows: OwnRuleRow) -> Verdict:
        return AlertReport("patroni", "fast", 1, 20.0, 60.0, (), (), "rules.yml", rows).verdict

    assert verdict(judged("up == 0", fired("A", 27))) is Verdict.PASS
    assert verdict(judged("up == 0"), never) is Verdict.FAIL
    document = never.to_document()
    assert document["state"] == "cannot-fire"
    assert document["lacks"] == [{"series": lacks[0].series, "words": lacks[0].words}]


def test_the_users_alerts_are_distinguished_from_built_in_ones_of_the_same_name(tmp_path: Path) -> None:
    path = tmp_path / "alerts.jsonl"
    labels = {"alertname": "NodeUnhealthy", OWN_LABEL: "own"}
    path.write_text(json.dumps({"at_ns": 1, "status": "firing", "labels": labels, "annotations": {}}) + "\n")
    assert AlertLog(path).firing() == []
    assert [event.is_own for event in AlertLog(path).events()] == [True]


def test_patronis_metrics_are_scraped() -> None:
    found = {job.name: job for job in jobs(with_monitoring(load_cluster("patroni")))}
    assert len(found["patroni"].targets) == 3
    assert all(address.endswith(":8008") for address in found["patroni"].targets)
    assert "patroni" not in {job.name for job in jobs(with_monitoring(load_cluster("streaming")))}


def test_an_alert_that_fires_throughout_the_quiet_period_is_a_false_alarm() -> None:
    early = fired("A", -3)
    assert judged("up == 1", early).state == "false-alarm"
    assert judged("up == 1", early, replace(fired("A", 27), is_firing=False)).false_alarms == 1
    assert judged("vector(1)", early).state == "constant"


@pytest.mark.parametrize("resolved_s", [-1, 2])
def test_an_alert_from_the_start_of_the_lab_that_resolves_is_not_a_false_alarm(resolved_s: float) -> None:
    assert judged("up == 0", fired("A", -3), replace(fired("A", resolved_s), is_firing=False)).is_good


@pytest.mark.parametrize("firing", [0, 1])
def test_rules_with_the_same_name_are_judged_separately(firing: int, tmp_path: Path) -> None:
    groups = [
        {"name": level, "rules": [{"alert": "Lag", "expr": expr, "labels": {"severity": level}}]}
        for level, expr in (("warning", "lag > 1"), ("critical", "lag > 100"))
    ]
    path = tmp_path / "rules.yml"
    path.write_text(json.dumps({"groups": groups}))
    file = read_rule_file(str(path))
    labels = json.loads(file.drilled)["groups"][firing]["rules"][0]["labels"]
    event = AlertEvent(27 * S, True, (("alertname", "Lag"), *labels.items()))
    rows = rows_of(dict.fromkeys(file.rules, ()), [event], EPISODES)
    assert (rows[firing].state, rows[1 - firing].state) == ("fired", "not-fired")

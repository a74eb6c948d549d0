"""A cause is named only if its rule fits the finding, its node and its time, and every report shows it."""

from __future__ import annotations

import asyncio
import io
import json
import re
import string
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
from histories import Story, fault, refused, s, seen, steady
from rich.console import Console

from outlast._internal.drill.run.cause_rules import diagnostician_for, explained_again, rules_of
from outlast._internal.drill.run.conclude import RunResult, RunStart, judge_and_store
from outlast._internal.lab.interfaces.registry import system_names
from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.causes.diagnosis import Diagnostician
from outlast._internal.results.checkers.causes.rules import CauseRule, LinePattern
from outlast._internal.results.history.history import History, LogExcerpt
from outlast._internal.results.history.lateness import Lateness
from outlast._internal.results.history.store import RunDocument, load_run
from outlast._internal.results.report.html import write_page
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.terminal import print_run

DOCUMENT = RunDocument("d", "patroni", "fast", 1, "outlast drill d", "2026-01-02T03:04:05+00:00")
DEMOTION = "INFO: demoting self because DCS is not accessible and I was a leader"
PANIC = '[84] PANIC:  could not write to log file "<b>0001</b>" at offset 8: No space left on device'
RESTART = "INFO: starting primary after failure"
ECHO = LogExcerpt(s(21), "n1", "postgresql", "[9] FATAL:  the database system is starting up", 66, s(39))


def outage(*said: LogExcerpt) -> History:
    """Return a run in which n1 takes no writes from 20 s to 40 s, and is then the primary again."""
    probes = [seen(0, "n1", "primary", 1), seen(20.2, "n1", "", 0), seen(39.9, "n1", "primary", 1)]
    rows = [*steady(0, 20), *refused(20, 40), *steady(40, 45, start=500)]
    story = Story(rows, faults=[fault(2, "wal_full")], observations=probes, end=45)
    return replace(story.history(), said=said)


def cause_of(history: History) -> Cause:
    return diagnostician_for(DOCUMENT).cause_of(Outage("append", 5).check(history, 0), history)


def disk_full() -> History:
    return outage(
        LogExcerpt(s(20), "n1", "postgresql", PANIC), ECHO, LogExcerpt(s(22), "n1", "patroni", RESTART)
    )


def judged(history: History, folder: Path) -> RunResult:
    return asyncio.run(judge_and_store(history, DOCUMENT, [Outage("append", 5)], RunStart.now(folder)))


def test_the_one_decisive_line_is_quoted_and_its_echoes_are_not() -> None:
    cause = cause_of(disk_full())
    assert cause.rule == "disk-full-restarted-in-place"
    assert [line.text for line in cause.lines] == [PANIC, RESTART]
    assert "the same node came back" in cause.sentence
    assert "primary_start_timeout" in str(cause.remedy)
    assert "loses commits" in str(cause.to_document()["risk"])


@pytest.mark.parametrize(
    ("at_s", "node", "rule"),
    [
        (20, "n1", "demoted-on-dcs-loss"),
        (5, "n1", None),
        (30, "n1", None),
        (44, "n1", None),
        (20, "n2", None),
    ],
)
def test_a_demotion_is_the_cause_only_on_the_primary_and_when_the_outage_begins(
    at_s: float, node: str, rule: str | None
) -> None:
    assert cause_of(outage(LogExcerpt(s(at_s), node, "patroni", DEMOTION))).rule == rule


def test_without_a_rule_the_cause_is_not_identified_and_the_new_errors_are_shown() -> None:
    earlier = LogExcerpt(s(3), "n1", "patroni", "ERROR: long before")
    cause = cause_of(
        outage(ECHO, earlier, LogExcerpt(s(20), "n1", "postgresql", "[9] PANIC:  something new"))
    )
    assert (cause.rule, cause.step, cause.remedy) == (None, "detection", None)
    assert [(line.at_s, line.times) for line in cause.lines] == [(20, 1)]


@pytest.mark.parametrize(
    ("until_s", "is_cause", "is_permanent"), [(22, False, False), (28, True, False), (39, True, True)]
)
def test_a_wait_must_last_to_explain_an_outage_and_longer_to_rule_out_overload(
    until_s: float, is_cause: bool, is_permanent: bool
) -> None:
    text = "the shutdown waits for: postgres: walsender cdc appdb 10.0.0.9(4711) START_REPLICATION"
    cause = cause_of(outage(LogExcerpt(s(21), "n1", "processes", text, 2, s(until_s))))
    assert ('"cdc appdb 10.0.0.9(4711)"' in cause.sentence, cause.permanent) == (is_cause, is_permanent)


@pytest.mark.parametrize(("silent_s", "rule"), [(30, "synchronous-standby-wait"), (20.2, None)])
def test_a_probe_that_times_out_during_an_outage_is_not_taken_for_a_restart(
    silent_s: float, rule: str | None
) -> None:
    history = outage(
        LogExcerpt(s(21), "n1", "processes", "a commit waits for a synchronous standby", 18, s(39))
    )
    probes = (
        seen(0, "n1", "primary", 1),
        seen(silent_s, "n1", "", 0),
        seen(silent_s + 1, "n1", "primary", 1),
    )
    assert cause_of(replace(history, observations=probes)).rule == rule


def test_a_finding_that_passes_has_no_cause() -> None:
    history = disk_full()
    assert (
        diagnostician_for(DOCUMENT).explained(Outage("append", 30).check(history, 0), history).cause is None
    )


def test_a_broken_rule_does_not_cost_the_finding() -> None:
    broken = CauseRule("broken", ("outage",), "{nothing}", (LinePattern("patroni", re.compile(".")),))
    history = disk_full()
    finding = Diagnostician([broken]).explained(Outage("append", 5).check(history, 0), history)
    assert finding.verdict is Verdict.FAIL
    assert finding.cause is not None
    assert finding.cause.sentence.startswith("cause not identified (the log analysis crashed: KeyError")


@pytest.mark.parametrize("system", system_names())
def test_every_system_has_rules_and_their_sentences_can_be_filled_in(system: str) -> None:
    assert rules_of(system)
    for rule in rules_of(system):
        known = {
            "node",
            "outcome",
            "host",
            "entry",
            "stale_node",
            "backend_host",
            *(name for pattern in rule.when for name in pattern.match.groupindex),
        }
        remedy = (
            rule.remedy if isinstance(rule.remedy, str) else "".join(one.text for one in rule.remedy or ())
        )
        fields = string.Formatter().parse(rule.cause + remedy)
        assert {name for _, name, _, _ in fields if name is not None} <= known, rule.id
        assert rule.when, rule.id


def test_overload_does_not_excuse_a_cause_that_it_cannot_produce(tmp_path: Path) -> None:
    samples = tuple((s(second), float(second), 0.0) for second in range(46))
    busy = Lateness(samples=samples, lags=((s(40), 19.0),))
    demoted = outage(LogExcerpt(s(20), "n1", "patroni", DEMOTION))
    verdicts = [
        judged(replace(history, lateness=busy), tmp_path).document.findings[0]["verdict"]
        for history in (demoted, disk_full())
    ]
    assert verdicts == ["invalid", "fail"]


def test_every_report_of_a_stored_run_has_the_cause_then_the_lines_then_the_remedy(tmp_path: Path) -> None:
    judged(disk_full(), tmp_path)
    stored = load_run(tmp_path)
    report = RunResult(*stored, tmp_path).report()
    terminal = io.StringIO()
    print_run(Console(file=terminal, width=300), report)
    write_page(tmp_path / "run.html", [(stored, tmp_path)])
    page = (tmp_path / "run.html").read_text().partition('<section id="cause">')[2].partition("</section>")[0]
    failure = ElementTree.fromstring(junit([report])).findtext(".//failure")
    checks = terminal.getvalue().partition("\nChecks\n")[2]
    for text in (checks, page, str(failure), json.dumps(report.to_document()["checks"])):
        places = [text.index(part) for part in ("was full", "PANIC", RESTART, "primary_start_timeout")]
        assert places == sorted(places)
    assert "<b>0001" not in page


def test_a_stored_finding_that_only_the_live_cluster_could_make_gets_its_cause_offline() -> None:
    gone = "could not receive data from WAL stream: ERROR:  requested WAL segment 01 has already been removed"
    history = outage(LogExcerpt(s(30), "n2", "postgresql", gone, 9, s(60)))
    history = replace(history, observations=(*history.observations, seen(60, "n2", "standby", 1)))
    finding = Finding("recovery", Verdict.FAIL, "last seen: n2 is not streaming")
    stored = {"name": finding.name, "verdict": "fail", "summary": finding.summary}
    cause = explained_again(stored, history, DOCUMENT)["cause"]
    assert isinstance(cause, dict)
    assert (cause["rule"], cause["permanent"]) == ("wal-removed", True)

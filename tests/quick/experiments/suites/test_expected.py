"""A suite passes when it reproduces a known weakness, and fails on any other problem."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from reports import run_of

from outlast._internal.base.config import drill_names, load_cluster, load_drill, split_overrides
from outlast._internal.experiments.suites.expected import (
    FOUND,
    NOT_FOUND,
    TOLD,
    UNPROVEN,
    Expected,
    expected_of,
    judged,
)
from outlast._internal.experiments.suites.suite import load_suite, suite_names
from outlast._internal.lab.interfaces.registry import SYSTEMS
from outlast._internal.postgres.weaknesses import LONG_FORK
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.run_report import OpCounts, RunReport
from outlast._internal.results.report.suite_report import SkippedReport

LOSS = Expected(("lost_writes", "split_brain"), "it loses writes")
MUST = Expected(LOSS.checks, LOSS.why, must=True)


def run(verdict: str, local: int = 0, **checks: str) -> RunReport:
    results = [CheckResult(name, Verdict(said), f"{name} it was") for name, said in checks.items()]
    return run_of("d", verdict, *results, ops=OpCounts(100, 92, 0, 8, local))


def tell(report: RunReport, expected: Expected | None) -> RunReport:
    """Return the run as its suite reports it."""
    told = judged(report, expected)
    assert isinstance(told, RunReport)
    return told


def outcome(report: RunReport) -> str:
    """Return the suite's result for its expectation."""
    assert report.expectation is not None
    return report.expectation.outcome


def test_a_reproduced_weakness_passes_and_the_runs_own_verdict_stays_visible() -> None:
    report = tell(run("fail", lost_writes="fail", outage="pass"), MUST)
    assert report.verdict == "pass"
    assert outcome(report) == FOUND
    assert [check.name for check in report.checks] == ["expected_finding"]
    assert "lost_writes it was" in report.checks[0].summary
    assert "<failure" not in junit([report])
    document: Any = report.to_document()
    assert (document["verdict"], document["run"]["verdict"]) == ("pass", "fail")
    assert [check["name"] for check in document["run"]["checks"]] == ["lost_writes", "outage"]
    assert document["expected"]["checks"] == ["lost_writes", "split_brain"]


def test_a_failure_beyond_the_weakness_fails_the_suite() -> None:
    report = tell(run("fail", lost_writes="fail", read_errors="fail"), MUST)
    assert report.verdict == "fail"
    assert "read_errors" in outcome(report)
    assert "<failure" in junit([report])


def test_a_check_invalidated_by_overload_does_not_hide_a_reproduced_weakness() -> None:
    lost, outage = run("fail", lost_writes="fail", outage="invalid").checks
    report = tell(run_of("d", "fail", lost, replace(outage, obstacle="overload")), MUST)
    assert (report.verdict, outcome(report)) == ("pass", FOUND)
    assert "outage it was" in report.checks[0].summary


def test_a_run_that_proves_nothing_is_not_the_expected_finding() -> None:
    for verdict in ("invalid", "unknown"):
        assert tell(run(verdict, fault_effects=verdict), MUST).verdict == verdict


@pytest.mark.parametrize(
    ("name", "verdict"),
    [("fault_effects", "invalid"), ("fault_effects", "unknown"), ("experiment", "invalid")],
)
def test_an_invalid_experiment_does_not_reproduce_a_weakness(name: str, verdict: str) -> None:
    report = tell(run("fail", 0, lost_writes="fail", **{name: verdict}), MUST)
    assert (report.verdict, outcome(report)) == (verdict, UNPROVEN)
    assert f"{name} it was" in report.checks[0].summary


@pytest.mark.parametrize(("undecided", "verdict"), [("replicas_equal", "unknown"), ("split_brain", "pass")])
def test_an_undecided_check_is_excused_only_if_it_may_fail(undecided: str, verdict: str) -> None:
    assert tell(run("fail", 0, lost_writes="fail", **{undecided: "unknown"}), MUST).verdict == verdict


def test_a_known_defect_that_is_not_found_fails_the_track_record_and_nothing_else() -> None:
    missed = tell(run("pass", lost_writes="pass"), MUST)
    assert (missed.verdict, outcome(missed)) == ("fail", NOT_FOUND)
    assert tell(run("pass", lost_writes="pass"), LOSS).verdict == "pass"


def test_an_anomaly_outside_the_weakness_fails_the_suite() -> None:
    fork = Expected(("long_fork", "rw_register"), "orders differ", must=True, anomalies=LONG_FORK)
    report = run("fail", long_fork="fail", rw_register="fail")

    def showing(**anomalies: int) -> RunReport:
        named = {name.replace("_", "-"): count for name, count in anomalies.items()}
        return replace(report, checks=(report.checks[0], replace(report.checks[1], anomalies=named)))

    assert tell(showing(G_nonadjacent=3), fork).verdict == "pass"
    assert tell(showing(G_nonadjacent=3, G1a=1), fork).verdict == "fail"


def test_a_weakness_with_a_required_outcome_must_show_it() -> None:
    own = Expected((), "it warns", must=True, told="local")
    assert outcome(tell(run("pass", local=8, lost_writes="pass"), own)) == TOLD
    assert tell(run("pass", local=0, lost_writes="pass"), own).verdict == "fail"
    assert tell(run("fail", local=8, lost_writes="fail"), own).verdict == "fail"


def test_a_report_without_an_expectation_is_unchanged() -> None:
    report = run("fail", lost_writes="fail")
    assert judged(report, None) is report


def test_a_skipped_report_stays_skipped() -> None:
    skipped = SkippedReport("d", "t", "it needs root")
    assert judged(skipped, MUST) is skipped


def test_weaknesses_name_existing_drills_and_apply_only_to_affected_settings() -> None:
    assert {one.drill for system in SYSTEMS.values() for one in system.weaknesses} <= set(drill_names())
    for name in ("patroni", "pg_auto_failover", "repmgr", "streaming", "pgpool"):
        assert expected_of("archive-gap", load_cluster(name)) is not None, name
    assert expected_of("lone-member-power-loss", load_cluster("etcd")) is not None
    assert expected_of("manager-kill", load_cluster("repmgr")) is None
    exposed = load_cluster("patroni", ["ports={}"])
    guarded = load_cluster("patroni", ["ports={}", "watchdog=on"])
    assert expected_of("manager-kill", exposed) is not None
    assert expected_of("manager-kill", guarded) is None


CASES = [(name, case) for name in suite_names() for case in load_suite(name).cases]


@pytest.mark.parametrize(("suite", "case"), CASES, ids=[case.name for _, case in CASES])
def test_a_case_can_be_loaded_with_its_settings(suite: str, case: Any) -> None:
    for_cluster, for_drill = split_overrides(case.sets)
    drill = load_drill(case.drill, for_drill)
    assert load_cluster(case.system, ["ports={}", *for_cluster], needs=drill.cluster).nodes


@pytest.mark.parametrize(
    ("version", "loses"),
    [("3.4.20", True), ("3.4.21", False), ("3.5.4", True), ("3.5.5", False), ("", False)],
)
def test_data_loss_is_expected_only_of_an_etcd_without_the_fix(
    tmp_path: Path, version: str, loses: bool
) -> None:
    etcd = tmp_path / "etcd"
    etcd.write_text(f"#!/bin/sh\necho 'etcd Version: {version}'\necho 'Go Version: go1.19.8'\n")
    etcd.chmod(0o755)
    expected = expected_of("lone-member-power-loss", load_cluster("etcd", [f"bin.etcd={etcd}"]))
    assert (expected is not None) == loses

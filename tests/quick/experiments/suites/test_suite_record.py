"""What a suite has shown survives an interruption or a kill."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest
from program import outlast_in_process

import outlast._internal.experiments.suites.suite as suite_module
from outlast._internal.drill.run.aborted_runs import code_report
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.suites.labs import SuiteLabs
from outlast._internal.experiments.suites.suite import Suite, SuiteCheck, expect, run_suite
from outlast._internal.results.report.suite_record import load_suite_report


@pytest.fixture
def run_request(tmp_path, monkeypatch) -> RunRequest:
    monkeypatch.setattr(SuiteLabs, "cluster", AsyncMock(return_value=Mock(spec=["spec", "lab"])))
    monkeypatch.setattr(suite_module, "wait_until_ready", AsyncMock())
    return RunRequest(seed=1, new_folder=lambda name: tmp_path / name)


def suite_of(*results: bool) -> Suite:
    checks = []
    for number, holds in enumerate(results):
        finding = expect("lost_writes", holds, "rows counted with password=Winter2020x")
        checks.append(SuiteCheck(f"test-{number}", "", AsyncMock(return_value=[finding])))
    return Suite("x", "X", None, (), tuple(checks))


@pytest.mark.parametrize(
    ("holds", "verdicts"), [(True, "unknown unknown pass"), (False, "unknown fail fail")]
)
async def test_a_result_is_stored_before_it_is_shown(holds, verdicts, run_request, tmp_path):
    stored = []

    def read_verdict(_member):
        stored.append(load_suite_report(tmp_path / "suite-x").verdict)

    await run_suite(suite_of(True, holds, True), run_request, read_verdict)
    assert stored == verdicts.split()


def test_a_killed_suite_reports_its_failure_without_secrets(run_request, tmp_path):
    report = asyncio.run(run_suite(suite_of(False, True), run_request))
    journal = tmp_path / "suite-x/tests.jsonl"
    journal.write_bytes(journal.read_bytes()[:-20])
    done = outlast_in_process("report", report.store)
    assert done.code == 1
    assert "rows counted" in done.out and "test-1: this test has not finished" in done.out
    assert "Winter2020x" not in journal.read_text()


async def test_a_failure_counts_if_the_removal_of_its_lab_is_interrupted(run_request, monkeypatch):
    monkeypatch.setattr(SuiteLabs, "drop", AsyncMock(side_effect=[asyncio.CancelledError, None]))
    report = await run_suite(suite_of(False, True), run_request)
    assert (report.verdict, report.ran, report.skipped) == ("fail", 1, 1)


async def test_a_failure_counts_if_the_suite_is_interrupted_while_storing_it(run_request, monkeypatch):
    async def interrupt_and_store(*arguments):
        running.cancel()
        return await code_report(*arguments)

    monkeypatch.setattr(suite_module, "code_report", interrupt_and_store)
    running = asyncio.create_task(run_suite(suite_of(False, True), run_request))
    report = await running
    assert (report.verdict, report.ran, report.skipped) == ("fail", 1, 1)

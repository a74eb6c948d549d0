"""A run's output and store become a campaign row, or a reason to retry the run."""

from __future__ import annotations

import errno
import json
from pathlib import Path

import pytest
from histories import fault, ops, steady

from outlast._internal.base.errors import ConfigError, UnavailableError, UnsuitableError
from outlast._internal.experiments.campaigns.executor import _crash, _document, run_end
from outlast._internal.experiments.campaigns.outcome import RunEnd, row
from outlast._internal.frontends.cli.failure import print_failure
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument, save_run
from outlast._internal.results.report.findings import finding_document

ERROR = json.dumps({"error": {"kind": "cluster", "message": "no primary"}}).encode()


def stored(folder: Path, *faults: float) -> None:
    found = finding_document(Finding("experiment", Verdict.FAIL, "no primary within 60 s"))
    run = RunDocument("x", "patroni", "fast", 7, "outlast drill x", "now", "fail", findings=(found,))
    save_run(
        folder / "token" / "run",
        History(ops(steady(0, 2)), faults=tuple(fault(at) for at in faults), complete=False),
        run,
    )


def test_an_error_after_a_fault_has_the_verdict_that_is_stored(tmp_path: Path) -> None:
    stored(tmp_path, 1.0)
    document = _document(ERROR, tmp_path / "token")
    assert document is not None
    end = RunEnd(1, document)
    assert end.disturbed == ""
    made = row("", 0, 7, 1, end)
    assert (made.verdict, made.signature) == ("fail", "experiment (no primary within … s)")
    assert Path(made.store) == tmp_path / "token" / "run"


def test_an_error_before_any_fault_proves_nothing(tmp_path: Path) -> None:
    stored(tmp_path)
    for folder in (tmp_path / "token", tmp_path / "nothing"):
        document = _document(ERROR, folder)
        assert document is not None and "no primary" in RunEnd(1, document).disturbed
    assert row("", 0, 7, 3, RunEnd(1, json.loads(ERROR))).verdict == "invalid"


def test_a_crash_does_not_erase_a_stored_failure(tmp_path: Path) -> None:
    stored(tmp_path, 1.0)
    end = run_end(-9, b"", b"", tmp_path / "token")
    assert (end.document["verdict"], end.disturbed) == ("fail", "")


def test_a_crashed_run_reports_its_signal_or_traceback() -> None:
    assert _document(b"", Path()) is None
    assert "SIGKILL" in RunEnd(-9, _crash(-9, b"")).disturbed
    assert "Traceback" in RunEnd(70, _crash(70, b"Traceback")).disturbed


class _ExpiredError(UnavailableError):
    is_skippable = False


@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        (UnavailableError("pgpool is not installed"), "skipped"),
        (UnsuitableError("the cluster has no DCS"), "skipped"),
        (_ExpiredError("the token expired"), "invalid"),
        (ConfigError("the drill file is gone"), "invalid"),
        (OSError(errno.ENOSPC, "no space"), "invalid"),
    ],
)
def test_only_an_unsupported_run_is_skipped(
    error: Exception, verdict: str, capsys: pytest.CaptureFixture[str]
) -> None:
    code = print_failure(error, ["--json"])
    assert row("", 0, 7, 1, RunEnd(code, json.loads(capsys.readouterr().out))).verdict == verdict

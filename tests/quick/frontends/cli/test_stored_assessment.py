"""A stored assessment: ``report`` shows it again, and ``ls runs`` and ``clean`` know it."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from assessments import failing_assessment
from program import outlast_in_process

from outlast._internal.assess.report import document, html, junit
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.state import new_run_folder
from outlast._internal.results.history.assessment_store import FILE, in_use, load_assessment, save_assessment


@pytest.fixture
def store(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    monkeypatch.delenv("OUTLAST_RUNS", raising=False)
    folder = new_run_folder("assess")
    save_assessment(folder, failing_assessment())
    return folder


def test_report_gives_every_form_of_the_stored_result(store: Path, tmp_path: Path) -> None:
    original, page, cases = failing_assessment(), tmp_path / "a.html", tmp_path / "a.xml"
    assert load_assessment(store) == original
    done = outlast_in_process("report", store.name, "--html", str(page), "--junit", str(cases), "--json")
    assert (done.code, done.json) == (1, document(original))
    assert page.read_text() == html(replace(original, store=str(store)))
    assert cases.read_text() == junit(original)
    assert "Timeline" not in outlast_in_process("report", str(store)).out
    assert "Timeline" in outlast_in_process("report", "-v", str(store)).out


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ('"version": 1', '"version": 2', "uses version 2 of the assessment format"),
        ("outlast-assessment", "outlast-run", "not an Outlast assessment file"),
        ('"document": {', '"document": ', "cannot read the file"),
        ('"verdict": "fail"', '"verdict": "fine"', "invalid assessment file: document.verdict"),
        (
            '"acked_lost": 2410',
            '"acked_lost": "many"',
            "invalid assessment file: document.findings.0.acked_lost",
        ),
        ('"findings"', '"other"', "invalid assessment file: document.findings"),
        ("412.0", "NaN", "invalid assessment file"),
    ],
)
def test_a_damaged_or_newer_file_is_refused(store: Path, old: str, new: str, message: str) -> None:
    (store / FILE).write_text((store / FILE).read_text().replace(old, new))
    done = outlast_in_process("report", str(store))
    assert done.code == 64 and message in done.err and FILE in done.err
    assert message in outlast_in_process("ls", "runs", "--json").json["runs"][0]["error"]


def test_an_assessment_is_not_compared_with_other_stores(store: Path) -> None:
    done = outlast_in_process("report", str(store), str(store))
    assert done.code == 64 and "on the assessment separately" in done.err


def test_junit_is_refused_for_a_store_that_has_none(store: Path, tmp_path: Path) -> None:
    (store / FILE).rename(store / "matrix.json")
    done = outlast_in_process("report", str(store), "--junit", str(tmp_path / "a.xml"))
    assert done.code == 64 and "neither a finished run nor an assessment" in done.err


def test_ls_runs_gives_the_verdict(store: Path) -> None:
    listed = outlast_in_process("ls", "runs", "--json").json
    assert listed == {"runs": [{"name": store.name, "system": None, "verdict": "fail"}]}


def test_clean_keeps_a_running_assessment_while_it_has_no_lab() -> None:
    running = new_run_folder("assess-simulating")
    with in_use(running):
        assert outlast_in_process("clean", "--runs").code == 0
        assert running.exists()
    assert outlast_in_process("clean", "--runs").code == 0
    assert not running.exists()


def test_clean_keeps_an_assessment_that_may_still_run(store: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    running = new_run_folder("assess-running")
    save_assessment(running, failing_assessment(ended="interrupted"))
    monkeypatch.setattr(lookup, "labs", lambda: ["its-lab"])
    assert outlast_in_process("clean", "--runs").code == 0
    assert running.exists() and not store.exists()

"""Model-written programs get the right verdict: each broken one fails, and each irregular but sound one passes."""

import json
import sys

import pytest
from checkout import CHECKOUT
from program import outlast

pytestmark = [pytest.mark.lab, pytest.mark.slow, pytest.mark.timeout(700)]

CORPUS = CHECKOUT / "benchmarks/program_corpus"
PROGRAMS = {entry["file"]: entry["http"] for entry in json.loads((CORPUS / "index.json").read_text())}


@pytest.fixture(autouse=True)
def _in_corpus(monkeypatch):
    monkeypatch.chdir(CORPUS)


def assess(file, *options):
    requests = [f"--set=workload.command.http={json.dumps(PROGRAMS[file])}"] if PROGRAMS[file] else []
    return outlast(
        "assess", "--json", "--rto=30s", *requests, *options, "--", sys.executable, file, timeout_s=600
    ).json


@pytest.mark.parametrize("file", [file for file in PROGRAMS if file.startswith("broken")])
def test_a_broken_program_fails_a_switchover(file):
    assessment = assess(file, "--only=switchover")
    assert assessment["verdict"] == "fail"
    assert "different" in {measure["result"] for measure in assessment["tested"][0]["compared"]}


@pytest.mark.parametrize("file", [file for file in PROGRAMS if file.startswith("sound")])
def test_a_sound_program_is_like_its_control(file):
    assessment = assess(file, "--only=switchover,long-outage")
    assert assessment["selected_verdict"] == "pass"
    for failure in assessment["tested"]:
        assert {measure["result"] for measure in failure["compared"]} == {"same"}


def test_with_one_job_the_control_runs_first():
    (finding,) = assess("broken_exports.py", "--only=switchover", "--jobs=1")["findings"]
    assert "rows of export_jobs with done = f" in finding["cause"]


def test_an_invariant_that_never_holds_is_not_blamed_on_the_failure():
    invariant = "--set=workload.command.invariants.never=SELECT false"
    (finding,) = assess("sound_signups.py", "--only=long-outage", invariant)["findings"]
    assert "a run without any fault gives the same result" in finding["cause"]

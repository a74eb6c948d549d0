"""Another package's check, model and format work wherever Outlast's own do."""

import json
import os
import shutil
import subprocess
import sys

import pytest
from forked import OUTLAST, run_python

from outlast._internal.base.config import DrillSpec, to_document
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.results.history.history import History
from outlast._internal.results.history.sketch import sketch
from outlast._internal.results.history.store import RunDocument, load_run, save_run

PLUGIN = """
from dataclasses import dataclass, replace

from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.definition import LIMITS, CheckDefinition, LimitDefinition, LimitKind, Per
from outlast._internal.results.checkers.models import ModelDefinition
from outlast._internal.results.history.formats.definition import FormatDefinition
from outlast._internal.results.history.sketch import sketch
from outlast._internal.base.registry import Plugin

@dataclass(frozen=True)
class Busy:
    least: float
    name = "busy"

    def check(self, history, deadline):
        count = len(history.ops)
        return Finding("busy", Verdict.PASS if count >= self.least else Verdict.FAIL, "counted", count, self.least)

LIMIT = LimitDefinition("busy_for", LimitKind.SECONDS, "time with operations", at_least=True)
BUSY = CheckDefinition("busy", lambda terms: Busy(terms.number("busy_for")), Per.DRILL, LIMIT, title="Was it busy?")
PLUGIN = Plugin(
    checks={"busy": BUSY},
    models={"ticks": ModelDefinition("ticks", {"tick"}, lambda *_: (Busy(2),))},
    formats={
        "sketch": FormatDefinition(
            "sketch", lambda text, _: sketch(text.read()), model="ticks", begins=lambda text: " does " in text
        )
    },
)
"""


@pytest.fixture
def site(tmp_path):
    info = tmp_path / "site" / "busy-1.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: busy\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[outlast.plugins]\nbusy = busy:PLUGIN\n")
    (info.parent / "busy.py").write_text(PLUGIN)
    return info.parent


@pytest.fixture
def outlast(site):
    def run(*arguments):
        env = {**os.environ, "PYTHONPATH": str(site)}
        return run_python(OUTLAST, *arguments, env=env)

    return run


@pytest.fixture
def run(tmp_path):
    drill = to_document(DrillSpec(checks={"busy_for": 3, "replicas_equal": False}))
    document = RunDocument("d", "patroni", "fast", 1, "", "", "pass", drill=drill, notes={"model_s": 30})
    save_run(tmp_path / "run", History(sketch("0 does tick\n0 does tick")), document)
    return tmp_path / "run"


def test_its_limit_is_listed_last_and_is_in_the_schema(outlast):
    last = json.loads(outlast("ls", "checks", "--json").stdout)["checks"][-1]
    assert (last["name"], last["kind"], last["checkers"]) == ("busy_for", "seconds", ["busy"])
    schema = json.loads(outlast("export", "schema", "drill").stdout)
    assert schema["properties"]["checks"]["properties"]["busy_for"] == {
        "description": "time with operations (at least N seconds)"
    }


def test_its_limit_is_read_by_its_kind(outlast):
    assert outlast("validate", "switchover", "--set", "checks.busy_for=2m").returncode == 0
    refused = outlast("validate", "switchover", "--set", "checks.busy_for=true")
    assert refused.returncode == 64
    assert "must be a number" in refused.stderr


def test_it_judges_a_stored_run_which_still_opens_without_it(outlast, run, site, tmp_path):
    assert outlast("check", run, "--html", tmp_path / "page.html").returncode == 1
    assert "Was it busy?" in (tmp_path / "page.html").read_text()
    judged = load_run(run)[1].findings[-1]
    assert (judged["name"], judged["verdict"], judged["margin"]) == ("busy", "fail", -1)

    shutil.rmtree(site)
    again = outlast("check", run)
    assert (again.returncode, "fail  busy: counted" in again.stdout) == (1, True)
    assert "the check for busy_for is not installed" in again.stderr
    assert load_run(run)[1].findings[-1] == judged
    assert "busy" in outlast("report", run).stdout


def test_a_run_of_a_workload_that_is_not_installed_keeps_its_verdict(outlast, tmp_path):
    drill = to_document(DrillSpec(workload={"gone": {}}))
    document = RunDocument("d", "patroni", "fast", 1, "", "", "fail", drill=drill, notes={"model_s": 30})
    save_run(tmp_path / "run", History(sketch("0 does tick")), document)
    again = outlast("check", tmp_path / "run")
    assert again.returncode == 1
    assert "not installed: workload gone" in again.stderr


def test_a_deadline_ends_the_check_of_a_stored_run_and_leaves_its_verdict(outlast, run):
    late = outlast("check", run, "--deadline", "0.000001s")
    assert (late.returncode, "not checked before the deadline" in late.stdout) == (2, True)
    assert load_run(run)[1].verdict == "pass"
    assert outlast("check", run, "--deadline", "soon").returncode == 64


def test_a_check_that_redefines_a_limit_is_skipped_and_the_limit_stays(outlast, site):
    (site / "busy.py").write_text(PLUGIN.replace('"busy_for"', '"acked_lost"'))
    done = outlast("ls", "checks", "--json")
    assert json.loads(done.stdout)["checks"][0]["checkers"] == ["lost_writes", "program_lost_writes"]
    assert (
        done.stderr.count("its check busy is skipped: another check already defines the limit acked_lost")
        == 1
    )


def test_its_format_is_detected_and_judged_by_its_model(outlast, tmp_path):
    (tmp_path / "history").write_text("0 does tick\n")
    found = json.loads(outlast("check", tmp_path / "history", "--json").stdout)
    assert (found["format"], found["model"], found["verdict"]) == ("sketch", "ticks", "fail")


def test_choosing_the_checks_of_a_drill_imports_no_checker():
    program = """
import sys
from outlast._internal.base.config import load_drill
from outlast._internal.drill.run.checks import validate_checks
validate_checks(load_drill("primary-power-off"))
print(*(name for name in sys.modules if name.startswith("outlast._internal.results.checkers.") and name.count(".") > 4))
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=scaled(60))
    assert {name.rpartition(".")[2] for name in done.stdout.split()} == {"checks"}, done.stderr

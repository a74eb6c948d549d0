"""An assessment runs the user's own files, finds what they lose, and tests a diff of them."""

import shutil
from pathlib import Path

import pytest
from program import outlast
from skips import needs

from outlast.config import load_cluster
from outlast.systems.registry import system

FILES = Path(__file__).parents[1] / "support/stacks/patroni-loose"
PARTITION = "primary-partition"

pytestmark = [pytest.mark.lab, pytest.mark.alone, pytest.mark.timeout(900), needs("haproxy")]


def test_an_assessment_of_files_as_written_completes_with_a_tested_fix(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(FILES, tmp_path / "files"))
    spec = load_cluster(".")
    # One failure takes every stage of an assessment. The README's test runs the whole list on the same files.
    others = {failure.drill.name for failure in system(spec.system).failures(spec)} - {PARTITION}
    options = ["--no-simulate", "--json", *(f"--skip={name}" for name in sorted(others))]

    done = outlast("assess", "patroni.yml", "haproxy.cfg", *options, timeout_s=800)

    result = done.json
    assert (done.code, result.get("verdict"), result.get("ended")) == (1, "fail", "complete"), done.out
    (finding,) = (finding for finding in result["findings"] if finding["kind"] == "lost_writes")
    assert finding["status"] == "confirmed"
    assert outlast("report", finding["store"], "--json").json["system"] == "as-written"
    assert [warning for warning in result["warnings"] if "translated" in warning] == []
    diffs = {Path(change["file"]).name: change["diff"] for change in result["recommendation"]["changes"]}
    assert "synchronous_mode" in diffs["patroni.yml"]
    assert [(run["name"], run["acked_lost"]) for run in result["tested_with_fix"]] == [(PARTITION, 0)]

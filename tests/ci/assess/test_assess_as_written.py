"""An assessment runs the user's own files, not a translation of them."""

import shutil

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import needs

from outlast._internal.base.config import load_cluster
from outlast._internal.lab.interfaces.registry import system

FILES = CHECKOUT / "tests/support/stacks/patroni-loose"
PARTITION = "primary-partition"

pytestmark = [pytest.mark.lab, pytest.mark.alone, pytest.mark.timeout(900), needs("haproxy")]


def test_an_assessment_of_files_as_written_completes(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(FILES, tmp_path / "files"))
    spec = load_cluster(".")
    # To save time, this tests one failure and accepts the loss, which needs no fix. Skipping failures rules out a
    # pass. The README's test runs the whole list, and a fix, on the same files.
    others = {failure.drill.name for failure in system(spec.system).failures(spec)} - {PARTITION}
    options = ["--rpo=1000", "--no-simulate", "--json", *(f"--skip={name}" for name in sorted(others))]

    done = outlast("assess", "patroni.yml", "haproxy.cfg", *options, timeout_s=800)

    result = done.json
    assert (result.get("verdict"), result.get("ended")) == ("unknown", "complete"), done.out
    (finding,) = (finding for finding in result["findings"] if finding["kind"] == "lost_writes")
    assert (finding["status"], finding["accepted"]) == ("confirmed", True)
    assert outlast("report", finding["store"], "--json").json["system"] == "as-written"
    assert [warning for warning in result["warnings"] if "translated" in warning] == []
    assert [(run["name"], run["meets_rpo"]) for run in result["tested"]] == [(PARTITION, True)]

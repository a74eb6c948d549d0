"""A decisive difference reaches every report of a real run, and keeps it from passing until the user accepts it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from program import outlast
from skips import needs
from sound_files import PATRONI, REPMGR, edited, imported, write

from outlast._internal.assess.experiment import experiment_of
from outlast._internal.assess.reading.run import read_outcome
from outlast._internal.base.config import load_cluster
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.results.history.store import load_run
from outlast._internal.systems.repmgr.settings import find

pytestmark = [pytest.mark.lab, needs("haproxy")]
SHARED_HOST = "the DCS runs on the same host as pg1"


@pytest.fixture
def cluster(tmp_path):
    files = write(tmp_path / "<b>files", edited(PATRONI, ".21:2379", ".11:2379"))
    made = outlast("import", files, "--out", str(tmp_path / "cluster.yaml"), "--json")
    (found,) = (one for one in json.loads(made.out)["differences"] if one["decisive"])
    assert list(found) == ["name", "file", "line", "yours", "lab", "decisive"]
    assert (found["file"], found["line"], found["yours"]) == (f"{files}/pg1.yml", 10, SHARED_HOST)
    return str(tmp_path / "cluster.yaml")


@pytest.mark.alone
def test_a_run_is_unknown_until_the_differences_are_accepted(tmp_path, cluster):
    drill, xml, page = (tmp_path / name for name in ("drill.yaml", "run.xml", "run.html"))
    drill.write_text("workload: {append: {clients: 2, rate: 10/s}}\nduration: 3s\n")
    assert outlast("up", cluster, "--name", "differs").code == 0
    try:
        plain = outlast("drill", str(drill), "--lab", "differs", "--json", "--junit", str(xml))
        accepted = outlast("drill", str(drill), "--lab", "differs", "--accept-differences")
    finally:
        outlast("down", "--lab", "differs")
    run = json.loads(plain.out)
    assert (plain.code, run["verdict"], accepted.code) == (2, "unknown", 0)
    assert [check["name"] for check in run["checks"] if check["verdict"] != "pass"] == ["differences"]
    assert [one["yours"] for one in run["differences"] if one["decisive"]] == [SHARED_HOST]
    assert len({frozenset(one) for one in run["differences"]}) == 1
    assert load_run(Path(run["store"]))[1].notes["route"] == "haproxy"
    outlast("report", run["store"], "--html", str(page))
    again = outlast("check", run["store"])
    assert again.code == 2
    for text in (accepted.out, again.out, xml.read_text(), page.read_text()):
        assert SHARED_HOST in text
    assert "<b>files" not in page.read_text()
    # An assessment still learns from such a run.
    spec = load_cluster(cluster)
    experiment = experiment_of(system("patroni").failures(spec)[0], spec, None)
    assert read_outcome(RunEnd(2, run), experiment, 1, None).open_kinds == frozenset()


def test_a_campaign_in_which_no_run_could_pass_is_refused(cluster):
    refused = outlast("campaign", "switchover", "--system", cluster)
    assert refused.code == 64
    assert SHARED_HOST in refused.err
    assert "--set accepted_differences=lab-" in refused.err


@needs("repmgr")
def test_an_import_names_the_version_that_has_repmgr(tmp_path):
    assert imported(tmp_path, REPMGR).fact("version").value.endswith(f"({find(None).major})")

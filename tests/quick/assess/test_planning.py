"""The review, the dry run, the run and the API follow one plan."""

import os
import shutil
import signal
from pathlib import Path

import pytest
from checkout import CHECKOUT
from program import outlast_in_process

import outlast
from outlast._internal.assess.planning.arguments import AssessArguments
from outlast._internal.assess.planning.files import read_cluster
from outlast._internal.assess.planning.hints import is_workable
from outlast._internal.assess.planning.listener import AssessmentListener
from outlast._internal.assess.sources.assessed import assessed_files
from outlast._internal.assess.sources.own_files import own_files
from outlast._internal.base.errors import UnavailableError
from outlast._internal.frontends.api import assessing
from outlast._internal.lab.clusters.lifecycle import free_name, unique_name
from outlast._internal.lab.clusters.lookup import lab_folder
from outlast._internal.review.files import findings
from outlast._internal.translate.evidence import ImportOptions

PATRONI = CHECKOUT / "examples/patroni/patroni.yml"
NODES = "services:\n  a: {image: patroni, %s}\n  b: {image: patroni}\n"


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    (tmp_path / "files").mkdir()
    monkeypatch.chdir(tmp_path / "files")


def test_a_translation_is_of_the_reviewed_cluster_and_not_of_a_file_beside_it():
    Path("db").mkdir()
    shutil.copy(PATRONI, "db")
    Path("compose.yml").write_text("services:\n  dev: {image: 'postgres:16'}\n")
    subject = assessed_files(["."], own_files(["."]), ImportOptions(), translate=True)
    assert (subject.spec.system, subject.sources) == ("patroni", ("db/patroni.yml",))


async def test_a_translation_keeps_the_errors_that_the_review_finds_in_its_files():
    node = "{image: patroni, environment: {PATRONI_SCOPE: shop, PATRONI_NAME: %s}}"
    proxy = "{image: haproxy, volumes: ['./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg']}"
    Path("compose.yml").write_text(f"services:\n  a: {node % 'a'}\n  b: {node % 'b'}\n  proxy: {proxy}\n")
    servers = "  server a a:5432 check port 8008\n  server b b:5432 check port 8008"
    Path("haproxy.cfg").write_text(
        f"listen db\n  mode tcp\n  bind :5000\n  option httpchk /primary\n{servers}"
    )
    _, review = await read_cluster(AssessArguments(sources=(".",), seed=1), AssessmentListener())
    assert [item.rule for item in review] == ["haproxy-last-line"]


def test_a_dry_run_says_what_prevents_a_pass():
    difference = "{file: a.yml, yours: a hook, lab: is not run}"
    Path("lab.yaml").write_text(f"system: patroni\ndifferences: [{difference}]\n")
    plan = outlast_in_process("assess", "lab.yaml", "--only", "switchover", "--dry-run", "--json").json
    assert [entry["yours"] for entry in plan["differences"]] == ["a hook"]
    differs, leaves_out = plan["obstacles"]
    assert ("--accept lab-" in differs, leaves_out.startswith("--only leaves out")) == (True, True)


def test_the_imitation_of_a_managed_database_cannot_pass_without_a_program():
    plan = outlast.assess("managed", dry_run=True, accept_differences=True)
    assert ["add -- PROGRAM" in obstacle for obstacle in plan.obstacles] == [True]


@pytest.mark.parametrize("dry_run", [True, False])
def test_a_dry_run_refuses_a_missing_extension_as_the_run_does(dry_run):
    with pytest.raises(UnavailableError, match="no_such_extension"):
        outlast.assess("patroni", dry_run=dry_run, only="switchover", extensions=["no_such_extension"])


@pytest.mark.parametrize(("stated", "budget"), [({}, None), ({"budget": "10m"}, 600)])
def test_the_api_tells_a_stated_budget_from_the_default(monkeypatch, stated, budget):
    async def echo(arguments):
        return arguments

    monkeypatch.setattr(assessing, "_assess", echo)
    assert outlast.assess("patroni", **stated).budget == budget


@pytest.mark.parametrize(
    ("project", "expected"),
    [
        (NODES % "privileged: false", True),
        (NODES % "privileged: true", False),
        (NODES % "network_mode: host", False),
        ("services:\n  a: {image: citusdata/pg_auto_failover, command: pg_autoctl create monitor}\n", True),
    ],
)
def test_a_hint_names_compose_only_for_a_project_that_it_accepts(project, expected):
    Path("compose.yml").write_text(project)
    assert is_workable((), compose=["compose.yml"]) is expected


@pytest.mark.parametrize("mode", ["--review-only", "--dry-run"])
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_stops_a_review_at_once(monkeypatch, mode, number):
    def interrupted(*_args, **_options):
        os.kill(os.getpid(), number)
        pytest.fail("the review went on")

    monkeypatch.setattr(findings, "findings_in", interrupted)
    assert outlast_in_process("assess", str(PATRONI), mode).code == 130


def test_a_cluster_with_capitals_in_its_name_gets_a_valid_lab_name():
    Path("Prod").mkdir()
    shutil.copy(PATRONI, "Prod")
    names = [outlast.cluster("Prod").name, free_name("Prod"), unique_name("Prod")]
    assert [lab_folder(name).name[:4] for name in names] == ["prod"] * 3

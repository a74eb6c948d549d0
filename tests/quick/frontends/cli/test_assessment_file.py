"""``outlast assess`` honours or refuses all that an outlast.yaml states."""

import json
import shlex
from pathlib import Path

import jsonschema
import pytest
from checkout import CHECKOUT
from ruamel.yaml import YAML

from outlast._internal.frontends.cli.assess import running
from outlast._internal.frontends.cli.failure import USAGE
from outlast._internal.frontends.cli.main import run
from outlast._internal.frontends.cli.tools.schemas import schema

FILE = Path("outlast.yaml")
APP = "argv: sleep 9\n"


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def arguments_of(monkeypatch):
    """Return a function that gives the arguments that a command line passes to the planner."""
    seen = []

    async def record(arguments, _options):
        seen.append(arguments)
        return 0

    def parse(command):
        assert run(shlex.split(command)[1:]) == 0
        return seen.pop()

    monkeypatch.setattr(running, "run_assessment", record)
    return parse


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (APP + "rot: 5s", "2: rot: unknown setting"),
        (APP + "rto: soon", "2: rto:"),
        (APP + "rpo: some", "2: rpo:"),
        (APP + "accept:\n- switchover\n- flood", "4: accept.1:"),
        ("cluster: patroni\nignore: [none]", "2: ignore.0: there is no rule"),
        ("cluster: patroni\nsetup: make", "2: setup: requires argv"),
        ("cluster: patroni\nargv:", "2: argv: has no value"),
        ("cluster:\n  preset: patroni\n  sync: maybe", "3: cluster.sync:"),
        (APP + "cluster: etcd", "2 names the cluster"),
        ("argv: sleep\u00a09", "1: argv: the command has a no-break space"),
        (APP + "ignore: [none]", "2: ignore.0: there is no rule"),
        ("sources: [gone]", "1: sources.0: there is no"),
        ("argv: no-such-program --now", "1: argv: program not found"),
        (APP + "processes:\n  worker: no-such-program", "3: processes.worker: program not found"),
        (APP + "http:\n- url: http://localhost/\n  verb: GET", "4: http.0.verb: unknown"),
        (APP + "setup:\n- ./a\n- ./b", "2: setup: could be one command or several"),
        (APP + "env: {PASSWORD: hunter22, A: []}", "2: env: must be"),
        (APP + "directory: gone", "2: directory: cannot enter"),
        *(
            (f"{key}: x", f"1: {key}: a file cannot give consent")
            for key in ("in-place", "yes", "allow", "allow_network", "compose", "kubernetes", "executor")
        ),
    ],
)
def test_an_error_names_its_line(text, error, capsys):
    FILE.write_text(text)
    assert run(["assess", "--dry-run"]) == USAGE
    printed = capsys.readouterr().err
    assert f"outlast.yaml:{error}" in printed
    assert "hunter22" not in printed


def test_the_file_cannot_name_an_attached_cluster(capsys):
    Path("real.yaml").write_text("name: real\nnodes: [{name: a, host: 127.0.0.1, port: 1}]")
    FILE.write_text("sources: real.yaml")
    assert run(["assess", "--in-place", "--dry-run"]) == USAGE
    assert "outlast.yaml:1: sources: a file cannot give consent" in capsys.readouterr().err


def test_a_bad_option_is_not_blamed_on_the_file(capsys):
    FILE.write_text(APP + "rpo: 5")
    assert run(["assess", "--rpo", "some"]) == USAGE
    assert "error: --rpo:" in capsys.readouterr().err


def test_options_override_the_file_and_the_repeat_command_has_none_of_its_values(arguments_of):
    FILE.write_text(
        APP + "rto: 9s\nrpo: 3\nbudget: 1m\naccept: [a, b]\nenv: {PIN: hunter22}\nsetup: make old"
    )
    first = arguments_of("outlast assess --rto 30s --only a --setup new")
    assert (first.rto, first.rpo, first.budget, first.accept, first.setup) == (30, "3", 60, ("a",), ("new",))
    assert not any("setup" in text.partition("=")[0] for text in first.sets)
    assert "hunter22" not in first.replay()
    assert arguments_of(first.replay()) == first


@pytest.mark.parametrize("subject", ["patroni", "-- sleep 1"])
def test_a_command_that_names_its_subject_does_not_read_the_file(subject, arguments_of, capsys):
    FILE.write_text(APP + "rto: 9s")
    assert arguments_of(f"outlast assess {subject}").rto is None
    assert "outlast.yaml is not read" in capsys.readouterr().err


def test_a_cluster_file_of_that_name_is_still_a_cluster_file(arguments_of):
    FILE.write_text("system: patroni\nnodes: 3")
    assert arguments_of("outlast assess outlast.yaml").sources == ("outlast.yaml",)


def test_paths_are_relative_to_the_file(arguments_of, tmp_path):
    Path("app/prod").mkdir(parents=True)
    ("app" / FILE).write_text("sources: prod\nignore: syntax\nargv: serve $PORT")
    arguments = arguments_of("outlast assess app/outlast.yaml")
    assert (arguments.sources, arguments.program) == (("app/prod",), ("sh", "-c", "serve $PORT"))
    assert f'workload.command.directory="{tmp_path}/app"' in arguments.sets


def test_the_file_is_not_one_of_the_clusters(capsys):
    Path("patroni.yml").write_text((CHECKOUT / "examples/patroni/patroni.yml").read_text())
    FILE.write_text(APP + "sources: .\nenv:\n  PATRONI_SCOPE: other")
    run(["assess", "--review-only", "--json"])
    states = {record["file"]: record["state"] for record in json.loads(capsys.readouterr().out)["files"]}
    assert states == {"patroni.yml": "read", "outlast.yaml": "skipped"}


def test_the_schema_takes_the_example_and_reports_mistakes():
    validator = jsonschema.Draft202012Validator(schema("assess"))
    validator.check_schema(validator.schema)
    validator.validate(YAML(typ="safe").load(CHECKOUT / "examples/shop/outlast.yaml"))
    validator.validate({"cluster": {"preset": "patroni", "nodes": 3, "sync": "on"}, "accept": ["tour"]})
    for wrong in ({"rot": 1}, {"yes": True}, {"argv": 1}, {"http": [{"uri": ""}]}, {"cluster": {"snc": 1}}):
        assert not validator.is_valid(wrong)

"""The review as a linter: its rules, the ways to turn one off, and its reports."""

import json
import shlex
from pathlib import Path

import pytest
import yaml
from checkout import CHECKOUT
from program import outlast, outlast_in_process
from sound_clusters import write_cluster

from outlast._internal.assess.sources.assessed import read_assessed
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.remedies.fixes import with_fix
from outlast._internal.translate.evidence import ImportOptions

HTTP_MODE = "  mode http"


@pytest.fixture(autouse=True)
def cluster(tmp_path, monkeypatch):
    write_cluster(tmp_path, "patroni")
    monkeypatch.chdir(tmp_path)
    replace("haproxy.cfg", "  mode tcp", HTTP_MODE)


def replace(file, old, new):
    Path(file).write_text(Path(file).read_text().replace(old, new))


def review(*options):
    return outlast_in_process("assess", ".", "--review-only", *options)


def rules_in(items):
    return [item["rule"] for item in items]


def test_a_finding_names_its_rule_and_its_cluster():
    assert "[haproxy-mode]" in review().out
    done = review("--json")
    (cluster,) = done.json["clusters"]
    assert {item["cluster"] for item in done.json["review"]} == {cluster["name"]}
    assert "haproxy.cfg" in cluster["files"]


def test_an_option_turns_a_rule_off():
    done = review("--json", "--ignore", "haproxy-mode,single-proxy")
    assert (done.code, rules_in(done.json["ignored"])) == (0, ["haproxy-mode", "single-proxy"])
    assert "It ignored 1 finding." in review("--ignore", "haproxy-mode").out


def test_an_unknown_rule_is_refused():
    done = review("--ignore", "haproxy-mod")
    assert done.code == 64 and "did you mean 'haproxy-mode'" in done.err


@pytest.mark.parametrize(
    ("lines", "code"),
    [
        (f"{HTTP_MODE}  # outlast: ignore haproxy-mode", 0),
        (f"  # outlast: ignore single-proxy, haproxy-mode\n  # It is a test.\n{HTTP_MODE}", 0),
        (f"{HTTP_MODE}\n# outlast: ignore-file haproxy-mode", 0),
        (f"{HTTP_MODE}\n# outlast: ignore haproxy-mode", 1),
        (f"{HTTP_MODE}  # outlast: ignore single-proxy", 1),
        (f"{HTTP_MODE}  # outlast: ignore", 1),
    ],
)
def test_a_comment_turns_a_rule_off_only_where_it_applies(lines, code):
    replace("haproxy.cfg", HTTP_MODE, lines)
    assert review().code == code


async def test_a_fix_leaves_an_ignored_error_alone():
    replace("db1.yml", "nofailover: false", 'nofailover: "false"')
    subject = await read_assessed(["."], ImportOptions(), ignore=["haproxy-mode"])

    assert [change.file for change in subject.changes({"review": "corrected"})] == ["db1.yml"]
    fixed = with_fix(subject.spec, {"review": "corrected"})
    assert system(fixed.system).illegal(fixed) is None
    assert [item for item in system(fixed.system).review_files(fixed) if item.severity == "error"] == []


def test_sarif_has_each_finding_at_its_line():
    done = review("--sarif", "out/review.sarif", "--ignore", "single-proxy")
    (run,) = json.loads(Path("out/review.sarif").read_text())["runs"]
    results = {result["ruleId"]: result for result in run["results"]}

    assert (done.code, results["haproxy-mode"]["level"]) == (1, "error")
    assert results["haproxy-mode"]["locations"][0]["physicalLocation"] == {
        "artifactLocation": {"uri": "haproxy.cfg"},
        "region": {"startLine": 2},
    }
    assert "single-proxy" not in results and "single-proxy" in review("--sarif", "-").out
    assert {rule["id"] for rule in run["tool"]["driver"]["rules"]} == set(results)
    assert json.loads(review("--sarif", "-", "--ignore", "single-proxy").out)["runs"] == [run]


def test_a_review_in_ci_writes_sarif_without_the_option(monkeypatch):
    monkeypatch.setenv("OUTLAST_REPORTS", "reports")
    review()
    assert "haproxy-mode" in Path("reports/verdicts.sarif").read_text()


def test_sarif_never_overwrites_another_file():
    before = Path("db1.yml").read_text()
    assert (review("--sarif", "db1.yml").code, Path("db1.yml").read_text()) == (64, before)


def test_a_file_can_come_from_standard_input():
    nodes = sorted(map(str, Path().glob("db*.yml")))
    done = outlast(
        "assess", "-", *nodes, "--review-only", "--json", stdin="ttl: 30\nloop_wait: 10\npause: true\n"
    )
    first = done.json["review"][0]
    assert (done.code, first["rule"], first["file"], first["line"]) == (1, "patroni-paused", "-", 3)


def test_every_rule_can_be_listed_and_read():
    names = [rule["name"] for rule in outlast_in_process("ls", "rules", "--json").json["rules"]]
    assert {"haproxy-mode", "watchdog-failed"} <= set(names)
    assert [name for name in names if outlast_in_process("show", "rule", name).code] == []
    assert "mode http" in outlast_in_process("show", "haproxy-mode").out


def test_the_pre_commit_hook_fails_on_an_error():
    (hook,) = yaml.safe_load((CHECKOUT / ".pre-commit-hooks.yaml").read_text())
    assert outlast_in_process(*shlex.split(hook["entry"])[1:], *hook["args"]).code == 1

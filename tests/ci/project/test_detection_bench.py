"""``bench detection`` applies a corpus exactly, resumes only its own results, and scores them strictly."""

import json

import pytest
from benchmarks import detection_store
from benchmarks.detection import shares
from benchmarks.detection_cases import DetectionCorpus
from benchmarks.detection_runs import DetectionRun
from benchmarks.detection_store import DetectionStore

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.frontends.cli.main import run
from outlast._internal.results.history.diagnosis import SuspectLine

TYPO = {"files": "db2/*.cfg", "replace": "6432", "with": "6423"}


@pytest.fixture
def corpus(tmp_path, monkeypatch):
    """A function that writes and reads a corpus with one harmless change, and a mistake with the given edits."""
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    monkeypatch.setattr(detection_store, "code_digest", lambda: "first")
    for host in ("db1", "db2"):
        (tmp_path / "clusters/shop" / host).mkdir(parents=True)
        (tmp_path / "clusters/shop" / host / "proxy.cfg").write_text("port 6432\n")
    (tmp_path / "clusters/shop.yaml").write_text("rto: 1m")
    (tmp_path / "cases").mkdir()
    common = "cluster: shop\ntitle: A change\n"
    (tmp_path / "cases/H.yaml").write_text(common + "harmless: true\nedits: [{files: db1/*, append: x}]")

    def written(*edits):
        mistake = "hosts: [db2]\ndrill: {timeline: [{on: primary}]}\nedits: " + json.dumps(edits)
        (tmp_path / "cases/M.yaml").write_text(common + mistake)
        return DetectionCorpus(tmp_path)

    return written


def test_each_kind_of_edit_changes_only_the_copy(corpus, tmp_path):
    read = corpus(
        TYPO,
        {"files": "db?/proxy.cfg", "append": "end\n"},
        {"files": "db1", "delete": True},
        {"files": "db2/bin/hook", "create": "true", "executable": True},
    )
    read.build("shop", ["M"], copy := tmp_path / "copy")
    assert (copy / "db2/proxy.cfg").read_text() == "port 6423\nend\n" and not (copy / "db1").exists()
    assert (copy / "db2/bin/hook").stat().st_mode & 0o111
    assert (tmp_path / "clusters/shop/db2/proxy.cfg").read_text() == "port 6432\n"
    assert read.cases["M"].drill == {"timeline": [{"on": "primary"}]}


@pytest.mark.parametrize(
    ("edit", "message"),
    [
        ({**TYPO, "replace": "64.2"}, "does not contain"),
        ({**TYPO, "files": "db9/*"}, "no file matches"),
        ({**TYPO, "delete": True}, "exactly one"),
        ({"files": "../x", "create": ""}, "inside the cluster"),
    ],
)
def test_an_edit_that_cannot_apply_is_refused(corpus, tmp_path, edit, message):
    with pytest.raises(ConfigError, match=message):
        corpus(edit).build("shop", ["M"], tmp_path / "copy")


def test_an_unknown_case_and_an_option_of_another_bench_are_refused(corpus, tmp_path, capsys):
    assert run(["bench", "detection", "--corpus", str(tmp_path), "--case", "X"]) == 64
    assert "no case matches X" in capsys.readouterr().err
    assert run(["bench", "idle", "--resume"]) == 64


def test_a_result_is_reused_only_for_the_same_code_files_and_objectives(corpus, monkeypatch):
    def result(new, edit=TYPO, options="60s", resume=True):
        store = DetectionStore(corpus(edit), resume=resume)
        return store.result(store.prepare("shop", ["M"], options), lambda: DetectionRun(new)).verdict

    assert result("fail") == result("pass") == "fail"
    assert result("pass", edit={**TYPO, "with": "1"}) == result("pass", options="30s") == "pass"
    assert result("unknown", resume=False) == "unknown"
    running = DetectionStore(corpus(TYPO), resume=False)
    monkeypatch.setattr(detection_store, "code_digest", lambda: "second")
    assert result("pass") == "pass"
    with pytest.raises(UnavailableError, match="code changed"):
        running.result(running.prepare("shop", [], ""), DetectionRun)


def test_the_totals_score_stored_suspects_against_the_drifted_files(corpus, tmp_path, capsys):
    drift = {"files": "db2/*.cfg", "replace": "port", "with": "# A note\nport"}
    case = {"cluster": "shop", "title": "A typo", "drift": [drift], "edits": [TYPO], "likeliest": ["tour-*"]}
    (tmp_path / "cases/M.yaml").write_text(json.dumps(case))
    read = DetectionCorpus(tmp_path)
    store = DetectionStore(read, resume=False)
    files = store.prepare("shop", ["M"], (read.objectives["shop"], ("tour-*",)))
    suspects = [SuspectLine("db2", str(files / "db2/proxy.cfg"), line, line == 2) for line in (1, 2)]
    store.result(files, lambda: DetectionRun("fail", suspects=suspects))

    assert run(["bench", "detection", "--corpus", str(tmp_path), "--case", "M", "--resume", "--json"]) == 0

    output = capsys.readouterr()
    assert "the first suspect is the line: 0 of 1" in output.out
    assert "cured, and nothing else changed: 1 of 1" in output.out
    assert "proved (right): db2/proxy.cfg:2" in output.err


ON_DB2 = DetectionRun("fail", findings={"rejoins (db2)": ["db2"]})


@pytest.mark.parametrize(
    ("mistake", "harmless", "expected"),
    [
        # By the labs, and its host; with the review, and its host; inconclusive; false alarm, inconclusive.
        (ON_DB2, DetectionRun(), [1, 1, 1, 1, 0, 0, 0]),
        (
            DetectionRun("fail", findings={"follows": ["db1", "db2"], "rejoins": ["db1"]}),
            DetectionRun(),
            [1, 0, 1, 0, 0, 0, 0],
        ),
        (DetectionRun("refused", errors={"rule": ["db2"]}), DetectionRun(), [0, 0, 1, 1, 1, 0, 0]),
        (DetectionRun("unknown"), DetectionRun("unknown"), [0, 0, 0, 0, 1, 0, 1]),
        (DetectionRun(), DetectionRun(errors={"rule": []}), [0, 0, 0, 0, 0, 1, 0]),
        (ON_DB2, ON_DB2, [0, 0, 0, 0, 1, 1, 0]),
    ],
)
def test_only_a_conclusive_finding_that_the_control_lacks_is_a_catch(corpus, mistake, harmless, expected):
    rows = shares(corpus(TYPO).cases, {"M": mistake, "H": harmless})
    assert [row.ours / 100 for row in rows] == expected

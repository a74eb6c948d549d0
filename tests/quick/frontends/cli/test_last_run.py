"""``last`` is the run that started most recently, wherever a run is expected."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from assessments import failing_assessment
from histories import ops, steady
from program import outlast_in_process

import outlast
from outlast._internal.drill.run.lookup import find_run, run_reference
from outlast._internal.lab.hosts.state import runs_folder
from outlast._internal.results.history.assessment_store import save_assessment
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument, save_run

COMMANDS = [("report",), ("check",), ("shrink",), ("export", "run", "--format", "jepsen-edn")]


@pytest.fixture(autouse=True)
def _empty_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    monkeypatch.delenv("OUTLAST_RUNS", raising=False)
    monkeypatch.chdir(tmp_path)


def stored(folder: Path, drill: str = "d") -> Path:
    document = RunDocument(drill, "patroni", "fast", 1, "", "20260101T000000Z", "pass")
    save_run(folder, History(ops(steady(0, 1))), document)
    return folder


def dated(second: int, name: str) -> Path:
    return runs_folder() / f"20260101T0000{second:02}Z-{name}-0000"


def test_every_command_and_the_python_api_take_the_latest_run() -> None:
    older, latest = stored(dated(1, "z"), "older"), stored(dated(2, "a"), "latest")
    stored(runs_folder() / "baseline", "a copy")
    dated(3, "not-a-run").mkdir()
    assert outlast_in_process("report", "last", "--json").json["drill"] == "latest"
    compared = outlast_in_process("report", older.name, "last", "--json").json["runs"]
    assert [run["drill"] for run in compared] == ["older", "latest"]
    assert latest.name in outlast_in_process("check", "last").out
    assert f"{latest.name} did not fail" in outlast_in_process("shrink", "last").err
    assert ":invoke" in outlast_in_process(*COMMANDS[-1], "last").out
    for name in ("last", latest.name):
        assert len(outlast.check(name, model="set").history.ops) == 10


def test_of_two_runs_of_one_second_the_one_stored_later_is_the_last() -> None:
    first, second = stored(dated(1, "z")), stored(dated(1, "a"))
    os.utime(first / "run.json", (1, 1))
    assert find_run("last") == second


@pytest.mark.parametrize("command", COMMANDS)
def test_without_a_run_the_error_says_how_to_make_one(command: tuple[str, ...]) -> None:
    done = outlast_in_process(*command, "last")
    assert done.code == 64
    assert "no runs are stored" in done.err and "outlast drill" in done.err


@pytest.mark.parametrize("command", COMMANDS)
def test_an_unfinished_run_is_never_replaced_by_an_older_pass(command: tuple[str, ...]) -> None:
    stored(dated(1, "passed"))
    (unfinished := dated(2, "killed")).mkdir()
    live = '"run": "r", "lab": "l", "drill": "killed", "system": "patroni", "phase": "load", "at_ns": 1'
    (unfinished / "live.json").write_text(f'{{{live}, "faults": [], "version": 1}}')
    done = outlast_in_process(*command, "last")
    if command == ("report",):
        assert done.code == 2 and "killed on patroni" in done.out
    else:
        assert done.code == 64 and f"the last run, {unfinished.name}, has not finished" in done.err


def test_an_assessment_can_be_reported_but_not_checked() -> None:
    stored(dated(1, "passed"))
    (folder := dated(2, "assess")).mkdir()
    save_assessment(folder, failing_assessment())
    assert outlast_in_process("report", "last").code == 1
    assert "is an assessment" in outlast_in_process("check", "last").err


def test_a_history_file_or_a_stored_run_called_last_takes_precedence() -> None:
    stored(dated(1, "a"), "latest")
    Path("last").write_text(
        "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value nil}\n"
    )
    assert outlast_in_process("check", "last", "--model", "register", "--json").json["format"] == "jepsen-edn"
    assert len(outlast.check("last", model="register").history.ops) == 1
    assert outlast_in_process("report", "last", "--json").json["drill"] == "latest", "a file is not a run"
    Path("last").unlink()
    stored(Path("last"), "here")
    assert outlast_in_process("report", "last", "--json").json["drill"] == "here"


def test_the_suggested_reference_finds_its_run(tmp_path: Path) -> None:
    own, elsewhere = stored(dated(1, "a")), stored(tmp_path / "kept" / "run")
    assert run_reference(str(own)) == own.name
    assert run_reference(str(elsewhere)) == str(elsewhere)

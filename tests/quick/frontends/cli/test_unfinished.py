"""An interrupted run is listed, and its report shows the partial results."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from histories import ops, steady

from outlast._internal.frontends.cli.main import run
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument, save_run

LIVE = {
    "run": "r1",
    "lab": "l",
    "drill": "postgres-kill",
    "system": "patroni",
    "phase": "load",
    "at_ns": 1,
    "elapsed_s": 6.5,
    "duration_s": 15.0,
    "ok": 1550,
    "fail": 3,
    "info": 8,
    "outage_worst_s": 3.5,
    "faults": [
        {"fault": "process_kill", "targets": ["n1"], "at_s": 3.0, "healed_s": None, "effective": True}
    ],
    "version": 1,
}


def test_an_interrupted_run_is_listed_and_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    (tmp_path / "runs" / "r1").mkdir(parents=True)
    (tmp_path / "runs" / "r1" / "live.json").write_text(json.dumps(LIVE))
    assert run(["ls", "runs", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["runs"] == [
        {"name": "r1", "system": "patroni", "verdict": "unfinished"}
    ]
    assert run(["report", "r1"]) == 2
    told = capsys.readouterr().out
    assert "postgres-kill on patroni ended without a verdict, after 6.5 of 15 s" in told
    assert "process_kill on n1 from 3.0 s, not healed" in told
    assert run(["report", "r1", "--json"]) == 2
    assert json.loads(capsys.readouterr().out)["ops"] == {"ok": 1550, "fail": 3, "info": 8}


def test_a_finished_run_is_listed_with_its_stored_verdict(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    folder = tmp_path / "runs" / "r1"
    save_run(folder, History(ops(steady(0, 2))), RunDocument("x", "patroni", "fast", 7, "", "now", "fail"))
    (folder / "live.json").write_text(json.dumps({**LIVE, "verdict": "pass"}))
    assert run(["ls", "runs", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["runs"] == [
        {"name": "r1", "system": "patroni", "verdict": "fail"}
    ]

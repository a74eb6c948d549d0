"""What a run takes to a Dask worker, and what is refused."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.input_copies import INPUT_COPIES
from outlast._internal.experiments import run_inputs
from outlast._internal.experiments.campaigns.parcels import pack_run, run_parcel
from outlast._internal.frontends.cli.main import run
from outlast._internal.lab.hosts.state import runs_folder, state_folder
from outlast._internal.places.as_written.reading.reader import read_stack
from outlast._internal.postgres.own_data.source import DataFile


@pytest.mark.parametrize(
    "settings",
    [
        "workload: {command: {argv: [sleep, '9']}}",
        "workload: {pgbench: {setup: 'true'}}",
        "workload: {pgbench: {scripts: [shell.sql]}}",
        "workload: {drivers: {only: [], argv: [sleep, '9']}}",
        "workload: append\ncluster: {preset: streaming, data: large.sql}",
        "workload: append\ncluster: {preset: streaming, runtime: docker}",
    ],
)
def test_a_campaign_refuses_what_cannot_be_sent_before_it_connects(
    settings: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(run_inputs, "SENT_BYTES_MAX", 100)
    Path("shell.sql").write_text("\\shell ./mine\nSELECT 1;")
    Path("large.sql").write_text("SELECT 1;" * 20)
    Path("drill.yaml").write_text(f"timeline: []\nduration: 5s\n{settings}")
    assert run(["campaign", "drill.yaml", "--executor", "dask://", "--json"]) == 64
    assert "omit --executor" in json.loads(capsys.readouterr().out)["error"]["hint"]
    assert [*runs_folder().iterdir()] == []


@pytest.mark.parametrize(
    ("workers_build", "error"), [("mine", "contains no SQL"), ("another", "has a different build")]
)
def test_a_run_gets_past_the_check_of_its_build_only_if_the_worker_has_the_same(
    workers_build: str, error: str, tmp_path: Path
) -> None:
    build, rows = tmp_path / "patroni", tmp_path / "rows.sql"
    build.write_text("mine")
    build.chmod(0o755)
    rows.write_text("-- nothing\n")
    options = ["--system", "streaming", "--set", f"bin.patroni={build}", "--set", f"data={rows}"]
    parcel = asyncio.run(pack_run(["drill", "switchover", *options]))
    build.write_text(workers_build)

    result = asyncio.run(run_parcel(parcel))

    assert error in result.end.document["error"]["message"]


def test_a_parcel_runs_its_own_copy_and_errors_name_the_users_file(tmp_path: Path) -> None:
    rows = tmp_path / "rows.sql"
    rows.write_text("-- nothing\n")
    parcel = asyncio.run(pack_run(["drill", "switchover", "--system", "streaming", "--set", f"data={rows}"]))
    assert isinstance(parcel, bytes)
    rows.unlink()
    result = asyncio.run(run_parcel(parcel))
    assert f"{rows}: the file contains no SQL" in result.end.document["error"]["message"]
    assert [*state_folder().glob("remote-runs/*")] == []


def test_a_remote_run_never_falls_back_on_a_file_of_its_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "rows.sql").write_text("SELECT 1;")
    monkeypatch.setattr(INPUT_COPIES, "by_path", {})
    with pytest.raises(ConfigError, match="was not sent"):
        DataFile.at(tmp_path / "rows.sql")
    with pytest.raises(ConfigError, match="was not sent"):
        read_stack([str(tmp_path)])


def test_the_assessment_of_a_program_stays_local(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["assess", "--executor", "dask://", "--", "sleep", "9"]) == 64
    assert "cannot be combined with a program" in capsys.readouterr().err


def test_an_assessment_refuses_too_much_data_while_it_plans(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(run_inputs, "SENT_BYTES_MAX", 1)
    rows = tmp_path / "rows.sql"
    rows.write_text("SELECT 1;")
    options = ["--set", f"data={rows}", "--executor", "dask://127.0.0.1:1", "--dry-run"]
    assert run(["assess", "streaming", *options]) == 64
    assert "cannot send more than" in capsys.readouterr().err

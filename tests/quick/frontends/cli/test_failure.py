"""With ``--json``, a command that fails prints one error document on stdout."""

from __future__ import annotations

import json
from pathlib import Path

import click
import pytest

from outlast._internal.frontends.cli.lab.psql import psql
from outlast._internal.frontends.cli.main import COMMANDS, run

FIELDS = {"kind", "message", "file", "key", "line", "hint"}


@pytest.mark.parametrize("command", sorted(COMMANDS))
def test_bad_usage_with_json_prints_an_error_document_for_every_command(
    command: str, capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    assert run([command, "--json", "--no-such-option"]) == 64
    error = json.loads(capsys.readouterr().out)["error"]
    assert error.keys() == FIELDS
    assert error["kind"] == (
        "config" if command == "psql" else "usage"
    )  # psql may know the option; there is no lab


@pytest.mark.parametrize(
    "words",
    [
        ["--node", "n1", "--lab=l", "-At", "-c", "select 1"],
        ["-At", "-c", "select 1", "--lab", "l", "--node", "n1"],
        ["-At", "--node=n1", "--lab", "l", "--", "-c", "select 1"],
    ],
)
def test_outlast_options_may_come_before_among_or_after_psql_arguments(words: list[str]) -> None:
    context = psql.make_context("psql", words)
    assert (context.params["node"], context.params["lab"]) == ("n1", "l")
    assert list(context.params["arguments"]) == ["-At", "-c", "select 1"]


def test_arguments_after_two_dashes_go_to_the_program(capsys: pytest.CaptureFixture[str]) -> None:
    context = psql.make_context("psql", ["--", "-v", "ON_ERROR_STOP=1", "--json", "--lab", "x"])
    assert list(context.params["arguments"]) == ["-v", "ON_ERROR_STOP=1", "--json", "--lab", "x"]
    assert (context.params["as_json"], context.params["lab"]) == (False, None)
    assert run(["psql", "--lab", "nowhere", "--", "-v", "ON_ERROR_STOP=1", "--json"]) == 64
    said = capsys.readouterr()
    assert (said.out, "Traceback" in said.err) == ("", False)


def test_an_interrupted_command_exits_130_and_suggests_heal(
    capsys: pytest.CaptureFixture[str],
) -> None:
    @click.command()
    @click.option("--json", "as_json", is_flag=True)
    def heal(as_json: bool) -> None:
        raise KeyboardInterrupt

    assert run(["--json"], heal) == 130
    error = json.loads(capsys.readouterr().out)["error"]
    assert (error["kind"], error["message"]) == ("interrupted", "interrupted")
    assert "outlast heal" in error["hint"]

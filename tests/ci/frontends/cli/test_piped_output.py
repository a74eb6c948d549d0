"""Output that goes to a pipe is not padded, and lists fit a terminal."""

from __future__ import annotations

import io
from pathlib import Path

import pytest
from assessments import failing_assessment
from pages import partition_history
from program import outlast, outlast_in_process

from outlast._internal.frontends.cli.console import DataConsole, table
from outlast._internal.frontends.cli.tools.listing import KINDS
from outlast._internal.results.history.assessment_store import save_assessment
from outlast._internal.results.history.store import RunDocument, save_run


def padded(text: str) -> list[str]:
    assert text
    return [line for line in text.splitlines() if line != line.rstrip()]


@pytest.mark.parametrize("kind", KINDS)
def test_no_listing_has_padded_lines(kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    done = outlast_in_process("ls", kind)
    assert done.code == 0, done.err
    assert not padded(done.out or done.err or "nothing is listed")


def test_no_report_has_padded_lines(tmp_path: Path) -> None:
    save_run(tmp_path / "run", partition_history(), RunDocument("d", "patroni", "fast", 1, "", "", "pass"))
    save_assessment(tmp_path, failing_assessment())
    for store in (tmp_path / "run", tmp_path):
        assert not padded(outlast_in_process("report", "-v", str(store)).out)


def test_a_piped_list_fits_the_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "70")
    text = outlast("ls", "settings").out
    assert 60 < max(map(len, text.splitlines())) <= 70
    assert "name of the lab [cluster setting; default: lab]" in " ".join(text.split())


def test_a_pipe_gets_one_line_for_each_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "40")
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    name = "20260101T000000Z-primary-and-candidate-lost-0000"
    save_run(
        tmp_path / "runs" / name, partition_history(), RunDocument("d", "patroni", "fast", 1, "", "", "pass")
    )
    assert [row.split()[0] for row in outlast("ls", "runs").out.splitlines()] == ["name", name]


def test_a_table_that_a_terminal_wraps_is_not_padded_either() -> None:
    shown, out = table("name", "about"), io.StringIO()
    shown.add_row("a", "many words " * 10)
    shown.add_row("b", "")
    DataConsole(file=out, width=40).print(shown)
    assert len(out.getvalue().splitlines()) > 3
    assert not padded(out.getvalue())

"""``outlast examples`` copies the examples and never overwrites a file."""

from __future__ import annotations

from pathlib import Path

import pytest
from program import outlast_in_process


@pytest.fixture(autouse=True)
def _in_an_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def test_the_copies_are_where_the_tour_expects_them() -> None:
    written = outlast_in_process("examples", "--json").json["written"]
    assert {"examples/imports/patroni-1.yml", "examples/.env.test", "examples/.env.prod"} <= set(written)
    assert outlast_in_process("validate", "examples/cluster.yaml").code == 0


def test_a_second_copy_writes_only_what_is_missing() -> None:
    outlast_in_process("examples", "a/b")
    Path("a/b/drill.yaml").unlink()
    assert outlast_in_process("examples", "a/b", "--json").json == {"written": ["a/b/drill.yaml"]}


@pytest.mark.parametrize("name", ["drill.yaml", "imports"])
def test_nothing_is_copied_when_a_file_is_in_the_way(name: str, tmp_path: Path) -> None:
    mine = tmp_path / "examples" / name
    mine.parent.mkdir()
    mine.write_text("mine")
    done = outlast_in_process("examples")
    assert done.code == 64
    assert f"examples/{name} already exists" in done.err
    assert list(mine.parent.iterdir()) == [mine]
    assert mine.read_text() == "mine"

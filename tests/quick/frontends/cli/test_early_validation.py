"""An invalid drill or cluster is rejected before anything is created."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.base.config import drill_names, load_drill, preset_names
from outlast._internal.drill.run.prepare import plan_drill
from outlast._internal.frontends.cli.failure import USAGE
from outlast._internal.frontends.cli.main import run
from outlast._internal.lab.hosts.state import labs_folder

DRILL = "duration: 3s\nworkload: {append: {}}\n"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("duration: 3s\nworkload: {none: {}}\n", "unknown workload none"),
        ("duration: 3s\nlevel: serializable\nworkload: {append: {}}\n", "isolation level serializable"),
        ("duration: 3s\nlevel: serializable\nworkload: {pgbench: {}}\n", "isolation level serializable"),
        *(
            (f"cluster: {system}\nlevel: serializable\nworkload: {name}\n", "isolation level serializable")
            for system, name in (("etcd", "kv"), ("raftlog", "log"), ("raftlog", "log-transactions"))
        ),
        ("duration: 3s\nworkload: {append: {clints: 2}}\n", "clints: unknown setting for this workload"),
        (DRILL + "timeline: [{at: 1s, fault: none, on: primary}]\n", "unknown fault none"),
        (DRILL + "timeline: [{at: 1s, fault: host_frozen, on: primary, params: {x: 1}}]\n", "x"),
        (DRILL + "checks: {none: 1}\n", "unknown check none"),
        (DRILL + "needs: [none]\n", "unknown capability none"),
        (DRILL + "cluster: {sync: none}\n", "must be one of off, on, strict, quorum"),
    ],
)
def test_an_invalid_drill_is_rejected_before_a_lab_is_created(
    text: str, words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "drill.yaml"
    file.write_text(text)
    for command in ("validate", "drill"):
        assert run([command, str(file)]) == USAGE
        assert words in capsys.readouterr().err
    assert list(labs_folder().iterdir()) == []


def test_a_target_that_no_node_has_is_refused_before_a_lab_is_made(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "drill.yaml"
    file.write_text(DRILL + "timeline: [{at: 1s, fault: host_frozen, on: nobody}]\n")
    assert run(["drill", str(file)]) == USAGE
    assert "unknown target 'nobody'" in capsys.readouterr().err
    assert list(labs_folder().iterdir()) == []


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("patroni: {ttl: soon}", "must be integers"),
        ("database: template0", "is reserved by PostgreSQL"),
        ("user: postgres", "is reserved for the cluster"),
    ],
)
def test_a_cluster_that_no_machine_can_run_is_refused(
    text: str, words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "cluster.yaml"
    file.write_text(f"system: patroni\n{text}\n")
    for command in ("validate", "up"):
        assert run([command, str(file)]) == USAGE
        assert words in capsys.readouterr().err
    assert list(labs_folder().iterdir()) == []


def test_an_empty_lab_name_is_rejected(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["up", "--name", ""]) == USAGE
    assert "invalid lab name" in capsys.readouterr().err


@pytest.mark.parametrize("name", drill_names())
def test_every_shipped_drill_can_be_planned(name: str) -> None:
    plan_drill(load_drill(name), None)


@pytest.mark.parametrize("name", preset_names())
def test_every_preset_is_valid(name: str) -> None:
    assert run(["validate", name]) == 0

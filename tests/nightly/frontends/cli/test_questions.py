"""``up -i`` requires a terminal, repeats a question after an invalid answer, and saves the cluster file."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest
from program import command, outlast
from terminal import Talk

from outlast._internal.base.config import load_cluster, preset_names
from outlast._internal.base.config.writing import written
from outlast._internal.base.timeout_scaling import scaled

pytestmark = pytest.mark.timeout(120)


@pytest.mark.parametrize("preset", preset_names())
@pytest.mark.parametrize("sets", [(), ("sync=off", "profile=fast", "version=15", "ports={}")])
def test_a_written_cluster_file_loads_to_the_same_cluster(
    tmp_path: Path, preset: str, sets: tuple[str, ...]
) -> None:
    spec = load_cluster(preset, sets)
    file = tmp_path / "cluster.yaml"
    file.write_text(written(spec))
    assert load_cluster(file) == spec


def test_without_a_terminal_it_refuses() -> None:
    done = subprocess.run(
        command("up", "-i"),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=scaled(60),
        check=False,
    )
    assert (done.returncode, done.stdout) == (64, "")
    assert "requires a terminal" in done.stderr


def test_answers_become_a_file_and_bad_ones_are_asked_again(tmp_path: Path) -> None:
    talk = Talk("up", "-i", "--set", "tls=off", cwd=str(tmp_path))
    talk.answers(
        [
            ("System", "oracle"),
            ("unknown system oracle", "streaming"),
            ("Nodes", "none"),
            ("not a whole number", "99"),
            ("between 0 and 32", "4"),
            ("are read-only", "4"),
            ("at most 3", "1"),
            ("Synchronous replication", "sometimes"),
            ("Synchronous replication", "quorum"),
            ("Timeouts", "fast"),
            ("Sample dataset", ""),
            ("Backups", ""),
            ("Proxy in front", "none"),
            ("Prometheus", "n"),
            ("Port of the first node", "99999"),
            ("Port of the first node", "15432"),
            ("Name of the lab", "../x"),
            ("Name of the lab", "mine"),
            ("Save as", "mine.txt"),
            ("must end with .yaml", "mine.yaml"),
            ("Start the cluster now", "n"),
        ]
    )
    assert talk.end() == (0, "")
    spec = load_cluster(tmp_path / "mine.yaml")
    assert (spec.system, spec.sync, spec.profile) == ("streaming", "quorum", "fast")
    assert [node.role for node in spec.nodes] == ["primary", "standby", "standby", "read-only"]
    assert list(spec.ports.values()) == [15432, 15433, 15434, 15435]
    assert "system: streaming" in talk.said
    assert "Traceback" not in talk.said
    assert outlast("ls", "labs", "--json").json == {"labs": []}


def test_options_are_not_asked_again_and_aborting_leaves_nothing(tmp_path: Path) -> None:
    talk = Talk(
        "up", "etcd", "-i", "--profile", "fast", "--set", "nodes=1", "--set", "ports={}", cwd=str(tmp_path)
    )
    talk.answers([("System", ""), ("Synchronous replication", ""), ("Prometheus", "")])
    talk.answer("Name of the lab", "\x04")  # Ctrl-D
    code, out = talk.end()
    assert (code, out) == (130, "")
    assert "Timeouts" not in talk.said
    assert "Nodes" not in talk.said
    assert [path for path in tmp_path.rglob("*") if not path.is_dir()] == []


def test_ctrl_c_ends_it_at_a_question() -> None:
    talk = Talk("up", "-i")
    talk.answer("System", "")
    os.kill(talk.pid, signal.SIGINT)
    assert talk.end()[0] == 130

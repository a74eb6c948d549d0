"""``up -i`` starts the cluster that the user described, and saves its file."""

from __future__ import annotations

import json
from pathlib import Path

from program import outlast
from terminal import Talk


def test_interactive_answers_start_a_lab(tmp_path: Path) -> None:
    kept = tmp_path / "one.yaml"
    talk = Talk("up", "etcd", "-i", "--json")
    talk.answers(
        [
            ("System", ""),
            ("Nodes", "1"),
            ("Synchronous replication", ""),
            ("Timeouts", "fast"),
            ("Prometheus", "n"),
            ("Port of the first node", "free"),
            ("Name of the lab", "asked"),
            ("Save as", str(kept)),
            ("Start the cluster now", "y"),
        ]
    )
    code, out = talk.end()
    try:
        assert code == 0, talk.said
        up = json.loads(out)
        assert (up["lab"], up["system"], len(up["nodes"])) == ("asked", "etcd", 1)
        assert outlast("status", "--lab", "asked", "--json").json["profile"] == "fast"
        assert outlast("validate", str(kept)).code == 0
    finally:
        assert outlast("down", "--all", "--json").json["residue"] == []

"""A drill that promises a failover must check that the leader changed."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import outlast
from outlast._internal.base.config import load_drill

DRILLS = sorted(Path(outlast.__file__).parent.glob("**/drills/*/*.yaml"))
PROMISE = re.compile(
    r"failover|tak(?:es|en|e) over|another (?:node )?leads|(?:others|members) elect|switchover|move a healthy primary",
    re.IGNORECASE,
)
"""The words in a drill's name, title or comment that promise a new leader."""

CONDITIONAL = {
    "watchdog-leader-power-off": "only the virtual IP moves",
    "disk-slow": "nobody takes over",
    "point-in-time": "no failover",
    "node-drain": "the pod may move and stay primary",
    "primary-pause": "the server may be restarted in place",
}
"""Drills that use those words but promise that the leader stays."""


def promises(path: Path) -> bool:
    text = path.read_text()
    said = [line.lstrip("# ") for line in text.splitlines() if line.startswith(("#", "title:"))]
    return bool(PROMISE.search(" ".join([path.stem, *said])) or "after_failover" in text)


PROMISING = [path for path in DRILLS if promises(path) and path.stem not in CONDITIONAL]


def test_drills_that_promise_a_failover_are_found() -> None:
    assert len(PROMISING) > 15
    assert {"failover-under-load", "switchover", "raft-leader-kill"} <= {path.stem for path in PROMISING}


@pytest.mark.parametrize("path", PROMISING, ids=lambda path: path.stem)
def test_a_drill_that_promises_a_failover_checks_each_leader_change(path: Path) -> None:
    drill = load_drill(path.stem)
    promised = max(
        1, sum(1 for step in drill.timeline if step.heal == "after_failover" or step.action == "switchover")
    )
    wanted = drill.checks.get("leader_changes")
    assert isinstance(wanted, int), f"{path.name} says that another leads, and nothing looks whether it does"
    assert wanted >= promised

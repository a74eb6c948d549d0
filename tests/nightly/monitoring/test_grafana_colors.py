"""Grafana's own display code, the npm package ``@grafana/data``, shows the dashboards' bad values in red."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from checkout import CHECKOUT
from skips import require

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.monitoring.grafana.catalogue import DASHBOARDS
from outlast._internal.monitoring.grafana.export import dashboard_json

VERSION = "13.2.3"
ZERO_IS_BAD = {0: "red", 1: "green"}
ZERO_IS_GOOD = {0: "green", 1: "red", 5: "red"}
COLORS = {
    "Writable nodes": {0: "red", 1: "green", 2: "red", 3: "red"},
    "Writes": {0: "red", 1: "green", 2: "red"},
    "Role": {0: "gray", 1: "red", 2: "blue"},
    "Node state": {0: "green", 1: "red", 6: "orange"},
    "Primary": ZERO_IS_BAD,
    "Ready for failover": ZERO_IS_BAD,
    "Availability": ZERO_IS_BAD,
    "Streaming": ZERO_IS_BAD,
    "Replication slots": ZERO_IS_BAD,
    "Quorum": ZERO_IS_BAD,
    "Pools": ZERO_IS_BAD,
    "Health": ZERO_IS_BAD,
    "Backend status": ZERO_IS_BAD,
    "Peer connections": ZERO_IS_BAD,
    "Drill": ZERO_IS_BAD,
    "Nodes down": ZERO_IS_GOOD,
    "Alerts": ZERO_IS_GOOD,
    "Active faults": ZERO_IS_GOOD,
    "Elapsed time": {1: "text", 1800: "text"},
    "Replay lag (time)": {0.2: "transparent", 6: "red"},
    "Replay lag (bytes)": {1e6: "transparent", 1e8: "red"},
    "Current downtime": {0: "transparent", 3: "red"},
    "Error rate": {0: "transparent", 0.5: "red"},
}
"""The colours of some values, by the title of the panel on any dashboard."""


@pytest.fixture
def node_modules(request: pytest.FixtureRequest) -> Path:
    require(None if shutil.which("npm") else "npm (make systems)")
    directory = request.config.cache.mkdir("grafana-data")
    options = ["--prefix", str(directory), "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline"]
    subprocess.run(["npm", "install", *options, f"@grafana/data@{VERSION}"], timeout=scaled(200), check=True)
    return directory / "node_modules"


@pytest.mark.timeout(280)
def test_bad_values_are_red_and_good_ones_are_not(node_modules: Path) -> None:
    expected, questions = {}, []
    for board in DASHBOARDS:
        for panel in json.loads(dashboard_json(board.file))["panels"]:
            if panel["type"] == "row":
                continue
            for value, color in COLORS.get(panel["title"], {}).items():
                expected[board.file, panel["title"], value] = color
                questions.append((panel["fieldConfig"]["defaults"], value))
    assert {title for _, title, _ in expected} == set(COLORS)

    answers = subprocess.check_output(
        ["node", str(CHECKOUT / "tests/support/grafana_display.js")],
        input=json.dumps(questions).encode(),
        env={**os.environ, "NODE_PATH": str(node_modules)},
        timeout=scaled(60),
    )

    assert dict(zip(expected, json.loads(answers), strict=True)) == expected

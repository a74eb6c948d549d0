"""The dashboards match the TypeScript types in Grafana's own package, ``@grafana/schema``.

Each dashboard becomes a TypeScript constant, which the compiler checks. No Grafana loads the dashboards here.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from checkout import CHECKOUT
from program import outlast
from skips import require

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.monitoring.grafana.catalogue import DASHBOARDS
from outlast._internal.monitoring.grafana.export import dashboard_json
from outlast._internal.monitoring.grafana.model import Dashboard

SUPPORT = CHECKOUT / "tests/support/grafana_schema"
INSTALLED = Path("/usr/local/lib/outlast-tests/grafana-schema")
"""The directory in which tools/systems.sh installs the npm packages."""


class Change(NamedTuple):
    """A value to set in the cluster dashboard, or in its first panel of the given type."""

    panel_type: str | None
    path: str
    value: object


CUSTOM = "fieldConfig.defaults.custom"
TIME_SERIES_OPTIONS = {
    "legend": {"calcs": [], "displayMode": "table", "placement": "right", "showLegend": True},
    "tooltip": {"mode": "multi", "sort": "desc"},
}
VALID = {
    "time-series-options": Change("timeseries", "options", TIME_SERIES_OPTIONS),
    "time-series-custom": Change("timeseries", CUSTOM, {"drawStyle": "bars", "stacking": {"mode": "normal"}}),
    "state-timeline-custom": Change("state-timeline", CUSTOM, {"fillOpacity": 70}),
    "numeric-enum": Change(None, "graphTooltip", 2),
}
INVALID = {
    "dashboard-type": (Change(None, "schemaVersion", "36"), "'string' is not assignable to type 'number'"),
    "dashboard-key": (Change(None, "tilte", "Cluster"), "tilte"),
    "numeric-enum": (Change(None, "graphTooltip", 7), "'7'"),
    "variable-enum": (Change(None, "templating.list.0.type", "data-source"), "data-source"),
    "annotation-key": (Change(None, "annotations.list.0.iconColour", "red"), "iconColour"),
    "row-key": (Change("row", "colapsed", True), "colapsed"),
    "panel-plugin": (Change("timeseries", "type", "time-series"), "time-series"),
    "panel-key": (Change("timeseries", "gridPos.width", 12), "width"),
    "query-key": (Change("timeseries", "targets.0.legend", "{{node}}"), "legend"),
    "null-options": (Change("timeseries", "options", None), "'null'"),
    "option-type": (Change("stat", "options.wideLayout", "yes"), "not assignable to type 'boolean'"),
    "option-enum": (Change("stat", "options.textMode", "label"), '"label"'),
    "option-key": (Change("stat", "options.reduceOptions.calc", []), "calc"),
    "option-of-another-plugin": (Change("stat", "options.rowHeight", 0.9), "rowHeight"),
    "field-config-key": (Change("stat", "fieldConfig.defaults.units", "s"), "units"),
    "field-config-enum": (Change("state-timeline", "fieldConfig.defaults.color.mode", "solid"), "solid"),
    "mapping-key": (
        Change("state-timeline", "fieldConfig.defaults.mappings.0.options.1.colour", "red"),
        "colour",
    ),
    "custom-type": (Change("timeseries", CUSTOM, {"lineWidth": "2"}), "not assignable to type 'number'"),
    "custom-enum": (Change("timeseries", CUSTOM, {"drawStyle": "curve"}), "curve"),
    "custom-key": (Change("timeseries", CUSTOM, {"lineWidht": 2}), "lineWidht"),
    "custom-of-another-plugin": (Change("state-timeline", CUSTOM, {"drawStyle": "bars"}), "drawStyle"),
}
"""Each mistake, and a part of the error that the compiler must report for it."""


def changed_dashboard(change: Change) -> str:
    document = json.loads(dashboard_json("cluster"))
    parent: Any = document
    if change.panel_type:
        panels = [panel for panel in document["panels"] if panel["type"] == change.panel_type]
        parent = next((panel for panel in panels if "options" in panel), panels[0])
    # The other panels would only make the compiler slower.
    document["panels"] = [parent] if change.panel_type else []
    *steps, key = change.path.split(".")
    for step in steps:
        parent = parent[int(step) if isinstance(parent, list) else step]
    parent[key] = change.value
    return json.dumps(document, indent=1)


def unavailable_reason() -> str | None:
    if not shutil.which("node"):
        return "Node.js is not installed (make systems)"
    pinned = json.loads((SUPPORT / "package.json").read_text())["dependencies"]
    for name, version in pinned.items():
        manifest = INSTALLED / "node_modules" / name / "package.json"
        if not manifest.exists() or json.loads(manifest.read_text())["version"] != version:
            return f"the npm package {name}@{version} is not installed (make systems)"
    return None


def schema_errors(dashboards: Mapping[str, str], directory: Path) -> dict[str, str]:
    """Compile the dashboards, and return the errors by dashboard name. A valid dashboard has ""."""
    shutil.copy(SUPPORT / "dashboard.ts", directory)
    (directory / "node_modules").symlink_to(INSTALLED / "node_modules")
    for name, text in dashboards.items():
        # The JSON starts on the first line, so an error's line number is also its line in the JSON file.
        source = f'export const dashboard: import("./dashboard").DashboardJson = {text};'
        (directory / f"{name}.ts").write_text(source)
    options = {
        "strict": True,
        "noEmit": True,
        "module": "preserve",
        "lib": ["es2020"],
        "types": [],
        "skipLibCheck": True,
    }
    (directory / "tsconfig.json").write_text(json.dumps({"compilerOptions": options}))
    compiled = subprocess.run(
        ["node", "node_modules/typescript/bin/tsc", "--pretty", "false"],
        cwd=directory,
        capture_output=True,
        text=True,
        timeout=scaled(60),
        check=False,
    )
    assert compiled.stderr == ""
    errors = dict.fromkeys(dashboards, "")
    for error in re.findall(r"^\S.*\n(?: .*\n)*", compiled.stdout, re.MULTILINE):
        name = error.partition(".ts(")[0]
        # A type that cannot be imported would accept every value.
        assert name in errors, f"the types themselves do not compile: {error}"
        errors[name] += error
    return errors


@pytest.fixture(scope="module")
def errors(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Check the dashboards of all tests together, because the compiler takes seconds to start."""
    require(unavailable_reason())
    exported = tmp_path_factory.mktemp("exported")
    done = outlast("dashboards", str(exported))
    assert done.code == 0, done.err
    dashboards = {f"exported-{path.stem}": path.read_text() for path in exported.glob("dashboards/*.json")}
    dashboards |= {f"shipped-{board.file}": dashboard_json(board.file) for board in DASHBOARDS}
    dashboards |= {f"valid-{name}": changed_dashboard(change) for name, change in VALID.items()}
    dashboards |= {f"invalid-{name}": changed_dashboard(change) for name, (change, _) in INVALID.items()}
    return schema_errors(dashboards, tmp_path_factory.mktemp("typescript"))


@pytest.mark.parametrize("board", DASHBOARDS, ids=lambda board: board.file)
def test_every_dashboard_matches_the_schema(errors: dict[str, str], board: Dashboard) -> None:
    assert not errors[f"shipped-{board.file}"]
    assert not errors[f"exported-{board.file}"]


@pytest.mark.parametrize("name", VALID)
def test_a_valid_setting_is_accepted(errors: dict[str, str], name: str) -> None:
    assert not errors[f"valid-{name}"]


@pytest.mark.parametrize("name", INVALID)
def test_a_broken_dashboard_is_rejected(errors: dict[str, str], name: str) -> None:
    _, expected = INVALID[name]
    assert expected in errors[f"invalid-{name}"]

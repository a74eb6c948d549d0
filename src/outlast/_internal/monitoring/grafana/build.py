"""Generates the shipped Grafana dashboards: ``python -m outlast._internal.monitoring.grafana.build``.

This requires grafana-foundation-sdk from the ``dev`` extra. Using the dashboards does not. A test checks that
the generated files match the definitions in ``DASHBOARDS``.
"""

from __future__ import annotations

import json
from typing import Any, Final

from grafana_foundation_sdk.builders import dashboard as make
from grafana_foundation_sdk.builders import prometheus, statetimeline, table, timeseries
from grafana_foundation_sdk.builders import stat as stat_panel
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models.common import BigValueTextMode
from grafana_foundation_sdk.models.dashboard import DataSourceRef, VariableOption

from outlast._internal.monitoring.grafana.catalogue import DASHBOARDS, FAULT_QUERY, json_path
from outlast._internal.monitoring.grafana.model import Dashboard, DashboardPanel

SOURCE: Final = DataSourceRef(type_val="prometheus", uid="${datasource}")
HEIGHTS: Final = {"stat": 4, "timeseries": 8, "state-timeline": 8, "table": 8}
_BUILDERS: Final[dict[str, Any]] = {
    "timeseries": timeseries.Panel,
    "stat": stat_panel.Panel,
    "state-timeline": statetimeline.Panel,
    "table": table.Panel,
}
_NEWER_STAT_OPTIONS: Final = {
    "percentChangeColorMode": "standard",
    "showPercentChange": False,
    "wideLayout": True,
}
"""Grafana's defaults for the stat panel options that its schema requires but the SDK does not generate."""


def grafana_json(dashboard: Dashboard) -> str:
    """Return a dashboard's JSON in Grafana's import format, with a trailing newline."""
    builder = (
        make.Dashboard(dashboard.title)
        .uid(dashboard.uid)
        .description(dashboard.about)
        .tags(["outlast", dashboard.system])
        .refresh("5s")
        .time("now-5m", "now")
        .timezone("utc")
        .with_variable(
            make.DatasourceVariable("datasource")
            .label("Prometheus")
            .type("prometheus")
            .current(VariableOption(text="Outlast", value="Outlast"))
        )
    )
    for row in dashboard.rows:
        builder = builder.with_row(make.Row(row.title))
        for panel in row.panels:
            builder = builder.with_panel(_panel(panel))
    document = json.loads(JSONEncoder(sort_keys=True).encode(builder.build()))
    _update_to_current_schema(document)
    for number, panel in enumerate(document["panels"], start=1):
        panel["id"] = number
    drawn = [panel for panel in document["panels"] if panel["type"] != "row"]
    for panel, source in zip(drawn, dashboard.panels(), strict=True):
        panel["fieldConfig"]["defaults"] |= _colors(source)
    document["annotations"] = {"list": [*([_faults()] if dashboard.faults else []), _failovers(dashboard)]}
    document["id"] = None
    return json.dumps(document, indent=1, sort_keys=True) + "\n"


def _update_to_current_schema(document: dict[str, Any]) -> None:
    """Adjust the SDK's output, which targets Grafana 10.1, to match the current ``@grafana/schema``."""
    document.pop("style", None)
    for variable in document["templating"]["list"]:
        for key in ("id", "auto", "auto_count", "auto_min"):
            variable.pop(key, None)
    for panel in document["panels"]:
        if panel.get("options") is None:
            panel.pop("options", None)
        elif panel["type"] == "stat":
            panel["options"] = _NEWER_STAT_OPTIONS | panel["options"]


def _panel(panel: DashboardPanel) -> Any:
    builder = _BUILDERS[panel.kind]().title(panel.title).description(panel.about).unit(panel.unit)
    builder = builder.datasource(SOURCE).span(panel.width).height(HEIGHTS[panel.kind])
    if panel.shows_name:
        builder = builder.text_mode(BigValueTextMode.NAME)
    for letter, query in zip("ABCDEF", panel.queries, strict=False):
        target = prometheus.Dataquery().expr(query.expr).ref_id(letter).datasource(SOURCE)
        target = target.instant() if panel.kind == "stat" else target
        builder = builder.with_target(target.legend_format(query.legend) if query.legend else target)
    return builder


def _colors(panel: DashboardPanel) -> dict[str, Any]:
    """Return the field options that colour a panel's values."""
    if panel.states:
        return _state_colors(panel)
    if panel.kind == "stat":
        # A neutral panel needs thresholds too, because Grafana's default ones turn red at 80.
        is_neutral = panel.red_below is None and panel.red_from is None
        return {
            "color": {"mode": "thresholds"},
            "thresholds": _thresholds(panel, "text" if is_neutral else "green"),
        }
    if panel.red_from is None:
        return {}
    # Without a soft maximum, the axis of a series of zeros would reach far into the red area.
    axis = {"axisSoftMin": 0, "axisSoftMax": min(panel.red_from, 1)}
    return {
        "custom": {"thresholdsStyle": {"mode": "line+area"}, **axis},
        "thresholds": _thresholds(panel, "transparent"),
    }


def _thresholds(panel: DashboardPanel, good_color: str) -> dict[str, Any]:
    """Return Grafana's thresholds. Each step applies from its value upwards, and the first has no value."""
    steps = [{"value": panel.red_below, "color": good_color}]
    if panel.red_below is not None:
        steps.insert(0, {"value": None, "color": "red"})
    if panel.red_from is not None:
        steps.append({"value": panel.red_from, "color": "red"})
    return {"mode": "absolute", "steps": steps}


def _state_colors(panel: DashboardPanel) -> dict[str, Any]:
    options = {
        str(state.value): {"text": state.text, "color": state.color, "index": index}
        for index, state in enumerate(panel.states)
    }
    return {
        "color": {"mode": "fixed", "fixedColor": "blue"},
        "mappings": [{"type": "value", "options": options}],
    }


def _failovers(dashboard: Dashboard) -> dict[str, Any]:
    return {
        "datasource": {"type": "prometheus", "uid": "${datasource}"},
        "enable": True,
        "expr": dashboard.failovers.expr,
        "iconColor": "purple",
        "name": "Failovers",
        "step": "1s",
        "titleFormat": dashboard.failovers.legend,
    }


def _faults() -> dict[str, Any]:
    return {
        "datasource": {"type": "prometheus", "uid": "${datasource}"},
        "enable": True,
        "expr": FAULT_QUERY,
        "iconColor": "orange",
        "name": "Faults",
        "step": "1s",
        "tagKeys": "fault,targets",
        "titleFormat": "{{fault}}",
        "textFormat": "{{targets}}",
    }


def main() -> None:
    """Write every dashboard to its file."""
    for dashboard in DASHBOARDS:
        path = json_path(dashboard.file)
        path.parent.mkdir(exist_ok=True)
        path.write_text(grafana_json(dashboard))


if __name__ == "__main__":
    main()

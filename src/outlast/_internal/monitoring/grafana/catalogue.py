"""The dashboards that plugins register. The ``build`` module generates Grafana's JSON from them."""

from __future__ import annotations

from importlib.resources import files
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.registry import Registry
from outlast._internal.monitoring.grafana.model import Dashboard

_LISTED: Final[Registry[Dashboard]] = Registry("dashboards", Dashboard)

DASHBOARDS: Final = tuple(sorted(_LISTED.values(), key=lambda board: board.rank))

FAULT_QUERY: Final = "outlast_drill_fault_active"
"""The query for fault annotations on the dashboards. It returns one series for each active fault."""


def json_path(file: str) -> Path:
    """Return the path of a dashboard's JSON, in the ``dashboards`` directory of the plugin that registers it."""
    if (owner := _LISTED.plugin_of(file)) is None:
        raise UnavailableError(
            f"unknown dashboard {file}", hint="list the dashboards with: outlast ls dashboards"
        )
    return Path(str(files(owner.package))) / "dashboards" / f"{file}.json"

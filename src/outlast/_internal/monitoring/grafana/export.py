"""Exports the dashboards for the user's own Grafana: their JSON and the provisioning files that load them."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Final

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.former_name import program_name
from outlast._internal.monitoring.grafana.catalogue import DASHBOARDS, json_path
from outlast._internal.monitoring.prometheus import SCRAPE_S

DASHBOARDS_FOLDER: Final = "dashboards"
PROVISIONING_FOLDER: Final = "provisioning"


def dashboard_json(file: str) -> str:
    """Return the JSON of a shipped dashboard. ``file`` is the file name without ``.json``."""
    try:
        return json_path(file).read_text()
    except OSError as error:
        raise UnavailableError(
            f"cannot read the dashboard {error.filename}: {error.strerror}",
            hint="generate it with: python -m outlast._internal.monitoring.grafana.build",
        ) from error


def provisioned(place: str, prometheus_url: str) -> dict[str, str]:
    """Return the contents of every dashboard and provisioning file, by relative path.

    Args:
        place: The directory in which Grafana will find the dashboards.
        prometheus_url: The URL at which Grafana will reach Prometheus.
    """
    # Name the files and UIDs after the command, so that a new export replaces the old one for a user who runs
    # Outlast by its former name, holdfast.
    name = program_name()
    source = {
        "name": name.title(),
        "type": "prometheus",
        "access": "proxy",
        "url": prometheus_url,
        # Lower Grafana's minimum query step, because the default of 15 s can hide a failover.
        "jsonData": {"timeInterval": f"{SCRAPE_S}s"},
    }
    provider = {"name": name, "folder": name.title(), "type": "file", "options": {"path": place}}
    provisioning = {
        "datasources": {"apiVersion": 1, "datasources": [source]},
        "dashboards": {"apiVersion": 1, "providers": [provider]},
    }
    return {
        **{
            f"{DASHBOARDS_FOLDER}/{board.file}.json": dashboard_json(board.file)
            .replace('"uid": "outlast-', f'"uid": "{name}-')
            .replace(': "Outlast"', f': "{name.title()}"')
            for board in DASHBOARDS
        },
        **{
            f"{PROVISIONING_FOLDER}/{kind}/{name}.yaml": json.dumps(document, indent=1) + "\n"
            for kind, document in provisioning.items()
        },
    }


def write_all(folder: Path, prometheus_url: str) -> list[Path]:
    """Write every dashboard and the provisioning files under ``folder``, and return their paths.

    Raises UnavailableError if the directory is not writable.

    Args:
        prometheus_url: The URL at which Grafana will reach Prometheus.
    """
    texts = provisioned(str((folder / DASHBOARDS_FOLDER).absolute()), prometheus_url)
    written = {folder / name: text for name, text in texts.items()}
    try:
        for path, text in written.items():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
    except OSError as error:
        raise UnavailableError(
            f"cannot write {error.filename or folder}: {error.strerror}",
            hint="choose a writable directory",
        ) from error
    return list(written)

"""Handles the cluster setting ``data``, which lists the user's files to load into the database of a new lab."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.sections import SECTIONS, HasSections
from outlast._internal.base.errors import ConfigError

KEY: Final = "data"


def anchored(document: Document, directory: Path) -> Document:
    """Return the cluster file or drill with relative ``data`` paths resolved against ``directory``."""

    def paths(value: JsonValue) -> JsonValue:
        if isinstance(value, list):
            return [paths(item) for item in value]
        is_path = isinstance(value, str) and value[:1] not in ("", "~")
        return str(directory.absolute() / str(value)) if is_path else value

    def settings(stated: Mapping[str, JsonValue]) -> dict[str, JsonValue]:
        return {key: paths(value) if key == KEY else value for key, value in stated.items()}

    data = settings(document.data)
    if isinstance(needs := data.get("cluster"), dict):
        data["cluster"] = settings(needs)
    return replace(document, data=data)


def require_loaded(settings: Mapping[str, JsonValue], running: HasSections | None) -> None:
    """Raise ConfigError if the settings request data that the running cluster has not loaded.

    Args:
        running: The spec of the running lab, or None if the cluster is not a lab.
    """
    if not (wanted := settings.get(KEY)):
        return
    try:
        is_loaded = running is not None and SECTIONS[KEY].validate(wanted) == SECTIONS[KEY].of(running)
    except ValueError:
        is_loaded = False
    if not is_loaded:
        raise ConfigError(
            "files are loaded only when a lab starts, never into a running lab or an attached cluster",
            key=KEY,
            hint="use a new lab, or remove this setting",
        )

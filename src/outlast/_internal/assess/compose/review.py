"""Maps review findings from the files in the containers back to the files of the user's project."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.assess.compose.running_files import UNITS, VARIABLES
from outlast._internal.assess.compose.tracing import ProjectSources
from outlast._internal.deployment.hosts import FORMATION_FILE, LIVE_SETTINGS, VERSIONS_FILE
from outlast._internal.deployment.stack.patches import relative_name
from outlast._internal.results.history.review import ReviewItem

_STAND_INS: Final = {
    UNITS: "command",
    VARIABLES: "variables",
    VERSIONS_FILE: "images",
    FORMATION_FILE: "formation's settings",
    LIVE_SETTINGS: "dynamic configuration",
}
"""The names by which reports refer to the content of generated files, by path prefix."""


def in_project(item: ReviewItem, top: Path, sources: ProjectSources) -> ReviewItem:
    """Return a copy of a review finding that points to the corresponding line in the user's Compose project.

    If that line is not known, the location is CONTAINER:/PATH. For a file that Outlast generated, it is a phrase
    such as "the command of db1".

    `top` is the directory that holds the copies of the containers' files.
    """
    file = _by_container(item.file, top)
    item = replace(item, file=file, summary=_by_container(item.summary, top))
    container, _, path = file.rpartition(":")
    for stand_in, meaning in _STAND_INS.items():
        if path.startswith(stand_in):
            return replace(
                item, file=f"the {meaning} of {container}" if container else f"the {meaning}", line=None
            )
    rendered = top / container / path.lstrip("/")
    if container and item.line and rendered.is_file() and (place := sources.place_of(rendered, item.line)):
        return replace(item, file=relative_name(str(place[0])), line=place[1])
    return item


def _by_container(text: str, top: Path) -> str:
    """Return `text` with each path of a container's file below `top` rewritten as CONTAINER:/PATH."""
    copied = "|".join(re.escape(f"{name}/") for name in (top, relative_name(str(top))))
    return re.sub(rf"(?:{copied})(?:([\w-]+)(?=/))?", lambda match: f"{match[1]}:" if match[1] else "", text)

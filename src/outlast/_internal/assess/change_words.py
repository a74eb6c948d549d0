"""Puts the settings of a change into words."""

from __future__ import annotations

import json
from collections.abc import Mapping

from outlast._internal.deployment.stack.patches import relative_name
from outlast._internal.results.history.diagnosis import LineSpan


def describe_settings(settings: Mapping[str, object]) -> list[str]:
    """Return each setting as the ``KEY=VALUE`` of ``--set``, and one phrase for all the edits of single lines."""
    texts = []
    places = []
    for key, value in settings.items():
        if span := LineSpan.from_key(key):
            places.append(f"{relative_name(span.file)}:{span.line}")
        else:
            texts.append(f"{key}={value if isinstance(value, str) else json.dumps(value)}")
    if len(places) == 1:
        texts.append(f"an edit of {places[0]}")
    elif places:
        texts.append(f"edits of {places[0]} and {len(places) - 1} more")
    return texts

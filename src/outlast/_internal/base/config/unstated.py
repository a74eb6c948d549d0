"""Finds the keys of a drill whose absence means something other than their default value.

By default, an explicit ``heal: end`` does not wait for the clients to recover. An explicit ``pinned: false``
turns off the sessions that Outlast adds on Kubernetes. ``to_document`` writes both, so they must be removed from a
document that is to run like the original drill.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Any, Final

from outlast._internal.base.config.drill import DrillSpec

UNSTATED: Final = "unstated"
"""The name of the note in which a stored run lists these keys."""


def unstated_keys(drill: DrillSpec) -> list[str]:
    """Return the dotted key of each ``heal`` and ``pinned`` that the drill does not state."""
    heals = [f"timeline.{place}.heal" for place, entry in enumerate(drill.timeline) if not entry.states_heal]
    pins = [
        f"workload.{name}.clients.pinned"
        for name, load in drill.workload.items()
        if not load.clients.states_pinned
    ]
    return heals + pins


def without_keys(document: Mapping[str, Any], keys: Iterable[str]) -> dict[str, Any]:
    """Return a copy of a drill's document without the given dotted keys."""
    copy = deepcopy(dict(document))
    for key in keys:
        *parents, last = key.split(".")
        inner: Any = copy
        for parent in parents:
            inner = inner[int(parent) if isinstance(inner, list) else parent]
        del inner[last]
    return copy

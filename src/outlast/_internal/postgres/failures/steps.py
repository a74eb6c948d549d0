"""Helpers and shared timings for the drills that an assessment runs, one for each kind of failure."""

from __future__ import annotations

from typing import Final

from pydantic import JsonValue

Step = dict[str, JsonValue]
"""A timeline entry, in the format of a drill file."""

RATE_PER_S: Final = 20
"""The default number of writes per second across all clients."""
START_S: Final = 2
"""When the first fault begins, in seconds from the start. Every client has written by then."""
BRIEF_S: Final = 8
"""The duration of a fault that does not need to outlast any of the manager's timeouts."""
WATCH_S: Final = 6
"""How long the workload continues after a fault that the cluster should tolerate."""


def step(fault: str, on: str, heal: float | str, at_s: float = START_S, **params: JsonValue) -> Step:
    """Return a fault as an entry of a timeline."""
    return {"at": at_s, "fault": fault, "on": on, "heal": heal, "params": params}


def action(name: str) -> Step:
    """Return an action on the primary as the first entry of a timeline."""
    return {"at": START_S, "action": name, "on": "primary"}

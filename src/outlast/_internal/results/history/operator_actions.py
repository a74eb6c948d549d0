"""The actions that Outlast took during a run in place of a human operator or an operator's scripts."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class OperatorAction:
    """One operator action.

    Attributes:
        at_ns: The monotonic time at which the action began.
        action: The action's name, as in a drill's ``operator`` key, or ``lease``.
        node: The member that the action applied to.
        detail: What was done, as a phrase such as "started postgres".
    """

    at_ns: int
    action: str
    node: str
    detail: str

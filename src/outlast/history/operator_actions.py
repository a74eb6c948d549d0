"""What Outlast did for a cluster during a run, in the place of an operator or of an operator's scripts."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class OperatorAction:
    """One action.

    Attributes:
        at_ns: When it began, monotonic.
        action: Its name, as in a drill's ``operator`` key.
        node: The member that it was done for.
        detail: What was done, as a clause.
    """

    at_ns: int
    action: str
    node: str
    detail: str

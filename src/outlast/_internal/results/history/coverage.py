"""The duties of a cluster's redundant parts, and whether the tour saw each of them done."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Literal

DutyState = Literal["proved", "failed", "untested"]

TOUR: Final = "tour"
"""The name that stands for all steps of the tour. Each step's own name starts with ``tour-``."""

TAKES_OVER: Final = "takes over"
FOLLOWS: Final = "follows"
REJOINS: Final = "rejoins"
LOSS_SURVIVED: Final = "loss is survived"
WHOLE_CLUSTER: Final = "cluster"
"""The host of a duty that no single host has, such as a port on a virtual address or a replication slot."""


def serves(program: str) -> str:
    """Return the duty of a proxy, a pooler or a holder of an address to carry writes under each primary."""
    return f"{program} serves"


def hands_over(program: str) -> str:
    """Return the duty to let another instance carry the writes while this one stays down."""
    return f"{program} hands over"


@dataclass(frozen=True, slots=True)
class HostDuty:
    """One cell of the matrix of hosts and duties.

    Attributes:
        reason: The evidence for a proved duty, what went wrong with a failed one, or why it is untested.
        label: A few words that qualify the state, such as "by switchover", "by an operator" or "under db1".
        downtime_s: How long the clients waited for this duty, if that was measured.
        step: The step of the tour that decided the state, as ``--only`` and ``--accept`` take it.
        is_testable: False if no step can test the duty here. It then does not prevent a pass.
        is_accepted: Whether a failure is tolerated, because of ``--accept`` or as a remaining risk.
    """

    host: str
    duty: str
    state: DutyState = "untested"
    reason: str = ""
    label: str = ""
    downtime_s: float | None = None
    step: str = ""
    is_testable: bool = True
    is_accepted: bool = False

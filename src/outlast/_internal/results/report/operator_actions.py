"""Reports the actions that Outlast performed on a cluster in place of a human operator."""

from __future__ import annotations

from dataclasses import dataclass

from outlast._internal.base.documents import Documented
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument


@dataclass(frozen=True, slots=True)
class ActionReport:
    """One operator action. ``at_s`` is its start, in seconds from the start of the workload."""

    at_s: float
    action: str
    node: str
    detail: str

    @property
    def summary(self) -> str:
        """A description of the action and its node, without the time."""
        return f"{self.action} on {self.node}: Outlast {self.detail}"


@dataclass(frozen=True, slots=True)
class OperatorReport(Documented):
    """The operator actions that Outlast performed in a run, and the names of those that the drill turned off."""

    actions: tuple[ActionReport, ...] = ()
    off: tuple[str, ...] = ()

    @classmethod
    def of(cls, history: History, document: RunDocument) -> OperatorReport:
        switches = document.drill.get("operator")
        off = tuple(name for name, on in switches.items() if not on) if isinstance(switches, dict) else ()
        return cls(action_reports(history), off)


def action_reports(history: History) -> tuple[ActionReport, ...]:
    """Return a run's operator actions in order of time."""
    return tuple(
        ActionReport(round(seconds_in(history, action.at_ns), 3), action.action, action.node, action.detail)
        for action in history.operator_actions
    )

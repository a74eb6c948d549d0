"""Chooses between a program's own reports and its commits."""

from __future__ import annotations

from dataclasses import dataclass

from outlast.checkers.availability.requests import OnRequests, Requests
from outlast.checkers.base import Checker, Finding, Verdict
from outlast.checkers.definition import Slowed, definition_of
from outlast.history._programs import ProgramRecord, commit_function
from outlast.history.history import History


def record_of(history: History, workload: str) -> ProgramRecord:
    """Return what is known about a program. Runs of earlier releases measured nothing on the servers."""
    return next((one for one in history.programs if one.workload == workload), ProgramRecord(workload))


@dataclass(frozen=True, slots=True)
class OnProgram:
    """Runs a checker of requests on the operations that a program reported, or else on its commits."""

    checker: Checker
    workload: str

    @property
    def name(self) -> str:
        """The inner checker's name."""
        return self.checker.name

    def check(self, history: History, deadline: int) -> Finding:
        """Return the inner checker's finding. UNKNOWN if it counts failures, which the servers do not show."""
        function = self.workload
        if not history.ops.f_is(function).any():
            if definition_of(self.name).slowed in (Slowed.SHARE, Slowed.ERRORS):
                summary = f"{self.name} counts failed operations, so the program must print the line protocol"
                return Finding(self.name, Verdict.UNKNOWN, summary)
            function = commit_function(function)
        return OnRequests(self.checker, Requests((function,))).check(history, deadline)

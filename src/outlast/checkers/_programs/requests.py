"""Chooses whether a checker sees the operations that a program reported or its commits on the servers."""

from __future__ import annotations

from dataclasses import dataclass

from outlast.checkers.availability.requests import OnRequests, Requests
from outlast.checkers.base import Checker, Finding, Verdict
from outlast.checkers.definition import Slowed, definition_of
from outlast.history._programs import ProgramRecord, commit_function
from outlast.history.history import History


def record_of(history: History, workload: str) -> ProgramRecord:
    """Return a program's record. It is empty for runs from releases that measured nothing on the servers."""
    return next(
        (program for program in history.programs if program.workload == workload), ProgramRecord(workload)
    )


@dataclass(frozen=True, slots=True)
class OnProgram:
    """Runs a ``REQUESTS`` checker on the operations that a program reported, or else on its commits."""

    checker: Checker
    workload: str

    @property
    def name(self) -> str:
        """The inner checker's name."""
        return self.checker.name

    def check(self, history: History, deadline: int) -> Finding:
        """Return the inner checker's finding.

        The servers do not show failed operations, so a check that counts them is ``unknown`` unless the
        program reported its operations.
        """
        function = self.workload
        if not history.ops.f_is(function).any():
            if definition_of(self.name).slowed in (Slowed.SHARE, Slowed.ERRORS):
                summary = f"{self.name} counts failed operations, so it needs --http or the line protocol"
                return Finding(self.name, Verdict.UNKNOWN, summary)
            function = commit_function(function)
        return OnRequests(self.checker, Requests((function,))).check(history, deadline)

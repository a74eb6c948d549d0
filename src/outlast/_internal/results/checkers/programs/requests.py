"""Chooses which operations of a user's program a checker examines.

These are the operations that the program reported. If it reported none, they are its commits, as observed on the
database servers.
"""

from __future__ import annotations

from dataclasses import dataclass

from outlast._internal.results.checkers.availability.requests import OnRequests, Requests
from outlast._internal.results.checkers.base import Checker, Finding, Verdict
from outlast._internal.results.checkers.definition import Slowed, definition_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.programs import ProgramRecord, commit_function


def record_of(history: History, workload: str) -> ProgramRecord:
    """Return what the history records about the user's program that ran as this workload.

    The record is empty for a run stored by an older Outlast release, which measured nothing on the servers.
    """
    return next(
        (program for program in history.programs if program.workload == workload), ProgramRecord(workload)
    )


@dataclass(frozen=True, slots=True)
class OnProgram:
    """Runs a checker on the operations that a user's program reported or, if there are none, on its commits.

    The checker sees the selected operations under the workload name ``REQUESTS``, so create it for that name.
    """

    checker: Checker
    workload: str

    @property
    def name(self) -> str:
        """The inner checker's name."""
        return self.checker.name

    def check(self, history: History, deadline: int) -> Finding:
        """Return the inner checker's finding.

        If the program reported no operations, only its commits on the servers are known, and not its failures. A
        check that counts failed operations then gives ``unknown``.
        """
        function = self.workload
        if not history.ops.f_is(function).any():
            if definition_of(self.name).slowed in (Slowed.SHARE, Slowed.ERRORS):
                summary = f"{self.name} counts failed operations, so it needs --http or the line protocol"
                return Finding(self.name, Verdict.UNKNOWN, summary)
            function = commit_function(function)
        return OnRequests(self.checker, Requests((function,))).check(history, deadline)

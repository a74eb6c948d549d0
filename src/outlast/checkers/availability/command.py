"""Checks how the user's workload program exited."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, Final

import numpy as np

from outlast.checkers.base import Finding, Verdict
from outlast.checkers.causes.cause import Cause
from outlast.checkers.durability.writes import seconds_in
from outlast.checkers.values import any_of
from outlast.history.history import History
from outlast.history.op import Outcome
from outlast.history.wording import plural

ENDED: Final = "command-ended"


@dataclass(frozen=True, slots=True)
class CommandEnded:
    """Passes if the program exited with status 0, or stopped when it was asked to.

    Attributes:
        workload: The function name of the operations that the program reported.
    """

    workload: str = "command"

    name: ClassVar[str] = "command_ended"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the abnormal exits. The verdict is ``unknown`` if no exit was recorded. O(ops)."""
        ops = history.ops
        ends = np.flatnonzero(any_of(ops, (ENDED,)))
        if not len(ends):
            return Finding(self.name, Verdict.UNKNOWN, "the program's exit status was not recorded", limit=0)
        told = any_of(ops, (self.workload,))
        ok = int((told & ops.outcome_is(Outcome.OK)).sum())
        bad = [index for index in ends.tolist() if ops.outcome[index] != int(Outcome.OK)]
        summary = f"the program failed: {ops.error_text(bad[0])}" if bad else "the program exited normally"
        if told.any():
            summary += f"; it reported {plural(ok, 'successful operation')}"
            summary += f" and {plural(int(told.sum()) - ok, 'failure')}"
        if not bad:
            return Finding(self.name, Verdict.PASS, summary, value=0, limit=0)
        at_ns = int(ops.complete_ns[bad[0]])
        if at_ns >= history.end_ns:
            sentence, remedy = (
                "The program did not stop cleanly at the end of the run.",
                "Exit within 5 s of SIGTERM.",
            )
        else:
            sentence = f"The program exited at {seconds_in(history, at_ns):.1f} s."
            remedy = "Handle the error. If a supervisor restarts it in production, set workload.command.restart=true."
        return Finding(
            self.name,
            Verdict.FAIL,
            summary,
            value=len(bad),
            limit=0,
            cause=Cause("program-exited", sentence, remedy=remedy),
        )

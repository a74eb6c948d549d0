"""The types for an assessment that tests the user's application instead of the user's cluster."""

from __future__ import annotations

from dataclasses import dataclass

from outlast.config.cluster import ClusterSpec
from outlast.history.assessment import UntestedItem
from outlast.systems.assessment import FailureMode


@dataclass(frozen=True, slots=True)
class ProgramFailure:
    """A failure to test while the user's application runs as the workload.

    Attributes:
        mode: The failure, with the drill that injects it.
        spec: The cluster, with any changes that this failure requires.
        commit_wait_s: The longest time that the fault waits for the application to commit, or 0 if it does not wait.
            The fault may block writes during this wait, so the time is added to the downtime limit.
    """

    mode: FailureMode
    spec: ClusterSpec
    commit_wait_s: float = 0.0


@dataclass(frozen=True, slots=True)
class AssessedProgram:
    """The user's application, with the failures to test it against.

    Attributes:
        command: The application's command line, with secrets redacted.
        failures: The failures to test.
        untested: The failures that are not tested, each with the reason.
    """

    command: str
    failures: tuple[ProgramFailure, ...]
    untested: tuple[UntestedItem, ...]

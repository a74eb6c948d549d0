"""What an assessment needs to test the user's program instead of her cluster."""

from __future__ import annotations

from dataclasses import dataclass

from outlast.config.cluster import ClusterSpec
from outlast.history.assessment import UntestedItem
from outlast.systems.assessment import FailureMode


@dataclass(frozen=True, slots=True)
class ProgramFailure:
    """A failure whose workload is the program.

    Attributes:
        spec: The cluster as this failure needs it.
        commit_wait_s: For how long its fault may hold up writes while it waits for a commit of the program, or 0.
    """

    mode: FailureMode
    spec: ClusterSpec
    commit_wait_s: float = 0.0


@dataclass(frozen=True, slots=True)
class AssessedProgram:
    """A program and its list. command: without secrets."""

    command: str
    failures: tuple[ProgramFailure, ...]
    untested: tuple[UntestedItem, ...]

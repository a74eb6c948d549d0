"""A run's record of what the user's scripts did in a lab. It holds no secret."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.documents import JSON, Documented

SCRIPTS: Final = "scripts"
"""The key of the calls in a run's ``notes`` and in its JSON report."""
NOT_EXECUTABLE: Final = 126
NOT_FOUND: Final = 127


@dataclass(frozen=True, slots=True)
class TracedStep(Documented):
    """A command of a script that failed, was slow or stopped a service.

    Attributes:
        text: The command as it is written in the script, without expanded values.
        at_s: When it began, in seconds since the workload started.
        exit_code: None unless the command failed.
        is_handled: Whether the script tests the exit code.
        is_fatal: Whether the script failed because of this command.
        is_unfinished: Whether the command was still running when the script was last seen.
        stopped_unit: The unit that it stopped, unless the same call started it again.
        stopped_program: The program that this unit runs, if it is known.
    """

    line: int
    text: str
    at_s: float
    duration_s: float = 0.0
    exit_code: int | None = None
    error_output: tuple[str, ...] = ()
    is_handled: bool = False
    is_fatal: bool = False
    is_unfinished: bool = False
    stopped_unit: str = ""
    stopped_program: str = ""

    @property
    def outcome(self) -> str:
        """What the command did, as the predicate of a sentence."""
        if self.stopped_unit:
            return f"stopped {self.stopped_unit}.service"
        if self.is_unfinished:
            return f"had not finished after {self.duration_s:.0f} s"
        if self.exit_code is None:
            return f"took {self.duration_s:.0f} s"
        meanings = {NOT_EXECUTABLE: " (not executable)", NOT_FOUND: " (command not found)"}
        delay = f" after {self.duration_s:.0f} s" if self.duration_s >= 2 else ""
        return f"failed{delay} with exit code {self.exit_code}{meanings.get(self.exit_code, '')}"


@dataclass(frozen=True, slots=True)
class TracedCall(Documented):
    """A call of one of the user's scripts, merged with the calls that directly repeat it.

    Attributes:
        at_s: When the first call began, in seconds since the workload started. It is negative before that.
        last_s: When the last recorded repeat began.
        exit_code: None if the script was still running, was killed, or replaced itself with ``exec``.
        is_probe: Whether its exit code answers a question, as that of a health check or a ``restore_command`` does.
    """

    host: str
    path: str
    arguments: tuple[str, ...]
    at_s: float
    last_s: float
    exit_code: int | None
    steps: tuple[TracedStep, ...] = ()
    is_probe: bool = False


def stored_calls(notes: Mapping[str, JSON]) -> tuple[TracedCall, ...]:
    """Return the calls in a run's notes."""
    stored = notes.get(SCRIPTS)
    if not isinstance(stored, list):
        return ()
    return tuple(TracedCall.from_document(call) for call in stored if isinstance(call, dict))

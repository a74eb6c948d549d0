"""Describes what the user's scripts did in a run, and picks the lines that can explain a failure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from outlast._internal.results.history.diagnosis import ScriptLine
from outlast._internal.results.history.scripts import NOT_EXECUTABLE, NOT_FOUND, TracedCall, TracedStep
from outlast._internal.results.report.run_report import FaultReport

LINES_MAX: Final = 3
HANG_S: Final = 10.0
LONG_DELAY_S: Final = 30.0
"""A command that finished sooner does not explain why the cluster never recovered."""
_SSH_FAILED: Final = 255
_SERVER_ERROR: Final = re.compile(r"\b(?:ERROR|FATAL):")
"""Matches the line of a server's error that gives the reason. The lines after it only repeat the statement."""
_NOTIFIES: Final = re.compile(r"\b(?:curl|wget|mailx?|sendmail|logger)\b")
"""Commands that usually fail in a lab, which has no route to the outside."""


class _Strength(IntEnum):
    STOPPED_STUCK_PROGRAM = 1
    FAILED_ON_STUCK_PROGRAM = 2
    ENDED_OR_HELD_SCRIPT = 3
    COULD_NOT_RUN = 4


@dataclass(frozen=True, slots=True)
class ScriptSymptom:
    """What a script's line would have to explain.

    Attributes:
        host: The host of the stuck hop, or "".
        program: The program of that hop, or "".
        recovered_s: When the cluster recovered by itself, or None. Only a delay explains a slow recovery.
    """

    host: str = ""
    program: str = ""
    recovered_s: float | None = None


def call_lines(calls: Sequence[TracedCall]) -> list[str]:
    """Return the lines of the full report. A call from before the workload is shown only if it has a notable step."""
    lines = []
    for call in calls:
        if call.at_s < 0 and not call.steps:
            continue
        lines.append(f"  {call.at_s:6.1f} s  {call.host}  {describe_call(call)}")
        for step in call.steps:
            lines.append(f"{'':12}line {step.line} {step.outcome}: {step.text}")
            lines += [f"{'':14}| {line}" for line in step.error_output]
    return lines


def describe_call(call: TracedCall) -> str:
    """Return a call's command and its result."""
    result = "no exit code" if call.exit_code is None else f"exit code {call.exit_code}"
    if call.last_s > call.at_s:
        result += f", and again until {call.last_s:.1f} s"
    return f"{shlex.join([call.path, *call.arguments])}: {result}"


def explaining_lines(
    calls: Sequence[TracedCall], faults: Sequence[FaultReport], symptom: ScriptSymptom
) -> tuple[ScriptLine, ...]:
    """Return the lines that can explain a symptom, the best first. What also happens in a sound cluster is left out."""
    ranking = _Ranking(calls, faults, symptom)
    ranked = []
    for call in calls:
        for step in call.steps:
            if strength := ranking.strength(call, step):
                # Of two failures, the earlier may have caused the later. An inner script ends before its caller.
                ranked.append(
                    ((strength, step.at_s + step.duration_s, -call.at_s), describe_step(call, step))
                )
    lines: dict[tuple[str, str, int], ScriptLine] = {}
    for _, line in sorted(ranked, key=lambda entry: entry[0]):
        lines.setdefault((line.host, line.path, line.line), line)
    return tuple(lines.values())[:LINES_MAX]


def list_scripts_since_fault(calls: Sequence[TracedCall], faults: Sequence[FaultReport]) -> tuple[str, ...]:
    """Return the paths of the scripts that a fault set off. Those that run anyway, as archivers do, are left out."""
    fault_s = min(map(_start_s, faults), default=0.0)
    routine = set()
    for call in calls:
        is_archiver = any(argument.startswith("pg_wal/") for argument in call.arguments)
        if call.is_probe or is_archiver or 0 <= call.at_s < fault_s:
            routine.add(call.path)
    paths = [call.path for call in calls if call.last_s >= fault_s and call.path not in routine]
    return tuple(dict.fromkeys(paths))


def notable_sentences(calls: Sequence[TracedCall], faults: Sequence[FaultReport]) -> list[str]:
    """Return what a failed drill's short verdict shows: suspect lines, and the services that scripts stopped."""
    sentences = [line.sentence for line in explaining_lines(calls, faults, ScriptSymptom())]
    for call in calls:
        if call.at_s >= 0:
            sentences += [describe_step(call, step).sentence for step in call.steps if step.stopped_unit]
    return list(dict.fromkeys(sentences))[:LINES_MAX]


def describe_step(call: TracedCall, step: TracedStep) -> ScriptLine:
    """Return what a line of a script did."""
    sentence = f"On {call.host}, line {step.line} of {call.path} {step.outcome}"
    if step.stopped_unit and call.arguments:
        sentence += f" when it was called with `{shlex.join(call.arguments)}`"
    sentence += f": `{step.text}`"
    if step.error_output:
        errors = list(filter(_SERVER_ERROR.search, step.error_output)) or step.error_output
        sentence += f" ({errors[-1].rstrip('.')})"
    return ScriptLine(call.host, call.path, step.line, f"{sentence}.", " ".join(step.error_output))


def _start_s(fault: FaultReport) -> float:
    return fault.at_s if fault.start_s is None else fault.start_s


class _Ranking:
    def __init__(
        self, calls: Sequence[TracedCall], faults: Sequence[FaultReport], symptom: ScriptSymptom
    ) -> None:
        self._calls = calls
        self._faults = faults
        self._symptom = symptom
        self._fault_s = min(map(_start_s, faults), default=0.0)

    def strength(self, call: TracedCall, step: TracedStep) -> _Strength | None:
        """Return how well a step explains the symptom, or None if it does not."""
        symptom = self._symptom
        if step.stopped_unit:
            return _Strength.STOPPED_STUCK_PROGRAM if self._has_stopped_stuck_program(call, step) else None
        if call.last_s < self._fault_s:
            return None
        cannot_run = step.exit_code in (NOT_EXECUTABLE, NOT_FOUND)
        if not cannot_run and (call.is_probe or self._is_under_fault(call.host, step.at_s)):
            return None
        if symptom.recovered_s is not None and step.at_s + step.duration_s > symptom.recovered_s + 1:
            return None
        is_passing_delay = symptom.recovered_s is None and not step.is_unfinished
        if step.duration_s >= (LONG_DELAY_S if is_passing_delay else HANG_S):
            return _Strength.ENDED_OR_HELD_SCRIPT
        if step.exit_code is None or symptom.recovered_s is not None or self._has_worked_since(call, step):
            return None
        if not step.is_fatal and (step.is_handled or step.exit_code == _SSH_FAILED):
            return None
        # Nearly every command of a database host mentions postgres.
        if symptom.program not in ("", "postgres") and symptom.program in step.text.lower():
            return _Strength.FAILED_ON_STUCK_PROGRAM
        if _NOTIFIES.search(step.text) or self._has_failed_while_healthy(call, step):
            return None
        if step.is_fatal:
            return _Strength.ENDED_OR_HELD_SCRIPT
        return _Strength.COULD_NOT_RUN if cannot_run else None

    def _has_stopped_stuck_program(self, call: TracedCall, step: TracedStep) -> bool:
        """Return whether the step stopped the stuck program, other than to fence a host that our fault had hit."""
        symptom = self._symptom
        if call.host != symptom.host or symptom.program != (step.stopped_program or step.stopped_unit):
            return False
        if self._is_under_fault(call.host, step.at_s):
            return False
        return call.last_s >= self._fault_s or not self._later_calls(call)

    def _is_under_fault(self, host: str, at_s: float) -> bool:
        for fault in self._faults:
            if host in fault.targets and _start_s(fault) <= at_s <= (fault.end_s or fault.healed_s or at_s):
                return True
        return False

    def _later_calls(self, call: TracedCall) -> list[TracedCall]:
        script = (call.host, call.path)
        return [
            other for other in self._calls if (other.host, other.path) == script and other.at_s > call.at_s
        ]

    def _has_worked_since(self, call: TracedCall, step: TracedStep) -> bool:
        """Return whether the same call succeeded later, and not merely because Outlast had healed a fault."""
        ends_s = [fault.end_s for fault in self._faults if fault.end_s and fault.end_s > step.at_s]
        for later in self._later_calls(call):
            is_clean = later.exit_code == 0 and all(other.line != step.line for other in later.steps)
            if is_clean and later.arguments == call.arguments and all(later.at_s < end_s for end_s in ends_s):
                return True
        return False

    def _has_failed_while_healthy(self, call: TracedCall, step: TracedStep) -> bool:
        """Return whether the same command failed before the first fault, on any host."""
        for earlier in self._calls:
            if earlier.path != call.path or earlier.at_s >= self._fault_s:
                continue
            if any((other.text, other.exit_code) == (step.text, step.exit_code) for other in earlier.steps):
                return True
        return False

"""Reads a host's log of script calls, puts the source lines to it, and removes the secrets."""

from __future__ import annotations

import contextlib
import json
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from outlast._internal.base.documents import value_of
from outlast._internal.base.secrets import HIDDEN, redacted_arguments, redacted_log, without
from outlast._internal.base.secrets.names import mentions_secret
from outlast._internal.base.secrets.search import find_secrets
from outlast._internal.base.secrets.source import SourceText
from outlast._internal.deployment.formats.shell import ShellStatement, all_statements, parse_script
from outlast._internal.drill.run.node_logs import end_of
from outlast._internal.places.as_written.guest.script_watch import SLOW_S, TRACE_LOG, WatchedCall, WatchedStep
from outlast._internal.places.as_written.sandbox.script_marks import SOURCES, MarkedScript
from outlast._internal.results.history.scripts import NOT_EXECUTABLE, NOT_FOUND, TracedCall, TracedStep

CALLS_MAX: Final = 10
"""How many calls of a script are kept from before the workload, and how many from each end of the workload."""
TEXT_MAX: Final = 200
_HANDLER_STEPS: Final = 8
"""How many statements a script may take from a failed command to the ``exit`` that it causes."""
_LOOP: Final = re.compile(r"(?:until|while|for)\b")
_TEST: Final = re.compile(r"\[|\(\(|(?:test|read)\b")
_ERROR: Final = re.compile(r"(?i)error|fatal|fail|not found|no such|denied|refused|cannot|could not|unable")
_WAL_FILE: Final = re.compile(r"(?:[\w./-]*/)?[0-9A-F]{8}(?:[0-9A-F]{16})?(?:\.\w+)*")
_PUBLIC_ARGUMENT: Final = re.compile(
    r"|-?\d{1,5}|\d+(\.\d+){3}([/:]\d+)?|(/[\w.-]+){2,}/?|--?[a-z-]+|(on|standby|primary|repmgrd|node)_[a-z_]+"
    r"|(?i:primary|master|replica|standby|backup|fault|instance|group|start|stop|restart|reload|true|false)"
)
"""Matches the numbers, addresses, paths, events and roles that managers pass to their hooks."""


@dataclass(frozen=True, slots=True)
class TracedHost:
    """A lab host whose scripts have marks.

    Attributes:
        units: The unit of each of its programs.
        host_names: The names of all hosts of its lab.
    """

    name: str
    folder: Path
    units: Mapping[str, str]
    host_names: Collection[str] = ()


def read_calls(host: TracedHost, started: datetime, secrets: Sequence[str]) -> list[TracedCall]:
    """Return the calls of a host's scripts, timed from `started`."""
    try:
        log = end_of(host.folder / f"log/{TRACE_LOG}.log").decode(errors="replace")
        sources = json.loads((host.folder / SOURCES).read_text())
    except FileNotFoundError:
        return []
    records: dict[str, dict[tuple[int, float], tuple[WatchedCall, float]]] = defaultdict(dict)
    for line in log.splitlines():
        with contextlib.suppress(ValueError):  # the line is incomplete
            day, moment, document = line.split(" ", 2)
            call = value_of(WatchedCall, json.loads(document))
            logged = datetime.fromisoformat(f"{day} {moment}").replace(tzinfo=UTC)
            zero_s = call.logged_s - (logged - started).total_seconds()
            records[call.script][call.pid, call.began_s] = (call, zero_s)
    calls = []
    for script in map(MarkedScript.from_document, sources):
        reader = _ScriptReader(host, script, secrets)
        calls += _condense(reader.read(*record) for record in records[script.key].values())
    return calls


def script_texts(folder: Path) -> dict[str, str]:
    """Return the text of each traced script of the host with that directory, by path."""
    if not (folder / SOURCES).exists():
        return {}
    scripts = map(MarkedScript.from_document, json.loads((folder / SOURCES).read_text()))
    return {script.path: script.text for script in scripts}


def _condense(calls: Iterable[TracedCall]) -> list[TracedCall]:
    """Merge the repeats among one script's calls, and limit their number."""
    merged: list[TracedCall] = []
    for call in sorted(calls, key=lambda call: call.at_s):
        if merged and _result(merged[-1]) == _result(call):
            merged[-1] = replace(merged[-1], last_s=call.at_s)
        else:
            merged.append(call)
    before = [call for call in merged if call.at_s < 0]
    during = merged[len(before) :]
    del during[CALLS_MAX:-CALLS_MAX]
    kept = before[-CALLS_MAX:] + during
    for call in merged:  # a missing command prevents a pass, so its only trace must stay
        if not _lines_not_found([call]) <= _lines_not_found(kept):
            kept.append(call)
    return sorted(kept, key=lambda call: call.at_s)


def _lines_not_found(calls: Iterable[TracedCall]) -> set[int]:
    return {step.line for call in calls for step in call.steps if step.exit_code == NOT_FOUND}


def _result(call: TracedCall) -> object:
    arguments = [argument for argument in call.arguments if not _WAL_FILE.fullmatch(argument)]
    return call.at_s < 0, arguments, call.exit_code, [(step.line, step.outcome) for step in call.steps]


class _ScriptReader:
    def __init__(self, host: TracedHost, script: MarkedScript, secrets: Sequence[str]) -> None:
        self._host = host
        self._script = script
        self._statements = {found.start: found for found in all_statements(parse_script(script.text))}
        self._secret_places = find_secrets(SourceText(script.path, script.text))
        self._secrets = [*secrets, *script.secrets, *(place.value for place in self._secret_places)]
        assignments = re.findall(r"""([\w-]+)[= ]["']{,2}\$\{?(\d+)""", script.text)
        self._secret_positions = {int(position) for name, position in assignments if mentions_secret(name)}

    def read(self, call: WatchedCall, zero_s: float) -> TracedCall:
        """Return a call as it is stored. `zero_s` is the start of the workload on the host's clock."""
        arguments = self._safe_arguments(call.arguments)
        hidden = [argument for argument in call.arguments if argument not in arguments]
        exit_code = self._exit_code(call)
        steps = [*self._failed_steps(call, hidden, zero_s), *self._stopping_steps(call, zero_s)]
        if delay := self._delaying_step(call, zero_s):
            is_listed = any(step.exit_code and step.line == delay.line for step in steps)
            if not is_listed or delay.is_unfinished:
                steps.append(delay)
        steps.sort(key=lambda step: (step.at_s, step.line))
        at_s = round(call.began_s - zero_s, 1)
        script = self._script
        return TracedCall(
            self._host.name, script.path, arguments, at_s, at_s, exit_code, tuple(steps), script.is_probe
        )

    def _failed_steps(self, call: WatchedCall, hidden: Sequence[str], zero_s: float) -> Iterator[TracedStep]:
        fatal = self._fatal_step(call) if self._exit_code(call) else None
        for failure in call.failures:
            if failure is fatal or self._is_error(failure):
                yield replace(
                    self._step(failure, zero_s),
                    exit_code=failure.status,
                    error_output=self._error_output(failure, hidden),
                    is_handled=self._is_handled(self._statements[failure.offset]),
                    is_fatal=failure is fatal,
                )

    def _stopping_steps(self, call: WatchedCall, zero_s: float) -> Iterator[TracedStep]:
        programs = {unit: program for program, unit in self._host.units.items()}
        for stop in call.stops:
            program = programs.get(stop.stopped_unit, "")
            yield replace(self._step(stop, zero_s), stopped_unit=stop.stopped_unit, stopped_program=program)

    def _delaying_step(self, call: WatchedCall, zero_s: float) -> TracedStep | None:
        """Return the command that was slow, or else the loop that never ended."""
        is_running = self._exit_code(call) is None
        if call.slowest and self._is_slow(call.slowest):
            is_unfinished = is_running and call.slowest == call.last
            return replace(self._step(call.slowest, zero_s), is_unfinished=is_unfinished)
        if is_running and (loop := self._endless_loop(call)):
            return replace(self._step(loop, zero_s), is_unfinished=True)
        return None

    def _endless_loop(self, call: WatchedCall) -> WatchedStep | None:
        """Return the loop in which an unfinished call has spent its time, although each of its commands is quick."""
        if call.last is None:
            return None
        for statement in self._statements.values():
            if statement.start < call.last.offset < statement.end and _LOOP.match(
                self._script.text, statement.start
            ):
                loop = replace(call.last, offset=statement.start, began_s=call.began_s)
                return loop if self._is_slow(loop) else None
        return None

    def _command(self, step: WatchedStep) -> str:
        return self._statements[step.offset].command

    def _exit_code(self, call: WatchedCall) -> int | None:
        if call.has_reached_end:
            return call.status
        # When a signal ends bash, the EXIT trap sees the $? of the statement before the interrupted one.
        if call.has_exited and call.last and (call.status or self._command(call.last) == "exit"):
            return call.status
        return None

    def _is_error(self, failure: WatchedStep) -> bool:
        """Return whether a command went wrong, as opposed to a test that was false or a ``return 1``."""
        if self._command(failure) in ("exit", "return"):
            return False
        if self._statements[failure.offset].is_tested and not self._script.reports_tests:
            return failure.status >= NOT_EXECUTABLE  # a lower code may be that of a "!"
        return failure.status >= NOT_EXECUTABLE or not _TEST.match(self._script.text, failure.offset)

    def _is_slow(self, step: WatchedStep) -> bool:
        return step.duration_s >= SLOW_S and self._command(step) != "exec" and not self._script.is_service

    def _is_handled(self, statement: ShellStatement) -> bool:
        tested = {other.command for other in self._statements.values() if other.is_tested and other.command}
        for function in self._statements.values():
            if function.function in tested and function.start < statement.start < function.end:
                return True
        return statement.is_tested or bool(re.match(r"\s*.*\$\?", self._script.text[statement.end :]))

    def _fatal_step(self, call: WatchedCall) -> WatchedStep | None:
        """Return the last failure. If that is an ``exit``, prefer the error to which the script reacted."""
        if not call.failures:
            return None
        last = call.failures[-1]
        if self._command(last) in ("exit", "return"):
            for failure in reversed(call.failures):
                is_ignored = re.match(
                    r"\s*\|\|\s*(?:true|:)", self._script.text[self._statements[failure.offset].end :]
                )
                if (
                    self._is_error(failure)
                    and not is_ignored
                    and last.number - failure.number <= _HANDLER_STEPS
                ):
                    return failure
        return last

    def _step(self, step: WatchedStep, zero_s: float) -> TracedStep:
        return TracedStep(
            line=self._script.text.count("\n", 0, step.offset) + 1,
            text=self._safe_source(self._statements[step.offset]),
            at_s=round(step.began_s - zero_s, 1),
            duration_s=round(step.duration_s, 1),
        )

    def _safe_source(self, statement: ShellStatement) -> str:
        text = self._script.text[statement.start : statement.end]
        for place in sorted(self._secret_places, reverse=True):
            if place.start < statement.end and place.end > statement.start:
                text = (
                    text[: max(0, place.start - statement.start)]
                    + HIDDEN
                    + text[place.end - statement.start :]
                )
        text = " ".join(redacted_log(text, self._secrets).replace("\\\n", " ").split())
        return text if len(text) <= TEXT_MAX else f"{text[:TEXT_MAX]}…"

    def _safe_arguments(self, arguments: Sequence[str]) -> tuple[str, ...]:
        """Keep only what is known to be public, because any other word could be a password."""
        safe = []
        for position, argument in enumerate(redacted_arguments(arguments), start=1):
            is_plain = (
                argument in self._host.host_names
                or _PUBLIC_ARGUMENT.fullmatch(argument)
                or _WAL_FILE.fullmatch(argument)
            )
            if is_plain and position not in self._secret_positions and argument not in self._secrets:
                safe.append(redacted_log(argument, self._secrets))
            else:
                safe.append(HIDDEN)
        return tuple(safe)

    def _error_output(self, failure: WatchedStep, hidden: Sequence[str]) -> tuple[str, ...]:
        """Return the lines that refer to the command. A script shares its output with the program that called it."""
        source = self._script.text[failure.offset : self._statements[failure.offset].end]
        words = set(re.findall(r"(?<![\w$-])[a-z][\w-]+(?![\w/-])", source)) - {"postgres", "root"}
        line_number = self._script.text.count("\n", 0, failure.offset) + 1
        from_shell = rf"\S*{re.escape(Path(self._script.path).name)}: (?:line )?{line_number}: "
        lines = []
        for line in failure.output:
            is_signed = re.match(from_shell, line) or Path(line.partition(": ")[0]).name in words
            if is_signed or (_ERROR.search(line) and words.intersection(re.findall(r"[\w-]{4,}", line))):
                lines.append(redacted_log(without(line, [*hidden, *self._script.secrets]), self._secrets))
        return tuple(lines[-3:])

"""Lists the programs that a file calls, and whether a run would show that one of them is missing.

A run shows that in two ways: a traced statement exits with 127, or the shell prints "not found". A missing program
that would leave neither trace must be reported before the run, or the cluster could pass without it.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from outlast._internal.deployment.commands import (
    ProgramCall,
    calls_of,
    command_lines,
    invocations,
    parsed_invocations,
)
from outlast._internal.deployment.formats.shell import ShellSyntaxError, SimpleCommand, simple_commands
from outlast._internal.deployment.hosts import StackHost
from outlast._internal.deployment.stack.facts import statements
from outlast._internal.places.as_written.sandbox.script_marks import traced_statements

_SHELL_SCRIPT: Final = re.compile(r"#!.*sh\b")
_FUNCTION: Final = re.compile(r"(?m)^[ \t]*(?:function\s+|(?=[\w-]+\s*\(\)))([\w-]+)")
_HIDES_EXIT_CODE: Final = re.compile(r"exec|(\S*/)?((ba)?sh|python3?)")
"""Matches the words after which a missing program need not end its statement with 127."""


@dataclass(frozen=True, slots=True)
class WrittenCall:
    """A call on a line of a file. ``command`` is None unless the call is in the body of a parsed shell script."""

    line: int
    call: ProgramCall
    command: SimpleCommand | None = None


def written_calls(text: str) -> Iterator[WrittenCall]:
    """Yield the calls in a script, or in the settings of a configuration file."""
    if not _SHELL_SCRIPT.match(text):
        for line in command_lines(text):
            yield from (WrittenCall(line.line, call) for call in parsed_invocations(line.text))
        return
    yield from (WrittenCall(1, call) for call in invocations(text[2:].partition("\n")[0]))
    try:
        commands = simple_commands(text)
    except ShellSyntaxError:  # any bare word could be data, so only a path counts
        for line in command_lines(text):
            yield from (
                WrittenCall(line.line, call) for call in invocations(line.text) if call.program[0] == "/"
            )
        return
    for command in commands:
        number = text.count("\n", 0, command.start) + 1
        yield from (WrittenCall(number, call, command) for call in calls_of(command))


def functions_in(text: str) -> set[str]:
    """Return the names of the shell functions that a text defines."""
    return set(_FUNCTION.findall(text))


class ScriptTracing:
    """Predicts what the tracing of a host's file at ``path`` will show."""

    def __init__(self, host: StackHost, path: str) -> None:
        self._host = host
        self._path = path

    def is_function(self, name: str) -> bool:
        """Return whether any of the host's files defines a shell function. A script may source that file."""
        return name in self._functions

    def shows_missing(self, written: WrittenCall) -> bool:
        """Return whether a run that tries a call would show that its program is missing."""
        command, call = written.command, written.call
        if command is None or not self._traced:
            return False
        if command.start in self._traced and not any(map(_HIDES_EXIT_CODE.fullmatch, command.words)):
            return True
        is_searched_by_shell = not (call.sudo_user or call.is_wrapped or "/" in call.program)
        return is_searched_by_shell and "exec" not in command.words and not self._loses_message(command)

    def _loses_message(self, command: SimpleCommand, callees: tuple[str, ...] = ()) -> bool:
        if command.redirects_errors or self._is_redirected_as_a_whole:
            return True
        if not command.function or command.function in callees:
            return False
        callers = (caller for caller in self._commands if command.function in caller.words)
        return any(self._loses_message(caller, (*callees, command.function)) for caller in callers)

    @cached_property
    def _is_redirected_as_a_whole(self) -> bool:
        if any(command.words == ["exec"] and command.redirects_errors for command in self._commands):
            return True
        name = re.escape(posixpath.basename(self._path))
        return bool(re.search(rf"{name}.*[2&]>", self._all_text))

    @cached_property
    def _commands(self) -> list[SimpleCommand]:
        return simple_commands(self._host.text(self._path))

    @cached_property
    def _traced(self) -> set[int]:
        return traced_statements(self._host, self._path)

    @cached_property
    def _all_text(self) -> str:
        return statements(self._host, unread_too=True)

    @cached_property
    def _functions(self) -> set[str]:
        return functions_in(self._all_text)

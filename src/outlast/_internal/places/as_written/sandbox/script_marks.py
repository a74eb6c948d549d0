"""Adds marks to a lab's copies of the user's shell scripts, which ``guest/script_watch.py`` follows.

A statement becomes ``{ STATEMENT; } 7>>MARK 7>&-`` on its own line. Opening the file is the whole message: its name
holds the statement's offset and the previous exit code. A redirection starts no process, does not show under
``set -x``, and leaves ``$?``, ``$_`` and ``PIPESTATUS`` alone. It also works in dash, which has no DEBUG trap.

A script that could notice its marks runs without them.
"""

from __future__ import annotations

import re
import shlex
import zlib
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.formats.shell import (
    ShellStatement,
    ShellSyntaxError,
    all_statements,
    first_command_offset,
    parse_script,
)
from outlast._internal.deployment.hosts import CONTAINER_STARTS, StackHost
from outlast._internal.deployment.stack.facts import statements as configuration_text
from outlast._internal.places.as_written.guest.init import TRACED
from outlast._internal.places.as_written.guest.script_watch import (
    END,
    ERRORS,
    EXIT,
    FUNCTION,
    MARKS,
    START,
    TESTED,
)
from outlast._internal.places.as_written.sandbox import host_secrets
from outlast._internal.places.as_written.sandbox.program_lookups import with_lookups

SOURCES: Final = "scripts.json"
"""The file in a host's directory that lists its ``MarkedScript`` entries."""
TRACED_SCRIPTS: Final = "your shell scripts"
_SHEBANG: Final = re.compile(r"#! *\S*/(?:env +(?:-S +)?)?(?:ba|da)?sh(?: +-[euxl]+)* *\n")
_COULD_NOTICE: Final = re.compile(
    r"""(?mx)
      \b(?:alias|coproc|chroot|BASH_XTRACEFD)[ =]
    | \btrap\b(?:.*\b(?:DEBUG|RETURN)\b | [ ]+-p | [ ]*(?:$|[);|>`]))
    | \bset[ ]+(?:-\w*v | -o[ ]+verbose)
    | \bumask[ ]+(?:0?[2-7]\d\d | [^\d ])  # it could not open a mark twice
    | [ ][12]\d[<>]  # the shell keeps its saved descriptors there
    | (?:\b(?:cat|sed|awk|e?grep|head|tail|wc|cmp|diff|\w+sum)[ ][^|(`\n]* | <[ ]*"?)  # it reads itself
      \$\{?(?:0|BASH_SOURCE)\}?"?(?![^\s;)|`])
    """
)
_PROBE_SETTING: Final = r"(?:restore_command|external-check|^[ \t]*script\b|\{[ \t]*script\b|ExecCondition)"


@dataclass(frozen=True)
class MarkedScript(Documented):
    """One of the user's scripts, as it was written.

    Attributes:
        is_probe: Whether its exit code answers a question, as that of a health check or a ``restore_command`` does.
        is_service: Whether it is the main program of a unit or a container, which may run for ever.
        secrets: The values of the secret variables in its host's files, which its errors may repeat.
    """

    path: str
    text: str
    is_probe: bool = False
    is_service: bool = False
    secrets: tuple[str, ...] = ()

    @cached_property
    def reports_tests(self) -> bool:
        """Whether a function may be called after each tested command, to report its exit code."""
        return not re.search(
            r"PIPESTATUS|\$\{?_\b|(?:export|declare|typeset) +-\w*f|set +-\w*a|allexport", self.text
        )

    @property
    def key(self) -> str:
        """The name of the script in its marks."""
        return f"{zlib.crc32((self.path + self.text).encode()):x}"


def mark_scripts(host: StackHost) -> list[MarkedScript]:
    """Replace a host's shell scripts with marked copies, and return the originals of those that were replaced."""
    secrets = host_secrets.secrets_of(host)
    configuration = configuration_text(host, unread_too=True)
    descriptor = _free_descriptor(configuration)
    container_starts = "\n".join(map(host.text, host.matching(CONTAINER_STARTS)))
    scripts = []
    for path, file in list(host.files.items()):
        text = file.content.decode(errors="replace")
        if not descriptor or not file.origin or not _is_run_by_shell(path, text, configuration):
            continue
        name = re.escape(PurePosixPath(path).name)
        is_entrypoint = re.search(rf"\bexec\b.*(?<![\w.-]){name}(?![\w.-])", container_starts)
        script = MarkedScript(
            path,
            text,
            is_probe=bool(re.search(rf"(?m){_PROBE_SETTING}.*/{name}", configuration)),
            is_service=bool(is_entrypoint or re.search(rf"ExecStart *=.*/{name}", configuration)),
            secrets=secrets,
        )
        marked = marked_text(script, descriptor)
        if marked != text and text.encode() == file.content:
            _replace_script(host, path, marked)
            scripts.append(script)
    if scripts:
        host.supply(TRACED, "# supplied by the lab\n")
    _add_lookups(host, configuration)
    return scripts


def _add_lookups(host: StackHost, configuration: str) -> None:
    """Have each shell script report the missing programs whose names it computes, even if it has no marks."""
    for path, file in list(host.files.items()):
        text = file.content.decode(errors="replace")
        if not file.origin or text.encode() != file.content:
            continue
        is_library = not text.startswith("#!") and _is_sourced(path, configuration)
        if is_library or _is_script(path, text, configuration):
            watched = with_lookups(path, text)
            if watched != text:
                _replace_script(host, path, watched)


def _replace_script(host: StackHost, path: str, text: str) -> None:
    file = host.files[path]
    lab = "the lab logs each command that they run"
    traced = LabDifference(file=file.origin, yours=TRACED_SCRIPTS, lab=lab, decisive=False)
    host.change(path, replace(file, content=text.encode()), traced)


def marked_text(script: MarkedScript, descriptor: int, directory: str = MARKS) -> str:
    """Return a script with its marks, or unchanged if they are not known to be safe in it."""
    code = re.sub(r"(?m)^[ \t]*#.*", "", script.text)
    if _COULD_NOTICE.search(code) or code.rstrip().endswith("\\"):
        return script.text
    try:
        statements = parse_script(script.text)
    except ShellSyntaxError:
        return script.text
    if not statements:
        return script.text
    return _Marker(script, descriptor, directory).rewrite(statements)


def _free_descriptor(text: str) -> int | None:
    """Return a file descriptor that no script uses. dash accepts only one digit."""
    for number in (7, 8, 6, 5):
        if not re.search(rf"(?i)\b{number}[<>]|(?:[<>]&|/fd/|fd\w*=\W?){number}\b", text):
            return number
    return None


def _is_run_by_shell(path: str, text: str, configuration: str) -> bool:
    """Return whether a file is a shell script that no other file sources or edits."""
    name = re.escape(PurePosixPath(path).name)
    is_edited = re.search(rf"(?m)(?:^|[\s;])sed -i\S* [^;&\n]*{name}", configuration)
    return _is_script(path, text, configuration) and not is_edited and not _is_sourced(path, configuration)


def _is_script(path: str, text: str, configuration: str) -> bool:
    if text.startswith("#!"):
        return bool(_SHEBANG.match(text))
    by_interpreter = rf"(?<![\w.-])(?:ba|da)?sh +(?:-\w+ +)*{re.escape(path)}(?![\w./-])"
    return bool(re.search(by_interpreter, configuration))


def _is_sourced(path: str, configuration: str) -> bool:
    name = re.escape(PurePosixPath(path).name)
    return bool(re.search(rf"(?m)(?:^|[\s;])(?:\.|source) [^;&\n]*{name}(?![\w.-])", configuration))


class _Marker:
    def __init__(self, script: MarkedScript, descriptor: int, directory: str) -> None:
        self._script = script
        self._descriptor = descriptor
        self._directory = directory
        self._prefix = f"{directory}/$$.{script.key}"
        self._variable = f"_outlast_{script.key}"
        self._insertions: list[tuple[int, str]] = []

    def rewrite(self, statements: list[ShellStatement]) -> str:
        text = self._script.text
        self._insertions.append((first_command_offset(text), self._prologue()))
        for statement in statements:
            self._wrap(statement, parent="")
        for statement in all_statements(statements):
            self._extend_exit_trap(statement)
        pieces = []
        copied = 0
        for offset, insertion in sorted(self._insertions, key=lambda entry: entry[0]):
            pieces += [text[copied:offset], insertion]
            copied = offset
        return f"{''.join(pieces)}{text[copied:]}\n{self._report(END)}\n"

    def _prologue(self) -> str:
        """Return the commands that report a call, and that keep the error output if the caller discards it."""
        descriptor = self._descriptor
        return (
            '_outlast_return() { return "$1"; }; '
            f'if {{ [ "$0" -ef {shlex.quote(self._script.path)} ] && unset {self._variable} && '
            f"trap '{self._report(EXIT)}' EXIT && "
            f"""printf '%.200s\\0' "$0" "$@" >>"{self._prefix}.{START}" && """
            f"[ -p {self._directory}/{ERRORS} ] && "
            f"[ /proc/self/fd/{descriptor} -ef /dev/null ]; }} {descriptor}>&2 2>/dev/null; "
            f"then exec 2>>{self._directory}/{ERRORS}; fi; "
        )

    def _redirection(self, event: str, parent: str = "") -> str:
        # The shell expands from left to right, so the previous statement is read before `event` replaces it.
        mark = f"{self._prefix}.${{{self._variable}-}}.$?.{event}.{parent}"
        return f'{self._descriptor}>>"{mark}" {self._descriptor}>&-'

    def _report(self, event: str) -> str:
        """Return a command that keeps ``$?``, and triggers neither ``set -e`` nor an ERR trap."""
        return f'{{ _outlast_return "$?" && :; }} 2>/dev/null {self._redirection(event)}'

    def _wrap(self, statement: ShellStatement, parent: str) -> None:
        if statement.function:
            self._wrap_function(statement)
            return
        self._insertions.append((statement.start, "{ "))
        for inner in statement.inner:
            self._wrap(inner, str(statement.start))
        if statement.is_tested and not statement.inner and self._script.reports_tests:
            report = self._report(f"$(({self._variable}={TESTED}))")
            self._insertions.append((statement.end, f"; {report}"))
        event = f"$(({self._variable}={statement.start}))"
        self._insertions.append((statement.end, f"; }} {self._redirection(event, parent)} "))
        # A keyword may directly follow a compound command, as in "fi done", but it may not follow a redirection.
        if re.match(r"(?:[ \t]|\\\n)*[a-z}]", self._script.text[statement.end :]):
            self._insertions.append((statement.end, ";"))

    def _wrap_function(self, function: ShellStatement) -> None:
        # In a subshell, bash runs a function's last command without a new process. A mark would prevent that.
        name = re.escape(function.function)
        if re.search(rf"[(`][^()`\n]*\b{name}\b|\b{name}\b.*(?<![&>])&(?![&>])", self._script.text):
            return
        for statement in function.inner:
            self._wrap(statement, FUNCTION if statement is function.inner[0] else "")

    def _extend_exit_trap(self, statement: ShellStatement) -> None:
        """Report the exit from the script's own EXIT trap, which replaces that of the prologue."""
        words = list(statement.words.items())
        if statement.command != "trap" or not any(word.upper() in ("EXIT", "0") for _, word in words[2:]):
            return
        offset, action = words[1]
        if re.match(r"""['"]?\s*[A-Za-z_/{(\[]""", action) and not action.isupper():
            self._insertions.append((offset, f"'{self._report(EXIT)}; '"))

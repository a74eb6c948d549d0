"""Reads a program's ``env_file``, and points out the .env files that could send it to another database."""

from __future__ import annotations

import io
import os
import re
from collections import ChainMap
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final, NamedTuple

from dotenv.parser import Binding, parse_stream
from dotenv.variables import Atom, Variable, parse_variables

from outlast._internal.base.config import DrillSpec
from outlast._internal.base.config.document import BYTES_MAX
from outlast._internal.base.config.formats.text import NOT_UTF8, UNDECODED, decode, decode_leniently
from outlast._internal.base.config.user_files import read_bounded
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.text_encoding import SAVE_AS_UTF8

SIZE_LIMIT: Final = f"{BYTES_MAX >> 10} KiB"
_VARIABLE_BYTES_MAX: Final = 128 << 10
"""Linux starts no program with a variable of this size, counting its name, the equals sign and a null byte."""
_VARIABLES: Final = ("DATABASE_URL", "JDBC_DATABASE_URL", "PGHOST", "PGHOSTADDR")
_TEMPLATE: Final = re.compile(r"example|sample|template|dist")
_NAME: Final = re.compile(r"[\w.-]+")
_START: Final = re.compile(
    r"(?:export[ \t]+)?(?P<name>[\w.-]+|'[\w.-]+')[ \t]*(?P<sign>[=:])[^\S\n]*(?P<quote>['\"]?)"
)
_WITHOUT_EFFECT: Final = re.compile(r"(;|//).*|set[ \t]+[-+][\w \t+-]*(#.*)?|\[[^=]*\]")
"""Matches another format's comment or heading, and a shell's ``set -a``. The dotenv libraries skip such lines."""


class DotenvAssignment(NamedTuple):
    """A statement in a .env file.

    Attributes:
        name: The variable's name, or "" if the statement has none.
        is_literal: Whether the value is in single quotes, so that ``${NAME}`` stays as it is.
        problem: Why the statement cannot be read, or "". The value is then the text after the name.
    """

    line: int
    name: str
    value: str
    is_literal: bool = False
    problem: str = ""


def assignments_in(text: str) -> Iterator[DotenvAssignment]:
    """Yield the statements that set a variable, and those that cannot be read. O(n)."""
    for binding in parse_stream(io.StringIO(text)):
        statement = binding.original.string.lstrip()
        line = binding.original.line + binding.original.string.count("\n") - statement.count("\n")
        if start := _START.match(statement):
            yield _assignment(binding, start, line)
        elif _is_unreadable(binding):
            yield DotenvAssignment(
                line, "", statement.strip(), problem="invalid assignment: the line is not NAME=value"
            )


def _is_unreadable(binding: Binding) -> bool:
    """Return whether a statement that assigns nothing may be a mistake, such as the rest of a value."""
    if _WITHOUT_EFFECT.fullmatch(binding.original.string.strip()):
        return False
    return binding.error or (binding.key is not None and not _NAME.fullmatch(binding.key))


def _assignment(binding: Binding, start: re.Match[str], line: int) -> DotenvAssignment:
    name, rest = start["name"].strip("'"), start.string[start.end("sign") :]
    if start["sign"] == ":":  # the dotenv libraries of Node.js and Ruby read NAME: value
        binding = next(parse_stream(io.StringIO(f"{name}={rest}")))
    if binding.value is None:
        problem = "the value's quote is not closed, or text follows the closing quote"
        return DotenvAssignment(line, name, rest.strip(), problem=problem)
    if UNDECODED in binding.value:
        return DotenvAssignment(line, name, binding.value, problem=f"{NOT_UTF8}; {SAVE_AS_UTF8}")
    return DotenvAssignment(line, name, binding.value, is_literal=start["quote"] == "'")


def read_env_file(path: Path, key: str, known: Mapping[str, str], fixed: Mapping[str, str]) -> dict[str, str]:
    """Return the variables of a file. Raises ConfigError.

    Args:
        key: The setting that names the file.
        known: The values for ``${NAME}``, unless the file has set that name before.
        fixed: The values for ``${NAME}``, whatever the file sets.
    """
    if not path.is_file() or not os.access(path, os.R_OK):
        raise ConfigError(
            f"{path} is not a readable file", key=key, hint="the path starts at the program's directory"
        )
    content = read_bounded(path, BYTES_MAX)
    if len(content) > BYTES_MAX:
        raise ConfigError(
            f"{path} is larger than {SIZE_LIMIT}", key=key, hint="remove what your program does not read"
        )
    variables: dict[str, str] = {}
    scope = ChainMap(dict(fixed), variables, dict(known))
    file, chars_left = str(path.absolute()), BYTES_MAX
    for assignment in assignments_in(decode(content, file=file)):
        if assignment.problem:
            hint = r"write one NAME=value on each line. Put a whole value in quotes, and a \ before such a quote in it"
            raise _error(assignment.problem, file, assignment, hint)
        pieces = []
        for piece in _pieces(assignment, scope):
            chars_left -= len(piece)
            if chars_left < 0:
                reason = f"the values are larger than {SIZE_LIMIT} once each ${{NAME}} is filled in"
                raise _error(reason, file, assignment, "look for a value that repeats earlier ones")
            pieces.append(piece)
        value = variables[assignment.name] = "".join(pieces)
        if len(f"{assignment.name}={value}".encode(errors="replace")) >= _VARIABLE_BYTES_MAX:
            reason = f"Linux limits a variable to {_VARIABLE_BYTES_MAX >> 10} KiB"
            raise _error(reason, file, assignment, "put the value in a file of its own")
    return variables


def _error(reason: str, file: str, assignment: DotenvAssignment, hint: str) -> ConfigError:
    """Return an error that does not quote the line, which may hold a password."""
    return ConfigError(reason, file=file, line=assignment.line, key=assignment.name[:200] or None, hint=hint)


def _pieces(assignment: DotenvAssignment, scope: Mapping[str, str]) -> Iterator[str]:
    """Yield the parts of a value, with each ``${NAME}`` filled in."""
    if assignment.is_literal:
        yield assignment.value
        return
    for atom in parse_variables(assignment.value):
        yield _filled(atom, scope)


def _filled(atom: Atom, scope: Mapping[str, str]) -> str:
    """Return a part of a value. As in a shell, ``${NAME:-text}`` and ``${NAME-text}`` have a default."""
    if not isinstance(atom, Variable):
        return atom.resolve(scope)
    if atom.default is not None:
        return scope.get(atom.name) or atom.default
    if atom.name in scope:
        return scope[atom.name]
    name, _, default = atom.name.partition("-")
    return scope.get(name, default) if _NAME.fullmatch(name) else f"${{{atom.name}}}"


def env_file_warnings(drill: DrillSpec) -> list[str]:
    """Return a warning for each .env file with another database in the directory of the drill's program."""
    for workload in drill.workloads():
        if workload.name == "command":
            return list(warnings_in(Path(str(workload.params.get("directory") or "."))))
    return []


def warnings_in(directory: Path) -> Iterator[str]:
    """Yield a warning for each such file in a directory. It omits the value, which may hold a password."""
    for path in (directory / ".env", *sorted(directory.glob(".env.*"))):
        if _TEMPLATE.search(path.name):
            continue
        for assignment in assignments_in(text_of(path)):
            if assignment.name in _VARIABLES and assignment.value:
                yield (
                    f"{path}:{assignment.line} sets {assignment.name}. If your program or its set-up lets that file "
                    "override the environment, it will not use the database under test. Let the environment take "
                    "precedence"
                )
                break


def text_of(path: Path) -> str:
    """Return the text at the start of a file, or "" if it is unreadable. A password manager may put a pipe there."""
    try:
        return decode_leniently(read_bounded(path, BYTES_MAX))
    except ConfigError:
        return ""

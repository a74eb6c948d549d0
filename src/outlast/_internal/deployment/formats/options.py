"""Reads and edits the flags and variables of programs written in Go: etcd, Consul and vip-manager.

Source: the documentation of Go's package ``flag``, "Command line flag syntax".
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.deployment.formats.units import split

_FLAG: Final = re.compile(r"--?([a-z][\w-]*)(?:=(.*))?", re.DOTALL)
_VALUE: Final = (
    r"""(?:\\?"(?!-)(?P<double>(?>(?:[^"\\]|\\\r?\n)*))\\?"|'(?!-)(?P<single>[^']*+)'"""
    r"""|(?P<bare>(?!--)(?>(?:,[\s\\]*+(?=[\w.=-]++://)|[^\s"'\\])*)))"""
)
"""Matches an option's value. A list of URLs may continue on the next line.

A quoted string that starts with a dash is not matched, because it is a list of further flags.
"""
_STATEMENT: Final = re.compile(
    r"^[ \t]*[#;].*|(?<=[ \t])#.*"
    r"|(?:(?<![\w${])(?P<variable>[A-Z][A-Z0-9_]*+)(?: ++= *|=)"
    r"""|(?<![^\s"'=])(?P<flag>--[a-z][\w-]*+|-[a-z][\w-]{2,}+)(?:=|[ \t]++(?=[^\s#-]))?)""" + _VALUE,
    re.MULTILINE,
)
_PLACEHOLDER: Final = re.compile(r"[$%{<`]")


@dataclass(frozen=True, slots=True)
class OptionStatement:
    """One assignment of a flag or a variable in a text, such as ``--name db1`` or ``ETCD_NAME=db1``.

    Attributes:
        key: The option's name as it is written, such as ``--name`` or ``ETCD_NAME``.
        span: Where the value is in the text, without its quotes.
        is_bare_flag: Whether the option is a boolean flag without a value.
    """

    key: str
    value: str
    line: int
    span: tuple[int, int]
    is_bare_flag: bool = False


@parsed_once
def statements_in(text: str) -> Sequence[OptionStatement]:
    """Return the flags and variables in a unit, an environment file or a script, outside comments."""
    statements, line, counted = [], 1, 0
    for match in _STATEMENT.finditer(text):
        if key := match["variable"] or match["flag"]:
            line, counted = line + text.count("\n", counted, match.start()), match.start()
            group = next(name for name in ("double", "single", "bare") if match[name] is not None)
            if match["flag"] and match[0].rstrip() == key:
                statements.append(
                    OptionStatement(key, "true", line, (match.end("flag"),) * 2, is_bare_flag=True)
                )
            else:
                value = re.sub(r"\s*\\\r?\n\s*", "", match[group])
                statements.append(OptionStatement(key, value, line, match.span(group)))
    return statements


def with_statements(
    text: str, statements: Iterable[OptionStatement], change: Callable[[OptionStatement], str]
) -> str:
    """Return ``text`` with the value of each of ``statements`` replaced by ``change(statement)``."""
    parts, copied = [], 0
    for statement in statements:
        if (value := change(statement)) != statement.value:
            parts += [text[copied : statement.span[0]], f"={value}" if statement.is_bare_flag else value]
            copied = statement.span[1]
    return "".join([*parts, text[copied:]])


def parse_flags(arguments: Sequence[str], switches: Collection[str] = ()) -> list[tuple[str, str]]:
    """Return the name and the value of each flag.

    Args:
        switches: The names of the boolean flags, which never take the next argument as their value.
    """
    flags = []
    for argument, following in zip(arguments, [*arguments[1:], "-"], strict=False):
        if flag := _FLAG.fullmatch(argument):
            name, value = flag.groups()
            if value is None:
                value = "true" if name in switches or following.startswith("-") else following
            flags.append((name, value))
    return flags


def without_shell(argv: Sequence[str]) -> list[str]:
    """Return the words of the command that ``sh -c`` runs. Any other command is returned as it is."""
    if len(argv) < 3 or not re.fullmatch(r"(\S*/)?(ba|da)?sh -\w*c", " ".join(argv[:2])):
        return list(argv)
    return split(argv[2].replace("\\\n", " "))


def has_placeholder(value: str) -> bool:
    """Return whether a value has an unexpanded variable, systemd specifier (such as %H) or template placeholder."""
    return _PLACEHOLDER.search(value) is not None

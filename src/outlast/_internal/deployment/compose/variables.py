"""Compose's variables: env files, and interpolation such as ``${NAME:-default}``.

Source: Compose specification, "Interpolation" and "Env_file format".
"""

from __future__ import annotations

import re
from collections import ChainMap
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.config.document import read_text
from outlast._internal.base.config.formats.base import DEPTH_MAX
from outlast._internal.base.config.importers.base import At, is_secret
from outlast._internal.deployment.compose.env_statements import raw_statements, statements

HIDDEN: Final = "hidden"
"""The placeholder for a password's value, which keeps passwords out of the import notes."""

TEXT_MAX: Final = 1 << 20
"""The maximum length of an interpolated value, and of all those in one env file.

The limit is needed because variables that refer to each other can double the length on every line.
"""

_NAME: Final = re.compile(r"[A-Za-z_]\w*", re.ASCII)
_OPERATOR: Final = re.compile(r":?[-?+]")
_HIDES: Final = ContextVar("hides_passwords", default=True)


class Text(str):
    """A string with its location in a file.

    Attributes:
        at: The file and line.
        unset: The variables in the string that have neither a value nor a default, except hidden passwords.
    """

    __slots__ = ("at", "unset")
    at: At
    unset: tuple[str, ...]

    def __new__(cls, value: str, at: At, unset: tuple[str, ...] = ()) -> Text:
        text = super().__new__(cls, value)
        text.at, text.unset = at, unset
        return text


def interpolate(text: str, at: At, variables: Mapping[str, str]) -> Text:
    """Substitute the variables in a text. An unset variable becomes empty, even if ``:?`` requires it.

    Raises ConfigError for a ``${`` that Compose would reject.
    """
    unset: list[str] = []
    return Text(_filled(text, at, variables, unset, 0), at, tuple(dict.fromkeys(unset)))


def _filled(text: str, at: At, variables: Mapping[str, str], unset: list[str], depth: int) -> str:
    parts, position, size = [], 0, 0
    while (dollar := text.find("$", position)) >= 0:
        parts.append(text[position:dollar])
        braced = text.startswith("${", dollar)
        name = _NAME.match(text, dollar + 1 + braced)
        if not braced and name is None:
            parts.append("$")
            position = dollar + 1 + text.startswith("$$", dollar)
            continue
        end = _closing_brace(text, dollar + 1) if braced else None
        operator = _OPERATOR.match(text, name.end()) if name and braced else None
        if (
            name is None
            or depth > DEPTH_MAX
            or (braced and (end is None or not (operator or end == name.end())))
        ):
            raise at.error(
                "contains an invalid ${…} substitution",
                hint="write ${NAME:-default}, or $$ for a dollar sign",
            )
        value, how = variables.get(name[0]), operator[0] if operator else ""
        is_set = bool(value) if how.startswith(":") else value is not None
        if operator and how[-1] == ("+" if is_set else "-"):
            parts.append(_filled(text[operator.end() : end], at, variables, unset, depth + 1))
        elif is_set and value:
            parts.append(HIDDEN if is_hidden(name[0]) else value)
            unset += getattr(value, "unset", ())
        elif not is_set and not how.endswith("+") and not is_hidden(name[0]):
            unset.append(name[0])
        if (size := size + len(parts[-1])) > TEXT_MAX:
            raise at.error("exceeds 1 MiB after variable substitution")
        position = name.end() if end is None else end + 1
    return "".join(parts) + text[position:]


def _closing_brace(text: str, opening: int) -> int | None:
    depth = 0
    for index in range(opening, len(text)):
        depth += (text[index] == "{") - (text[index] == "}")
        if depth == 0:
            return index
    return None


def read_env_file(path: Path, known: Mapping[str, str], *, raw: bool = False) -> dict[str, Text]:
    """Return the variables of an env file. If a name is repeated, the last line wins. Raises ConfigError.

    Args:
        known: Variables that the values may refer to. They take precedence over the file's own.
        raw: Whether values keep their quotes and dollar signs (``format: raw``).
    """
    found: dict[str, Text] = {}
    scope = ChainMap[str, Any](dict(known), found)
    chars_left = TEXT_MAX
    for statement in (raw_statements if raw else statements)(read_text(path), str(path)):
        name = statement.name
        at = At(str(path), statement.line, name)
        if is_hidden(name) and not raw:
            found[name] = Text(HIDDEN, at)
        elif statement.value is None:
            if name in known:
                found[name] = Text(known[name], at)
        elif statement.is_literal:
            found[name] = Text(statement.value, at)
        else:
            found[name] = interpolate(statement.value, at, scope)
            chars_left -= len(found[name])
        if chars_left < 0:
            raise at.error("exceeds 1 MiB after variable substitution, together with the values before it")
    return found


def is_hidden(name: str) -> bool:
    return _HIDES.get() and is_secret(name)


@contextmanager
def real_passwords() -> Iterator[None]:
    """Read a Compose project's passwords unmasked within a ``with`` block.

    This is needed when a lab will run the project's own configuration, whose programs log in with those passwords.
    """
    token = _HIDES.set(False)
    try:
        yield
    finally:
        _HIDES.reset(token)

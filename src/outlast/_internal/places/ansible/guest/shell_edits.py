"""Applies a command that does nothing but write literal text to files, or edit them with ``sed -i``."""

from __future__ import annotations

import re
import shlex
import subprocess
from typing import Final

from .files import HostFiles

_TIMEOUT_S: Final = 10
_LITERAL: Final = r"""(?:'[^']*'|"(?:[^"\\$`]|\\.|\$(?![\w({@*#?!$-]))*"|[\w=/.,:@%+-])+"""
"""A word in which the shell expands nothing."""
_PATH: Final = r"""(?P<path>/[\w/.@+-]+|"/[\w/.@+-]+"|'/[\w/.@+-]+')"""
_TARGET: Final = rf"(?:(?P<operator>>>?) *|\| *(?:sudo +)?tee +(?P<append>-a +)?){_PATH}(?: *> */dev/null)?"
_HERE: Final = r"""<< *(?P<quote>['"]?)(?P<end>\w+)(?P=quote)"""
_BODY: Final = r" *\n(?P<body>(?:.*\n)*?)(?P=end)"
_STATEMENTS: Final = [
    re.compile(rf"(?:sudo +)?{form} *(?:\n|;|&&|\Z)\s*")
    for form in (
        rf"(?P<program>(?:echo|printf)(?: +{_LITERAL})+) +{_TARGET}",
        rf"cat +{_HERE} *{_TARGET}{_BODY}",
        rf"cat +{_TARGET} *{_HERE}{_BODY}",
        rf"(?P<sed>sed(?: +-[Er])? +-[Er]?i(?:\.\w+)?(?: +-[Er])?(?:(?: +-e +{_LITERAL})+| +{_LITERAL})) +{_PATH}",
    )
]


def apply_edits(command: str, files: HostFiles, shell: str) -> bool:
    """Apply a command, and return True, if all its statements are such edits. Raises SubprocessError."""
    edits = []
    rest = command.strip()
    while rest:
        match = next(filter(None, (statement.match(rest) for statement in _STATEMENTS)), None)
        if match is None:
            return False
        edit = match.groupdict()
        if edit.get("body") and not edit["quote"] and re.search(r"[$`\\]", edit["body"]):
            return False
        if _path(edit).startswith(("/dev/", "/proc/", "/sys/")):
            return False
        edits.append(edit)
        rest = rest[match.end() :]
    for edit in edits:
        _apply(edit, files, shell)
    return bool(edits)


def _path(edit: dict[str, str]) -> str:
    return edit["path"].strip("'\"")


def _apply(edit: dict[str, str], files: HostFiles, shell: str) -> None:
    if edit.get("sed"):
        _run(shell, f"{edit['sed']} --sandbox {shlex.quote(str(files.open_for_edit(_path(edit))))}")
        return
    content = _run(shell, edit["program"]) if edit.get("program") else edit["body"].encode()
    if edit["operator"] == ">>" or edit["append"]:
        with files.open_for_edit(_path(edit)).open("ab") as file:
            file.write(content)
    else:
        files.put(_path(edit), content)


def _run(shell: str, command: str) -> bytes:
    return subprocess.run([shell, "-c", command], capture_output=True, check=True, timeout=_TIMEOUT_S).stdout

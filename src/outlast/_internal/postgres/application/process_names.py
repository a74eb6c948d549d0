"""Names the processes of the user's program without their arguments, which may hold secrets."""

from __future__ import annotations

import re
from collections import defaultdict
from pathlib import Path
from typing import Final

_ROLE_ARGUMENTS: Final = 2
_PLAIN_WORD: Final = re.compile(r"[\w.:-]{1,40}")
_SCRIPT_OPTIONS: Final = ("-m", "-jar")
_INTERPRETER: Final = re.compile(
    r"(?:python|pypy|node|nodejs|bun|ruby|perl|php|java|dotnet|(?:ba|da|z)?sh)[\d.]*"
)


class ProcessNames:
    """Names a process after its program and script. The name stays the same if the process is restarted.

    Processes of one name are judged together, so ``manage.py web`` must not hide that ``manage.py worker`` hangs.
    A number therefore distinguishes processes whose first arguments differ.
    """

    def __init__(self) -> None:
        self._roles: defaultdict[str, dict[tuple[str, ...], int]] = defaultdict(dict)

    def of(self, pid: int) -> str:
        try:
            command = Path(f"/proc/{pid}/cmdline").read_text(errors="replace")
        except OSError:
            return "a process that has exited"
        title, *arguments = command.rstrip("\0").split("\0")
        # A process that sets its own title may keep changing all but its first word.
        program = Path(title.partition(" ")[0]).name.rstrip(":")
        role, name = _role(arguments), program
        if role and _INTERPRETER.fullmatch(program):
            if arguments[0] in _SCRIPT_OPTIONS:
                name = " ".join([program, *role])
            elif not arguments[0].startswith("-"):
                name = f"{program} {role[0]}"
        roles = self._roles[name]
        number = roles.setdefault(role, len(roles) + 1)
        return name if number == 1 else f"{name} #{number}"


def _role(arguments: list[str]) -> tuple[str, ...]:
    """Return the first arguments, up to one that may change at a restart, such as an option, a number or a URL."""
    words = []
    for argument in arguments[:_ROLE_ARGUMENTS]:
        word = argument if "://" in argument else Path(argument).name
        is_option = word.startswith("-") and word not in _SCRIPT_OPTIONS
        if is_option or word.isdecimal() or not _PLAIN_WORD.fullmatch(word):
            break
        words.append(word)
    return tuple(words)

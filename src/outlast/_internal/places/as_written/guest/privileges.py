"""Logs what a host's programs do with rights that the lab grants to every user, such as sudo's.

``running/granted_rights.py`` decides after a run whether the user's hosts would have granted them.
"""

from __future__ import annotations

import json
import pwd
from collections.abc import Sequence
from functools import lru_cache
from pathlib import Path
from typing import Final, TypedDict

from outlast._internal.places.as_written.guest.journal import PRIVILEGES, log
from outlast._internal.places.as_written.guest.processes import Launch

SSH_VARIABLE: Final = "SSH_CONNECTION"
_ARGUMENTS_MAX: Final = 800


class PrivilegedCall(TypedDict):
    """A line of the log. ``run_as`` is the user that sudo was asked for, or "" if the call was made without sudo."""

    user: str
    run_as: str
    program: str
    arguments: str
    sets_environment: bool


def note(caller: Launch, argv: Sequence[str], run_as: str = "", *, sets_environment: bool = False) -> None:
    """Log a call, unless root or an operator made it."""
    if not caller.callers or _is_operator(caller) or (user := _user_of(caller.callers[0])) == "root":
        return
    call = PrivilegedCall(
        user=user,
        run_as=run_as,
        program=argv[0],
        arguments=" ".join(argv[1:])[:_ARGUMENTS_MAX],
        sets_environment=sets_environment,
    )
    _log_once(json.dumps(call, ensure_ascii=False))


def _is_operator(caller: Launch) -> bool:
    """Return whether the call comes straight from a shell that Outlast started, in the place of a person."""
    return not caller.mark and len(caller.callers) <= 2 and SSH_VARIABLE not in caller.env


def _user_of(pid: int) -> str:
    """Return a process's user. Each user but root has a user namespace, which maps only that user's ID."""
    return pwd.getpwuid(int(Path(f"/proc/{pid}/uid_map").read_text().split()[0])).pw_name


@lru_cache(maxsize=1000)
def _log_once(line: str) -> None:
    log(PRIVILEGES, line)

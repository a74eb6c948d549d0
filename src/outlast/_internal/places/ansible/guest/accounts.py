"""Finds the account under which a task acts, and the home directories of a host."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from ansible import constants
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.playbook.task import Task

from .journal import WORK

_HOMES: Final = WORK / "homes"
_IN_HOME: Final = re.compile(r"~(?P<user>[\w.-]*)(?=/|$)|\$HOME\b|\$\{HOME\}")


@dataclass(frozen=True)
class Account:
    """A user of a host."""

    host: str
    user: str = "root"
    is_red_hat: bool = False

    @classmethod
    def of(
        cls, host: str, task: Task, variables: Mapping[str, Any], template: Callable[[Any], Any]
    ) -> Account:
        """Return the user that a task becomes, or else the one who logs in. A variable overrides a keyword."""
        user = variables.get("ansible_user") or variables.get("ansible_ssh_user") or task.remote_user
        if boolean(template(variables.get("ansible_become", task.become)), strict=False):
            user = variables.get("ansible_become_user") or task.become_user or constants.DEFAULT_BECOME_USER
        return cls(host, str(template(user) or "root"), variables.get("ansible_os_family") == "RedHat")

    def set_home(self, user: str, directory: str) -> None:
        self._note_of(user).parent.mkdir(parents=True, exist_ok=True)
        self._note_of(user).write_text(directory)

    def home(self, user: str = "") -> str:
        """Return the home of a user of the same host, by default of this one."""
        user = user or self.user
        if self._note_of(user).is_file():
            return self._note_of(user).read_text()
        if user == "postgres":
            return "/var/lib/pgsql" if self.is_red_hat else "/var/lib/postgresql"
        return "/root" if user == "root" else f"/home/{user}"

    def expand(self, path: str) -> str:
        """Return a path without ``~`` or ``$HOME`` at its start."""
        start = _IN_HOME.match(path)
        return self.home(start["user"] or "") + path[start.end() :] if start else path

    def crontab(self, user: str = "") -> str:
        """Return the path of a user's crontab, by default of this user's."""
        spool = "/var/spool/cron" if self.is_red_hat else "/var/spool/cron/crontabs"
        return f"{spool}/{user or self.user}"

    def _note_of(self, user: str) -> Path:
        return _HOMES / self.host / user.replace("/", "_")

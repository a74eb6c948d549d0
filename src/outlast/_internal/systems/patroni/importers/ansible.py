"""Reads the settings of a cluster from the variables of an Ansible inventory."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import Document, Place
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At, is_secret
from outlast._internal.deployment.formats.ansible import VAULT as VAULT
from outlast._internal.deployment.formats.ansible import Inventory as Inventory
from outlast._internal.deployment.formats.ansible import Variable as Variable
from outlast._internal.deployment.formats.ansible import Variables as Variables
from outlast._internal.deployment.formats.ansible import file_variables as file_variables
from outlast._internal.deployment.formats.ansible import is_ini as is_ini
from outlast._internal.deployment.formats.ansible import read_variables as read_variables
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.harmless import is_password
from outlast._internal.translate.postgres import why_no_user
from outlast._internal.translate.walk import Walk

_DATABASE: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}")
_REFERENCE: Final = re.compile(r"\{\{\s*(\w+)\s*(?:\|\s*(?:int|bool|string)\s*)*\}\}")
_OF_ONE_HOST: Final = re.compile(
    r"ansible_\w+|hostname|nodename|bind_address|patroni_(tags|replicatefrom)|\w+_seq|pg_(role|upstream|offline_query)"
)
_DECISIVE: Final = re.compile(
    r"synchronous|sync_(mode|repl|standby)|patroni\w*_(ttl|loop_wait|retry_timeout|dcs|config|bootstrap)$"
)
_REFERENCES_MAX: Final = 8


class Settings:
    """A host's Ansible variables. It tracks which are read, so that the rest can be reported as unused."""

    def __init__(self, variables: Variables, draft: Draft) -> None:
        self.variables, self.draft = variables, draft
        self._used: set[str] = set()

    def get(self, name: str) -> Variable | None:
        """Return a variable with plain ``{{ name }}`` references resolved, or None if it has no value."""
        self._used.add(name)
        variable = self.variables.get(name)
        return None if variable is None or variable.value is None else self.filled(variable)

    def known(self, name: str) -> Variable | None:
        """Like ``get``, but warn about a template that only Ansible can evaluate, and return None for it."""
        variable = self.get(name)
        if variable is not None and is_jinja(variable.value):
            self.draft.warn(
                variable.at, f"{name} is ignored because it is a template that only Ansible can evaluate"
            )
            return None
        return variable

    def filled(self, variable: Variable) -> Variable:
        """Resolve a value that is exactly ``{{ name }}``. References to secrets are left unresolved."""
        for _ in range(_REFERENCES_MAX):
            match = _REFERENCE.fullmatch(variable.value) if isinstance(variable.value, str) else None
            if (
                match is None
                or match[1] not in self.variables
                or is_secret(match[1].replace("password_encr", ""))
            ):
                break
            variable = replace(variable, value=self.variables[match[1]].value)
        return variable

    def leave_out_rest(self, why: str) -> None:
        """Record the unused variables as not imported, and record how the lab's proxies differ."""
        _note_proxies(self.draft)
        for name, variable in self.variables.items():
            if name == VAULT:
                self.draft.warn(variable.at, "this file is encrypted, so its variables were not imported")
            elif name not in self._used and _DECISIVE.search(name):
                self.draft.leave_out(variable.at, why)
                self.draft.warn(
                    variable.at,
                    f"{name} was not imported because it belongs to another Ansible role; if it affects synchronous "
                    "mode or timeouts, also import the output of patronictl show-config",
                    about_sync=True,
                )
            elif name not in self._used:
                secret = "the lab generates its own passwords and keys"
                self.draft.leave_out(
                    variable.at,
                    secret if is_secret(name) else why,
                    harmless=is_password(name) or name.startswith("ansible_"),
                )


class RenderedWalk(Walk):
    """Imports the patroni.yml that an Ansible role would generate from the user's variables.

    That file does not exist, so each value is reported with the file and line of the Ansible variable that it comes
    from.
    """

    def __init__(self, values: Mapping[Path, Variable], draft: Draft, file: str) -> None:
        document = Document({}, {(): Place(file)})
        for path, variable in values.items():
            document = document.with_value(path, variable.value, Place(file))
        super().__init__(document, draft, file)
        self._origins = {path: variable.at for path, variable in values.items()}

    def at(self, *path: str | int) -> At:
        """Return the location of the variable from which the value at ``path`` comes."""
        return self._origins.get(path) or super().at(*path)


def is_jinja(value: JsonValue) -> bool:
    """Return whether a value is a Jinja template."""
    return isinstance(value, str) and ("{{" in value or "{%" in value)


def _note_proxies(draft: Draft) -> None:
    """Record that the lab places HAProxy and PgBouncer differently from the playbook."""
    for kind, at in draft.services.values():
        if kind in ("haproxy", "pgbouncer"):
            lab = "the lab runs one, on its own host and without a virtual IP"
            draft.differ(at, f"the playbook places and configures {kind}", lab, replaces="routing")


def warn_if_hosts_differ(draft: Draft, hosts: Iterable[Variables], names: Iterable[str]) -> None:
    """Warn if a cluster-wide variable differs between hosts. The lab uses the first host's values."""
    first, *others = hosts
    own = (name for other in others for name in other if not _OF_ONE_HOST.fullmatch(name))
    for name in dict.fromkeys((*names, *own)):
        for variable in (other[name] for other in others if name in other):
            if name not in first or first[name].value != variable.value:
                draft.warn(variable.at, f"{name} differs between hosts; the lab uses the primary's value")


def take_application(settings: Settings, databases: tuple[str, str], users: tuple[str, str]) -> None:
    """Import the first usable application database and user.

    Args:
        databases: The name of the variable that lists the databases, and the key that holds an entry's name.
        users: The name of the variable that lists the users, and the key that holds an entry's name.
    """
    draft = settings.draft
    for key, (variable, name_key) in (("database", databases), ("user", users)):
        entries = settings.get(variable)
        if not entries or is_jinja(entries.value):
            continue
        for entry in entries.items():
            name = str(settings.filled(entry.below(name_key)).value or "")
            is_usable = not why_no_user(draft, name) if key == "user" else _DATABASE.fullmatch(name)
            if is_usable and name != "postgres" and (key,) not in draft.settings:
                draft.take(entry.at, (key,), name)
            else:
                draft.leave_out(
                    entry.at,
                    f"a lab supports only one application {key}, and another one was imported",
                    harmless=True,
                )

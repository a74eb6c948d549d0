"""Tells whether a task that was not run would have changed the settings that the cluster keeps in SQL or the DCS."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from typing import Final

from outlast._internal.deployment.commands import code_of
from outlast._internal.places.ansible.commands import is_harmless_module
from outlast._internal.places.ansible.guest.journal import PlaybookEvent

_WRITING_REQUEST: Final = r"(?:\b|-X)(?:patch|put|post|delete)\b"
_SETTINGS_KEY: Final = r"/(?:config|failover|sync)\b"
_CHANGES_SETTINGS: Final = re.compile(
    "|".join(
        (
            r"\balter\s+system\b|\bedit-config\b|\bpg_conftool\b.*\b(set|remove)\b|\bpg_autoctl\b[^\n;|&]*\sset\s",
            rf"{_WRITING_REQUEST}.*/config(?![\w./-])|/config(?![\w./-]).*{_WRITING_REQUEST}|/v3\w*/kv/(put|txn)\b",
            rf"\b(etcdctl|consul\s+kv|zkCli\S*)\s([^\n;|&]*\s)?(put|set|update|mk|create|del|delete|rm)\s[^\n;|&]*"
            rf"({_SETTINGS_KEY}|\$)",
            r"\betcdctl\b[^\n;|&]*\s(auth\s+enable|txn)\b|\bconsul\s+kv\s+import\b",
        )
    ),
    re.IGNORECASE | re.DOTALL,
)
_SETS_DEFAULT: Final = re.compile(
    r"(?i)\balter\s+(?:role|user|database)\s[^;]*?\bset\s+([\w.]+)\s*(?:=|\sto\b)"
)
_AFFECTS_FAILOVER: Final = re.compile(
    r"(?i)synchronous_commit|\w*read_only|\w*timeout|tcp_\w+|\w*replication_role"
)
"""The settings of a role or a database that can change what a failure costs."""
_PAUSES: Final = re.compile(r"\b(?:patronictl|repmgr)\b[^\n;|&]*\s(pause|resume|unpause)\b")
_SETTING_MODULES: Final = ("postgresql_set", "postgresql_alter_system")
_STORE_MODULES: Final = ("etcd3", "consul_kv", "znode")
_ALTER_SYSTEM: Final = re.compile(
    r"""(?i)\balter\s+system\s+set\s+([\w.]+)\s*(?:=|\sto\s)\s*('[^'\n]*'|[\w.]+)\s*(?:[;"]|\\"|$)""",
    re.MULTILINE,
)


def changes_settings(event: PlaybookEvent) -> bool:
    """Return whether a task changes the settings of a running server or manager."""
    module = event.names[0] if event.kind == "module" else ""
    if module in _SETTING_MODULES or (module and is_harmless_module(event)):
        return module in _SETTING_MODULES
    if "patroni" in module and not re.search("info|facts|status|list", module):
        return True
    code = _code(event)
    if module in _STORE_MODULES:
        arguments = json.loads(event.text)
        is_write = "value" in arguments or arguments.get("state") == "absent"
        return is_write and bool(re.search(_SETTINGS_KEY, code))
    if module == "postgresql_user":
        return bool(_AFFECTS_FAILOVER.search(json.dumps(json.loads(event.text).get("configuration"))))
    return bool(_CHANGES_SETTINGS.search(code)) or any(
        map(_AFFECTS_FAILOVER.fullmatch, _SETS_DEFAULT.findall(code))
    )


def lasting_pause(events: Iterable[PlaybookEvent]) -> PlaybookEvent | None:
    """Return the command that pauses automatic failover, unless a later one is certain to resume it."""
    pause = None
    for event in events:
        for verb in _PAUSES.findall(code_of(event.text)) if event.kind == "command" else ():
            if verb == "pause":
                pause = event
            elif not event.condition or (pause and pause.condition == event.condition):
                pause = None
    return pause


def server_settings(event: PlaybookEvent) -> list[str]:
    """Return the lines of postgresql.conf that match what a task sets with ``ALTER SYSTEM``."""
    if event.kind == "module" and event.names[0] in _SETTING_MODULES:
        arguments = json.loads(event.text)
        name, value = arguments.get("name") or arguments.get("param"), arguments.get("value")
        if value in (None, "default", "_RESET") or "{{" in f"{name}{value}":
            return []
        quoted = str(value).replace("'", "''")
        return [f"{name} = '{quoted}'\n"]
    if event.kind not in ("command", "module") or not changes_settings(event):
        return []
    found = _ALTER_SYSTEM.findall(_code(event))
    return [
        f"{name} = {value}\n" for name, value in found if value.lower() != "default" and "{{" not in value
    ]


def _code(event: PlaybookEvent) -> str:
    """Return a command without its comments, or the values of a module's arguments."""
    return "\n".join(_values(json.loads(event.text))) if event.kind == "module" else code_of(event.text)


def _values(document: object) -> Iterator[str]:
    if isinstance(document, (dict, list)):
        for value in document.values() if isinstance(document, dict) else document:
            yield from _values(value)
    else:
        yield str(document)

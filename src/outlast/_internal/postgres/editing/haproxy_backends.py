"""Turns a change of settings into edits of the lines of HAProxy's backends."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.importers.base import At
from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.deployment.formats.haproxy.editor import add_line_before, set_arguments, set_option
from outlast._internal.deployment.formats.haproxy.sections import Line, Section
from outlast._internal.deployment.formats.settings import Edit
from outlast._internal.postgres.editing.editor import SettingsChange
from outlast._internal.postgres.routes.haproxy_spec import HAPROXY_SECTION

SERVER_OPTIONS: Final = {
    **{name: name for name in ("inter", "fastinter", "downinter", "fall", "rise")},
    "server_maxconn": "maxconn",
    "shutdown_sessions": "on-marked-down",
}
_SERVER_LINES: Final = ("default-server", "server", "server-template")


def edits_of_backends(backends: Iterable[Section], change: SettingsChange) -> list[tuple[At, Edit]]:
    """Return the edits in the order in which to apply them: bottom up, because an added line shifts those below it."""
    edits: list[tuple[At, Edit]] = []
    for backend in backends:
        edits += _backend_edits(backend, _with_followers(change.named("haproxy"), backend, change))
    return sorted(edits, key=lambda entry: -(entry[0].line or 0))


def _with_followers(
    settings: Mapping[str, JsonValue], backend: Section, change: SettingsChange
) -> dict[str, JsonValue]:
    """Return ``settings``, plus a value for each unset timing whose default follows a changed setting.

    For example, ``fastinter`` defaults to ``inter``, so a change of ``inter`` would change it too. Each such timing
    gets the value with which the change was tested.
    """
    tested, followers = HAPROXY_SECTION.of(change.after), list[str]()
    if "inter" in settings:
        followers += [name for name in ("fastinter", "downinter") if not backend.servers[0].option(name)]
        followers += [] if backend.last("timeout", "check") else ["timeout_check"]
    if "timeout_connect" in settings and not backend.last("timeout", "queue"):
        followers.append("timeout_queue")
    return {**settings, **{name: getattr(tested, name) for name in followers}}


def option_text(name: str, value: JsonValue) -> str:
    if name == "shutdown_sessions":
        return "on-marked-down shutdown-sessions" if value else "(without on-marked-down)"
    return f"{SERVER_OPTIONS[name]} {value or 0}"


def directive_text(name: str, value: JsonValue) -> str:
    if name in ("write_check", "read_check"):
        return f"option httpchk GET {value} (for {name.removesuffix('_check')}s)"
    return f"{name.replace('_', ' ')} {value}"


def _backend_edits(backend: Section, settings: Mapping[str, JsonValue]) -> Iterator[tuple[At, Edit]]:
    """Yield the edits of a backend's own lines. Edits that add a line come last."""
    servers = [line for line in backend.lines if line.words[0] in _SERVER_LINES]
    if not servers or settings.get("shutdown_sessions") is False:
        raise NotEditableError
    first, added, defaults = servers[0], list[str](), list[str]()
    for name, value in settings.items():
        if name in SERVER_OPTIONS:
            keyword, word = option_text(name, value).split()
            changed = [line for line in servers if _has_option(line, keyword)]
            if first.words[0] == "default-server" and first not in changed:
                changed.append(first)
            elif first.words[0] != "default-server" and len(changed) < len(servers):
                defaults.append(f"{keyword} {word}")
            yield from ((line.at, set_option(line.at, keyword, word)) for line in changed)
        elif name.startswith("timeout_") or name == "retries":
            keywords = name.split("_")
            stated = [line for line in backend.all(*keywords) if line in backend.lines]
            yield from ((line.at, set_arguments(line.at, len(keywords), str(value))) for line in stated)
            if not stated:
                added.append(directive_text(name, value))
    if defaults:
        added.append(f"default-server {' '.join(defaults)}")
    yield from ((first.at, add_line_before(first.at, line)) for line in reversed(added))


def _has_option(line: Line, keyword: str) -> bool:
    return keyword in dict(line.server_options())

"""Changes the health checks and timeouts of the PostgreSQL backends in haproxy.cfg."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast.config.importers.base import Source
from outlast.plugins.postgres.editing._untested import untested
from outlast.plugins.postgres.editing.editor import ConfigEditor, NotEditableError, SettingsChange, Texts
from outlast.plugins.postgres.importers.haproxy_file import Section, read_sections
from outlast.plugins.postgres.routes.haproxy_spec import HAPROXY_SECTION

_SERVER_OPTIONS: Final = {
    **{name: name for name in ("inter", "fastinter", "downinter", "fall", "rise")},
    "server_maxconn": "maxconn",
    "shutdown_sessions": "on-marked-down",
}
_SERVER_LINES: Final = ("default-server", "server", "server-template")
_RELOAD: Final = untested(
    "Reload every HAProxy instance. Open sessions get the change only when they reconnect. If its unit has the usual "
    "name, run: systemctl reload haproxy"
)


class HaproxyEditor(ConfigEditor):
    """The editor of haproxy.cfg. It leaves ``defaults`` alone, because other services share them."""

    formats = ("haproxy",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Change the backends whose servers the import took as nodes."""
        settings = change.named("haproxy")
        if not settings:
            return
        servers = {(at.file, at.line) for at in change.origins.get(("nodes",), ())}
        texts = {}
        for source in sources:
            lines = source.text.split("\n")
            backends = [one for one in read_sections(source) if one.servers and one.leads_to == "postgresql"]
            for backend in backends:
                if any((server.at.file, server.at.line) in servers for server in backend.servers):
                    _edit_backend(lines, backend, _with_followers(settings, backend, change))
            texts[source.file] = "\n".join(lines)
        yield texts

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Reload."""
        return [_RELOAD]

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Name the directives."""
        settings = change.named("haproxy")
        options = " ".join(
            _option(name, value) for name, value in settings.items() if name in _SERVER_OPTIONS
        )
        lines = [_directive(name, value) for name, value in settings.items() if name not in _SERVER_OPTIONS]
        lines += [f"default-server {options}"] if options else []
        return (
            [f"In the PostgreSQL backends of haproxy.cfg, set: {'; '.join(lines)}", _RELOAD] if lines else []
        )


def _with_followers(
    settings: Mapping[str, JsonValue], backend: Section, change: SettingsChange
) -> dict[str, JsonValue]:
    """Also state the times that default to a changed one, so that they stay as they were tested."""
    tested, followers = HAPROXY_SECTION.of(change.after), list[str]()
    if "inter" in settings:
        followers += [name for name in ("fastinter", "downinter") if not backend.servers[0].option(name)]
        followers += [] if backend.last("timeout", "check") else ["timeout_check"]
    if "timeout_connect" in settings and not backend.last("timeout", "queue"):
        followers.append("timeout_queue")
    return {**settings, **{name: getattr(tested, name) for name in followers}}


def _option(name: str, value: JsonValue) -> str:
    if name == "shutdown_sessions":
        return "on-marked-down shutdown-sessions" if value else "(without on-marked-down)"
    return f"{_SERVER_OPTIONS[name]} {value or 0}"


def _directive(name: str, value: JsonValue) -> str:
    if name in ("write_check", "read_check"):
        return f"option httpchk GET {value} (for {name.removesuffix('_check')}s)"
    return f"{name.replace('_', ' ')} {value}"


def _edit_backend(lines: list[str], backend: Section, settings: Mapping[str, JsonValue]) -> None:
    """Change a backend's lines in place. A new line becomes part of the next, so that line numbers stay valid."""
    own = {(line.at.line or 1) - 1: line.words for line in backend.lines}
    servers = [index for index, words in own.items() if words[0] in _SERVER_LINES]
    if not servers or settings.get("shutdown_sessions") is False:
        raise NotEditableError
    added, options = [], []
    for name, value in settings.items():
        if name in _SERVER_OPTIONS:
            keyword, has_default = _SERVER_OPTIONS[name], False
            for index in (index for index in servers if keyword in own[index][1:]):
                lines[index] = _with_word_after(lines[index], keyword, _option(name, value).split()[1])
                has_default |= index == servers[0] and own[index][0] == "default-server"
            if not has_default and not all(keyword in own[index] for index in servers):
                options.append(_option(name, value))
        elif name.startswith("timeout_") or name == "retries":
            keywords = name.split("_")
            stated = [index for index, words in own.items() if list(words[: len(keywords)]) == keywords]
            for index in stated:
                lines[index] = _with_word_after(lines[index], keywords[-1], str(value))
            added += [] if stated else [_directive(name, value)]
    first = servers[0]
    if options and own[first][0] == "default-server":
        lines[first] = re.sub(
            r"\s*(#.*)?$", lambda end: f" {' '.join(options)}{end[0]}", lines[first], count=1
        )
    elif options:
        added.append(f"default-server {' '.join(options)}")
    indent = lines[first][: len(lines[first]) - len(lines[first].lstrip())]
    lines[first] = "".join(f"{indent}{line}\n" for line in added) + lines[first]


def _with_word_after(line: str, keyword: str, value: str) -> str:
    return re.sub(rf"((?<!\S){keyword}\s+)[^\s#]+", lambda match: match[1] + value, line, count=1)

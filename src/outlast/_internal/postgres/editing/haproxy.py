"""Changes the health checks and timeouts of the PostgreSQL backends in haproxy.cfg."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.haproxy.parser import read_sections
from outlast._internal.postgres.editing.editor import ConfigEditor, SettingsChange, Texts, untested
from outlast._internal.postgres.editing.haproxy_backends import (
    SERVER_OPTIONS,
    directive_text,
    edits_of_backends,
    option_text,
)

_RELOAD: Final = untested(
    "Reload every HAProxy instance. Open sessions get the change only when they reconnect. If its unit has the usual "
    "name, run: systemctl reload haproxy"
)


class HaproxyEditor(ConfigEditor):
    """The editor of haproxy.cfg. It does not change ``defaults`` sections, which other services may share."""

    formats = ("haproxy",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield the files' new texts. Only backends with a server that was imported as a database node are changed."""
        if not change.named("haproxy"):
            return
        servers = {(at.file, at.line) for at in change.origins.get(("nodes",), ())}
        texts = {}
        for source in sources:
            backends = [
                backend
                for backend in read_sections(source)
                if backend.leads_to == "postgresql"
                and any((server.at.file, server.at.line) in servers for server in backend.servers)
            ]
            texts[source.file] = source.text
            for _, edit in edits_of_backends(backends, change):
                texts[source.file] = edit(texts[source.file])
        yield texts

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the step that reloads every HAProxy."""
        return [_RELOAD]

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return the steps that list the directives to set in haproxy.cfg and reload HAProxy."""
        settings = change.named("haproxy")
        options = " ".join(
            option_text(name, value) for name, value in settings.items() if name in SERVER_OPTIONS
        )
        lines = [
            directive_text(name, value) for name, value in settings.items() if name not in SERVER_OPTIONS
        ]
        lines += [f"default-server {options}"] if options else []
        return (
            [f"In the PostgreSQL backends of haproxy.cfg, set: {'; '.join(lines)}", _RELOAD] if lines else []
        )

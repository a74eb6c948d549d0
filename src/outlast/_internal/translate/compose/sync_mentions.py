"""Finds synchronous replication settings in places that the importers cannot evaluate, such as a playbook."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.shell import embedded, without_comments
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.sync_guard import stated_sync

_SETTING: Final = re.compile(
    r"(?i)(?<![a-z])(synchronous_(?:standby_names|mode)|number[-_]sync[-_]standbys)\b"
    r"""(?!\W?[ \t]*(?:[=: ]|to)[ \t]*(?:\\?['"]\\?['"](?![\w*])|['"]?(?:off|false|no|0|default)\b))"""
)
"""Matches a synchronous replication setting, except where it is turned off."""

_ONLY_READ: Final = re.compile(
    r"(?i)(\b(show|reset)\s+|current_setting\W+|\b(where|and|or)\s+\S*name\s*(=|in\b).*|\bgrep\b[^|&;]*|\s#.*)$"
)
_LINE_MAX: Final = 300


def warn_of_sync_mentions(containers: Sequence[Container], draft: Draft) -> None:
    """Warn, and mark the sync mode as unknown, if the containers' files may turn synchronous replication on.

    This applies only if the imported settings are asynchronous, and a file mentions a synchronous replication
    setting that was not imported.
    """
    if stated_sync(draft).get("sync", "off") not in ("off", False):
        return
    handled = {(note.at.file, note.at.line) for note in draft.notes}
    warned = {warning.at.file for warning in draft.warnings if warning.at and warning.about_sync}
    for container in containers:
        for at in _mentions(container):
            if at.file not in warned and (at.file, at.line) not in handled:
                draft.unknown(Fact.SYNC, f"may be set by {container.name}", at)
                draft.warn(
                    at,
                    f"{container.name} may set {at.key} here in a way that Outlast cannot evaluate; specify the mode "
                    "with --set sync=MODE",
                )
                return


def _mentions(container: Container) -> Iterator[At]:
    sources: list[Source] = [*container.command, *map(embedded, container.env.values())]
    sources += container.stage.runs if container.stage else ()
    sources += [
        file.source
        for file in container.files
        if file.source and not re.search(r"(?m)^services:", file.source.text)
    ]
    for source in sources:
        for number, line in enumerate(without_comments(source.text).split("\n"), start=1):
            for match in _SETTING.finditer(line):
                if not _ONLY_READ.search(line[max(match.start() - _LINE_MAX, 0) : match.start()]):
                    yield At(source.file, number, match[1])

"""Replaces a value on the lines that set it, in a file of any format, such as a Compose file or Helm values."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.postgres.editing.editor import (
    EDITORS,
    ConfigEditor,
    SettingsChange,
    Texts,
    plain_value,
    untested,
)
from outlast._internal.postgres.editing.parameters import restart_order

_LAST_VALUE = re.compile(r"""^([^#]*?[=:]\s*["']?)[\w.]+(["']?\s*(?:#.*)?)$""")


class LiteralEditor(ConfigEditor):
    """The editor for the user's files in formats that have no editor of their own.

    It can change only a nested setting, such as ``patroni.ttl``, and only if a line in those files already sets it.
    """

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Replace the value at the end of each line that sets a changed key."""
        lines = {source.file: source.text.split("\n") for source in sources}
        for path, value in change.settings.items():
            if len(path) == 1 or not change.origins.get(path):
                raise NotEditableError
            for at in change.origins[path]:
                own = lines.get(at.file, [])
                if (
                    at.line is None
                    or at.line > len(own)
                    or not (match := _LAST_VALUE.match(own[at.line - 1]))
                ):
                    raise NotEditableError
                own[at.line - 1] = match[1] + plain_value(value) + match[2]
        yield {file: "\n".join(own) for file, own in lines.items()}

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the step that deploys the files, followed by the manager's steps for a running cluster.

        The manager's steps are needed because a running cluster may keep its settings elsewhere, as Patroni does in
        the DCS. Changing a file then has no effect.
        """
        manager = EDITORS.get(change.after.system)
        steps = manager.steps(change) if manager else ()
        rest = " If the running cluster keeps the old values, take the next steps." if steps else ""
        return [
            untested(
                f"Deploy the changed files, {restart_order(change)}. Writes pause if that restarts the primary.{rest}"
            ),
            *steps,
        ]

"""Changes the general settings in pgbouncer.ini."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.pgbouncer import with_general_setting
from outlast._internal.postgres.editing.editor import (
    ConfigEditor,
    SettingsChange,
    Texts,
    plain_value,
    untested,
)


class PgbouncerEditor(ConfigEditor):
    """The editor of pgbouncer.ini."""

    formats = ("pgbouncer",)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Change each setting's line, or add one at the top of the section ``[pgbouncer]``."""
        texts = {source.file: source.text for source in sources}
        for name, value in change.named("pgbouncer").items():
            texts = {
                file: with_general_setting(text, name, plain_value(value)) for file, text in texts.items()
            }
        yield texts

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the instruction for the user to repeat the change on every PgBouncer and reload it."""
        return [untested("Make this change for every PgBouncer, and reload it.")]

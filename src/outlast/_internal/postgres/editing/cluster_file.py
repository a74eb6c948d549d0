"""Changes settings in Outlast's own cluster file."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.yaml_editing import with_values
from outlast._internal.postgres.editing.editor import ConfigEditor, SettingsChange, Texts


class ClusterFileEditor(ConfigEditor):
    """The editor of a cluster file in YAML or JSON."""

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield the file's text with each changed key set to its new value."""
        yield {source.file: with_values(source.text, change.settings) for source in sources}

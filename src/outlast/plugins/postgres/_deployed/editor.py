"""The base of the editors that ask a deployment which file decides a setting."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence

from outlast.config.importers.base import Source
from outlast.plugins._deployment.formats.settings import Edit
from outlast.plugins.postgres.editing.editor import ConfigEditor, NotEditableError, SettingsChange, Texts


class DeployedEditor(ConfigEditor, ABC):
    """An editor that changes each setting in the file from which the program takes its effective value.

    In a subclass, list this class before the program's general editor among the base classes.

    Attributes:
        files: The program's main files, which are passed to ``follow_up``. An edit may also change a file that they
            include.
    """

    files: Sequence[str]

    @abstractmethod
    def file_edits(self, change: SettingsChange) -> Iterable[tuple[str, Edit]]:
        """Yield each edit with its file, in order. The file is "" if Outlast generated it for the lab."""

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield one candidate: the new text of every file that ``file_edits`` changes."""
        texts: dict[str, str] = {}
        for file, edit in self.file_edits(change):
            if not file:
                raise NotEditableError
            name = _name_in_diff(file, change)
            texts[name] = edit(texts[name] if name in texts else Source.read(name).text)
        yield texts


def _name_in_diff(file: str, change: SettingsChange) -> str:
    """Add a file to the snapshot that diffs are based on, and return its name there.

    All links to a file share a name.
    """
    with change.snapshot.active():
        Source.read(file)
    return change.snapshot.names[os.path.realpath(file)]

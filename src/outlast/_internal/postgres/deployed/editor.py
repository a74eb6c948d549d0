"""The base class of editors that change a setting in the user's file that determines its effective value."""

from __future__ import annotations

import os
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.errors import NotEditableError
from outlast._internal.deployment.formats.settings import Edit
from outlast._internal.postgres.editing.editor import ConfigEditor, SettingsChange, Texts


class DeployedEditor(ConfigEditor, ABC):
    """An editor that changes each setting in the file from which the program takes its effective value.

    A subclass also inherits from the program's ordinary ``ConfigEditor``. List this class first, so that its
    ``edits`` method takes precedence.

    Attributes:
        files: The paths of the program's main configuration files. An edit may also change a file that they
            include. The main files are passed to ``follow_up``, which returns the manual steps that make the edits
            take effect.
    """

    files: Sequence[str]

    @abstractmethod
    def file_edits(self, change: SettingsChange) -> Iterable[tuple[str, Edit]]:
        """Yield (file, edit) for each edit, in order.

        The file is "" if the setting is in a file that Outlast generated for the lab, which the user cannot edit.
        """

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield a single way to make the change: the new text of every file that ``file_edits`` changes."""
        texts: dict[str, str] = {}
        for file, edit in self.file_edits(change):
            if not file:
                raise NotEditableError
            name = _name_in_diff(file, change)
            texts[name] = edit(texts[name] if name in texts else Source.read(name).text)
        yield texts


def _name_in_diff(file: str, change: SettingsChange) -> str:
    """Save a file's original text in ``change.snapshot``, and return the name that diffs use for the file.

    Paths that resolve to the same file through symbolic links get the same name.
    """
    with change.snapshot.active():
        Source.read(file)
    return change.snapshot.names[os.path.realpath(file)]

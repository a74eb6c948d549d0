"""Detects unrendered template placeholders, so that no importer accepts one as a value."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from outlast._internal.base.config.formats.base import UnrenderedError
from outlast._internal.base.config.formats.templates import placeholder_in, placeholder_on_line, unfilled
from outlast._internal.base.config.importers.base import Action, At, ImportNote, Source, is_secret
from outlast._internal.base.errors import ConfigError
from outlast._internal.translate.draft import Draft

_LINES_SHOWN = 8


@contextmanager
def naming_templates(sources: Sequence[Source]) -> Iterator[None]:
    """If a ConfigError quotes a placeholder, raise an error about the unrendered template instead."""
    try:
        yield
    except UnrenderedError:
        raise
    except ConfigError as error:
        text = next((source.text for source in sources if source.file == error.file), "")
        placeholder = placeholder_on_line(text, error.line or 0)
        if placeholder is None or placeholder[:2] not in error.reason:
            raise
        raise unfilled(placeholder, file=str(error.file), line=error.line, key=error.key) from error


def check_templates(draft: Draft, sources: Sequence[Source]) -> None:
    """Raise ConfigError if an imported setting holds a placeholder.

    Warn about a placeholder on any other line if the import used that line, or would use it in the rendered file.
    """
    for value, at in draft.settings.values():
        if placeholder := placeholder_in(value):
            raise unfilled(placeholder, file=at.file, line=at.line, key=at.key or None)
    warned = {(caveat.at.file, caveat.at.line) for caveat in draft.warnings if caveat.at}
    for source in sources:
        if placeholder_in(source.text) is None:
            continue
        used = {
            note.at.line or 0
            for note in draft.notes
            if note.at.file == source.file and _mattered(note, draft)
        }
        lines = [
            line
            for line in sorted(used)
            if (source.file, line) not in warned
            and (placeholder := placeholder_on_line(source.text, line))
            and not _is_defined(placeholder, sources)
        ]
        if lines:
            others = ", ".join(map(str, lines[1:_LINES_SHOWN])) + (", …" if lines[_LINES_SHOWN:] else "")
            also = f" (also on line {others})" if others else ""
            text = (
                f"this line has an unrendered template{also}, so the lab may differ from your cluster; import the "
                "rendered file"
            )
            draft.warn(At(source.file, lines[0], ""), text)


def _is_defined(placeholder: str, sources: Sequence[Source]) -> bool:
    """Return whether a placeholder is a variable to which the files give a value, as Ansible's inventories do."""
    name = re.escape(placeholder.strip("{} "))
    definition = re.compile(rf"^[ \t]*{name}[ \t]*[:=](?!.*\{{\{{)", re.MULTILINE)
    return any(definition.search(source.text) for source in sources)


def _mattered(note: ImportNote, draft: Draft) -> bool:
    """Return whether a line was imported, or would have been if its placeholder had been filled in."""
    if is_secret(note.at.key):
        return False
    return (
        note.action is not Action.LEFT_OUT or note.at in draft.unrendered or bool(placeholder_in(note.words))
    )

"""Reads quoted tags as Patroni does: ``nofailover: no`` is false, but ``nofailover: "no"`` is true."""

from __future__ import annotations

import re

from outlast._internal.base.config.document import Document, dotted
from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.systems.patroni.settings import SWITCH_TAGS
from outlast._internal.translate.draft import Draft


def with_quoted_tags(document: Document, source: Source, draft: Draft) -> Document:
    """Return the document with each tag that is a quoted "no" or "off" set to true, and warn about each.

    Outlast parses YAML 1.2, in which these words are strings even without quotes. Only the text shows the quotes.
    """
    tags, lines = document.data.get("tags"), source.text.split("\n")
    if not isinstance(tags, dict):
        return document
    for name, value in tags.items():
        # Patroni parses nostream as a boolean, so quotes do not change that tag.
        if name not in SWITCH_TAGS or name == "nostream" or str(value).lower() not in ("no", "off"):
            continue
        path = ("tags", name)
        place = document.place(path)
        rest = "\n".join(lines[(place.line or 1) - 1 :])
        if re.match(rf"""[^#\n]*\b{name}["']?\s*:\s*["']""", rest):
            warn_of_quoted_tag(draft, At(source.file, place.line, dotted(path)), value)
            document = document.with_value(path, True, place)
    return document


def warn_of_quoted_tag(draft: Draft, at: At, value: object) -> None:
    """Warn that a tag which looks false is true."""
    draft.warn(at, f"Patroni treats the quoted string {value!r} as true, and so does the lab", harmless=True)

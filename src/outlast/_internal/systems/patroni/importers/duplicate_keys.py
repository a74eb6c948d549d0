"""Reads YAML as Patroni and etcd do: if a key is repeated, the last value wins."""

from __future__ import annotations

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.translate.draft import Draft


def last_key_wins(source: Source, draft: Draft) -> Document:
    """Parse YAML that may repeat keys, and add a warning for each duplicate. Raises ConfigError."""
    repeated: list[tuple[str, int]] = []
    document = source.yaml(repeated)
    for key, line in repeated:
        text = f"duplicate key {shown(key)}: only the last value counts, in your cluster and in the lab"
        draft.warn(At(source.file, line, key), text, harmless=True)
    return document

"""Sets values in files with the syntax of postgresql.conf, or in the files that they include."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from pydantic import JsonValue

from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.deployment.formats.conf import with_assignment
from outlast._internal.postgres.editing.editor import Texts


def with_assignments(
    sources: Sequence[Source],
    values: Mapping[str, JsonValue],
    origins: Mapping[str, Sequence[At]],
    kind: str = "postgresql",
) -> Texts:
    """Return the files' texts with ``values`` set.

    ``sources`` are the main files, and ``origins`` lists where each setting is currently assigned. If an included
    file assigns a setting, the setting is changed in every file that assigns it. Otherwise it is set in each main
    file.
    """
    texts = {source.file: source.text for source in sources}
    for name, value in values.items():
        stating = {at.file for at in origins.get(name, ()) if at.key.lower() == name}
        included = stating - {source.file for source in sources}
        for file in stating if included else [source.file for source in sources]:
            texts[file] = with_assignment(texts.get(file) or Source.read(file).text, name, value, kind)
    return texts

"""Sets a value in the syntax of postgresql.conf, which repmgr and Pgpool-II share, and keeps the line's comment."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from pydantic import JsonValue

from outlast.config.importers.base import At, Source
from outlast.plugins.postgres.editing.editor import Texts, conf_value, plain_value

_VALUE = r"'(?:[^'\\\n]|\\.|'')*'|[^\s#']*"


def with_assignment(text: str, name: str, value: JsonValue) -> str:
    """Return the text with the line that decides a setting changed, or else with a new line.

    That goes below the setting's commented default, if there is one.
    """
    key, flags = re.escape(name), re.MULTILINE | re.IGNORECASE
    if lines := list(re.finditer(rf"^[ \t]*{key}(?:[ \t]*=[ \t]*|[ \t]+)({_VALUE})", text, flags)):
        start, end = lines[-1].span(1)
        is_bare = not lines[-1][1].startswith("'") and re.fullmatch(r"\w+", plain_value(value))
        return text[:start] + (plain_value(value) if is_bare else conf_value(value)) + text[end:]
    equals = (
        "=" if len(re.findall(r"^\w+=", text, flags)) > len(re.findall(r"^\w+ +=", text, flags)) else " = "
    )
    line = f"{name}{equals}{conf_value(value)}"
    # The default's comment may go on over the next lines.
    if default := re.search(rf"^#[ \t]*{key}[ \t]*=.*(\n[ \t]+#.*)*", text, flags):
        return f"{text[: default.end()]}\n{line}{text[default.end() :]}"
    return f"{text}{line}\n" if text.endswith("\n") or not text else f"{text}\n{line}"


def with_assignments(
    sources: Sequence[Source], values: Mapping[str, JsonValue], origins: Mapping[str, Sequence[At]]
) -> Texts:
    """Return the files with values set: in each of them, or else in the included files that state a value now."""
    texts = {source.file: source.text for source in sources}
    for name, value in values.items():
        stating = {at.file for at in origins.get(name, ()) if at.key.lower() == name}
        included = stating - {source.file for source in sources}
        for file in stating if included else [source.file for source in sources]:
            texts[file] = with_assignment(texts.get(file) or Source.read(file).text, name, value)
    return texts

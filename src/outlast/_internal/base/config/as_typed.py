"""Decides which unquoted YAML values are text for the user's program, so that ``0123`` and ``1.10`` stay as typed."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.config.formats.base import Path

_WORKLOAD: Final = re.compile(r"(?:.+\.)??workload\.(?:command|pgbench)\.", re.DOTALL)
"""Matches the path to a program's settings in a drill or a suite. In ``outlast.yaml``, they are at the top level."""
_REQUEST: Final = r"(?:http|login)(?:\.\d+)?"
_TEXT: Final = re.compile(
    rf"""
    (?:env|define|argv|setup|processes)\..+
    | sidecars\.(?!.+\.port$).+
    | {_REQUEST}\.(?:form|headers|capture)\..+
    """,
    re.VERBOSE | re.DOTALL,
)
_BODY: Final = re.compile(rf"{_REQUEST}\.body(?P<field>\..+)?", re.DOTALL)
_NUMBER_UNLIKE_JSON: Final = re.compile(r"\+[0-9]+|-?0[0-9]+|0[ox][0-9a-fA-F]+")
"""Matches a whole number that JSON cannot spell in that way, such as a postal code or a telephone number."""


def stays_as_typed(path: Path, text: str) -> bool:
    """Return whether an unquoted value is text, even if YAML would read it as a number, a boolean or null."""
    key = ".".join(map(str, path))
    if workload := _WORKLOAD.match(key):
        key = key[workload.end() :]
    if body := _BODY.fullmatch(key):
        is_sent_as_json = bool(body["field"])
        return bool(_NUMBER_UNLIKE_JSON.fullmatch(text)) if is_sent_as_json else text not in ("", "~", "null")
    return bool(_TEXT.fullmatch(key))

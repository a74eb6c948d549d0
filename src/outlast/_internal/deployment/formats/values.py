"""Parses the values that several formats share: lists, switches and connection strings."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final
from urllib.parse import unquote

from pydantic import JsonValue

_SWITCH_WORDS = {"on": True, "off": False, "true": True, "false": False, "yes": True, "no": False}
_QUOTED: Final = r"'((?:[^'\\]|\\.|'')*)'"
_OPTION: Final = re.compile(rf"(\w+)\s*=\s*(?:{_QUOTED}|((?:\\.|\S)*))")


def words_of(value: object) -> Iterable[str]:
    """Return the items of a list or of comma-separated text, without quotes."""
    parts = value if isinstance(value, list) else str(value).split(",")
    return [word for part in parts if (word := str(part).strip().strip("'\"").strip())]


def switch(value: JsonValue) -> JsonValue:
    """Return a boolean for YAML 1.1's words such as ``on`` and ``no``, and any other value as it is."""
    return _SWITCH_WORDS.get(value.lower(), value) if isinstance(value, str) else value


def _unescaped(text: str) -> str:
    return re.sub(r"\\(['\\])|'(')", lambda match: match[1] or match[2], text)


def connection_options(text: str) -> dict[str, str]:
    """Return the options in a connection string of ``name=value`` pairs, or the host, port and query of a URI."""
    if uri := re.match(r"postgres(?:ql)?://(?:.*@)?([^/:?]*)(?::(\d+))?[^?]*\??(.*)", text):
        query = {name: unquote(value) for name, value in connection_options(uri[3].replace("&", " ")).items()}
        return {"host": uri[1], "port": uri[2] or "5432", **query}
    return {
        name: _unescaped(quoted) or re.sub(r"\\(.)", r"\1", plain)
        for name, quoted, plain in _OPTION.findall(text)
    }

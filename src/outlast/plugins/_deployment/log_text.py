"""Normalises a log line for storage: a single plain line, without its own timestamp and without secrets."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from typing import Final

from outlast._secrets import SECRET_NAME
from outlast.config.importers.base import without_secrets
from outlast.report.literal import literal

CHARS_MAX: Final = 1000
HIDDEN: Final = "…"
_SHORT_SECRET_CHARS: Final = 12
_OWN_TIME: Final = re.compile(
    r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z| (?:[A-Z]{2,5}|[+-]\d+)(?= \[))?:? +"
)
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")
_CREDENTIAL: Final = re.compile(
    r"""(\bpassword\s+(?=(?:e|u&)?'|\$\w*\$)|\bauthorization["']?\s*[:=]\s*).*"""
    rf"""|({SECRET_NAME}["']\s*:\s*)(?:"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?|[^\s,}}]+)"""
    r"""|(\bbearer\s+)[\w.~+/=-]{16,}""",
    re.IGNORECASE,
)
"""Matches credentials in a log line.

These are an SQL PASSWORD clause or an Authorization header (both up to the end of the line), a secret value in
JSON or in a dict, and a bearer token.
"""


def clean(text: str, secrets: Iterable[str] = ()) -> str:
    """Return the text as one line of limited length, redacting the given secrets and anything that looks like one."""
    for secret in sorted(filter(None, secrets), key=len, reverse=True):
        # A short secret may be part of an ordinary word, so only whole words are redacted.
        if len(secret) < _SHORT_SECRET_CHARS:
            text = re.sub(rf"(?<![^\W_]){re.escape(secret)}(?![^\W_])", HIDDEN, text)
        else:
            text = text.replace(secret, HIDDEN)
    text = _COLOUR.sub("", text[: 2 * CHARS_MAX]).replace("\n", " ").strip()
    text = _CREDENTIAL.sub(lambda match: (match[1] or match[2] or match[3]) + HIDDEN, text)
    return literal(without_secrets(text))[:CHARS_MAX]


def message_of(line: str) -> str:
    """Extract a log line's message. CloudNativePG's JSON records are formatted like plain log lines."""
    if not line.startswith("{"):
        own_time = _OWN_TIME.match(line)
        return line[own_time.end() :] if own_time else line
    try:
        entry = json.loads(line)
        if record := entry.get("record"):
            if "pid" in record:  # Only PgBouncer's records have this key.
                return f"[{record['pid']}] {record['level']} {record['msg']}"
            return f"[{record['process_id']}] {record['error_severity']}:  {record['message']}"
        level = entry.get("level") or entry["levelname"]
        return f"{level.upper()}: {entry.get('msg') or entry['message']} {entry.get('error', '')}".strip()
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return line

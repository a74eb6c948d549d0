"""Reads values from the configuration of a cluster's programs."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any


def dig(document: object, *path: str) -> Any:
    """Return the value at a path of keys, or None."""
    for key in path:
        document = document.get(key) if isinstance(document, Mapping) else None
    return document


def auth_function_name(auth_query: str) -> tuple[str, str] | None:
    """Return the schema and the name of the function that PgBouncer's ``auth_query`` selects from, or None.

    The schema is "" if the query does not name one.
    """
    found = re.search(r'(?i)\bfrom\s+(?!pg_catalog\.)(?:"?(\w+)"?\.)?"?(\w+)"?\s*\(', auth_query)
    return ((found[1] or "").lower(), found[2].lower()) if found else None

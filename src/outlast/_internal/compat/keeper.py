"""The names that pg_auto_failover's ``keeper`` module had in earlier releases."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

HINT: Final = "run `make systems` as root, or run `apt-get install postgresql-VERSION-auto-failover`"
"""A generic installation hint. Error messages use a hint that names the PostgreSQL version."""


def rejoined_by(log: Path) -> list[str]:
    """Return each run of ``pg_rewind`` or ``pg_basebackup`` that a node logged, in order.

    If a rewind fails, pg_autoctl falls back to a base backup.

    Args:
        log: The node's pg_autoctl.log.
    """
    try:
        text = log.read_text(errors="replace")
    except OSError:
        return []
    programs = re.findall(r"INFO\s+/\S*/(pg_rewind|pg_basebackup)\s", text)
    return [str(word) for word in programs]

"""The names of programs, as their makers spell them."""

from __future__ import annotations

from typing import Final

_TITLES: Final = {
    "haproxy": "HAProxy",
    "pgbouncer": "PgBouncer",
    "pgpool": "Pgpool-II",
    "postgres": "PostgreSQL",
    "patroni": "Patroni",
}


def program_title(program: str) -> str:
    return _TITLES.get(program, program)

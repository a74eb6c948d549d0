"""Adapts SQL statements that were written for another cluster to a lab's database and roles."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.postgres.own_data.check import ENCODING
from outlast._internal.postgres.own_data.script import NAME, SqlStatement, unquoted
from outlast._internal.postgres.servers.bootstrap import identifier

_SKIPPED: Final = {
    r"(?:CREATE|ALTER|DROP|COMMENT\s+ON)\s+SUBSCRIPTION\b": "subscriptions",
    r"(?:CREATE|ALTER|DROP|(?:COMMENT|GRANT|REVOKE)[\w\s,]*\sON)\s+TABLESPACE\b"
    r"|SET\s+default_tablespace\s*(?:=|TO)\s*+(?!'')": "tablespaces",
    rf"(?:CREATE|DROP)\s+DATABASE\b|ALTER\s+DATABASE\s+{NAME}\s+OWNER\b": "the database's name, owner and locale",
}
_ROLE: Final = (
    rf"(?:CREATE|ALTER|DROP)\s+(?:ROLE|USER)\s+(?:IF\s+EXISTS\s+)?({NAME})(\s+(?:IN\s+DATABASE|SET|RESET)\b)?"
)
_DATABASE: Final = (
    rf"(?:ALTER|ALTER\s+(?:ROLE|USER)\s+{NAME}\s+IN|(?:COMMENT|GRANT|REVOKE)[\w\s,]*\sON)"
    rf"\s+DATABASE\s+({NAME})"
)
_OWNER: Final = (
    rf"(?:ALTER\s.*\sOWNER\s+TO|CREATE\s+SCHEMA\s+(?:IF\s+NOT\s+EXISTS\s+)?{NAME}\s+AUTHORIZATION"
    rf"|SET\s+(?:SESSION\s+AUTHORIZATION|ROLE(?:\s+TO)?))\s+(?!NONE$|CURRENT_USER$|pg_)({NAME}|'[^']+')$"
)


@dataclass(slots=True)
class LabFitting:
    """Rewrites statements for one lab.

    Attributes:
        database: The application's database, which replaces the database named in the file.
        user: The application's role. It replaces each owner role that the loaded SQL files do not create. A dump
            lacks the memberships and attributes of its owner roles. Without those, the views and foreign keys that
            the roles own might not work.
        roles: The roles that the lab had before loading. Statements that create, alter or drop them are skipped,
            because the lab's programs depend on them. The exception is a change to the session defaults of
            ``user``.
        created: The roles that the files have created.
        skipped: The line of the first skipped statement, for each kind of statement that was skipped.
    """

    database: str
    user: str
    roles: frozenset[str]
    created: set[str] = field(default_factory=set)
    skipped: dict[str, int] = field(default_factory=dict)

    def fitted(self, statement: SqlStatement) -> str | None:
        """Return the SQL to run for a statement, or None if the statement is skipped."""
        if statement.match(r"INSERT\b|COPY\b|SELECT\b"):
            return statement.text
        if encoding := statement.match(ENCODING):
            return f"SET client_encoding = '{encoding[1]}'"
        # Skip psql commands, and also transaction_timeout: every dump since PostgreSQL 17 sets it, and older servers
        # do not have it.
        if statement.match(r"\\|SET transaction_timeout = 0$"):
            return None
        if what := self._left_out(statement):
            self.skipped.setdefault(what, statement.line)
            return None
        if statement.match(r"RESET\s+SESSION\s+AUTHORIZATION$|SET\s+SESSION\s+AUTHORIZATION\s+DEFAULT$"):
            return f"SET SESSION AUTHORIZATION {identifier(self.user)}"
        if database := statement.match(_DATABASE):
            return _renamed(database, self.database)
        if (owner := statement.match(_OWNER)) and unquoted(owner[1]) not in self.created - self.roles:
            return _renamed(owner, self.user)
        self.created.update(
            map(unquoted, re.findall(rf"(?i)\bCREATE\s+(?:ROLE|USER)\s+({NAME})", statement.text))
        )
        return statement.text

    def _left_out(self, statement: SqlStatement) -> str | None:
        role = statement.match(_ROLE)
        if role and (name := unquoted(role[1])) in self.roles and not (name == self.user and role[2]):
            return f"changes to the lab's role {name}"
        if (database := statement.match(_DATABASE)) and unquoted(database[1]) in ("template0", "template1"):
            return "template databases"
        return next((what for pattern, what in _SKIPPED.items() if statement.match(pattern)), None)


def _renamed(found: re.Match[str], name: str) -> str:
    return found.string[: found.start(1)] + identifier(name) + found.string[found.end(1) :]

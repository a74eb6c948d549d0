"""Reads the settings that decide how durable a server's commits are, for the observer of that server."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from typing import Final

import psycopg

from outlast._internal.postgres.servers import views

TIMEOUT_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class CommitSettings:
    """The fields of ``NodeObservation`` with the same names.

    Attributes:
        has_fixed_names: Whether the server is known to keep its synchronous_standby_names when it is promoted.
    """

    commit: str
    synced: bool
    asked_standbys: int | None = None
    has_altered_names: bool = False
    is_strict: bool = False
    other_confirmers: int = 0
    unloaded: str = ""
    has_fixed_names: bool = False


class CommitSettingsWatch:
    """Reads the settings once, which is enough where no step of a run can change them.

    Args:
        of_clients: The clients' value of synchronous_commit, or "" if they use the value in the server's files.
    """

    def __init__(self, connection: views.Connection, of_clients: str = "") -> None:
        self._connection = connection
        self._of_clients = of_clients
        self._settings: CommitSettings | None = None

    async def current(self) -> CommitSettings:
        """Return the settings. Raises psycopg.Error or OSError."""
        if self._settings is None:
            commit = self._of_clients or await self._commit_in_files()
            self._settings = CommitSettings(commit, await self._text(views.FSYNC) != "off")
        return self._settings

    async def _commit_in_files(self) -> str:
        """Return "", which stands for PostgreSQL's default, if this role cannot read pg_file_settings."""
        with contextlib.suppress(psycopg.errors.InsufficientPrivilege):
            return await self._text(views.COMMIT_SETTING)
        return ""

    async def _text(self, query: str) -> str:
        rows = await views.fetch_within(self._connection, query, TIMEOUT_S)
        return str(rows[0][0]) if rows else ""

"""Follows the settings that decide how durable commits are, since a user's command can change them during a run."""

from __future__ import annotations

import json
from functools import lru_cache
from typing import Final

from psycopg import sql

from outlast._internal.base.clock import now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.commit_watch import TIMEOUT_S, CommitSettings, CommitSettingsWatch
from outlast._internal.postgres.servers.commits import ROLE_COMMIT

_EVERY_NS: Final = NS_PER_S // 5
# Patroni saves its dynamic configuration in the data directory once it has applied it.
_SETTINGS: Final = sql.SQL("""
SELECT ({of_role}), pg_conf_load_time()::text, current_setting('fsync'),
       pg_read_file('patroni.dynamic.json', 0, 1000000, true)
""")
_NAMES_FILE: Final = "SELECT sourcefile FROM pg_settings WHERE name = 'synchronous_standby_names'"


class FollowingSettingsWatch(CommitSettingsWatch):
    """Reads the settings five times a second, over a superuser's connection. `user` and `database` are the clients'."""

    def __init__(self, connection: views.Connection, user: str, database: str) -> None:
        super().__init__(connection)
        of_role = ROLE_COMMIT.format(user=user, database=database)
        self._query = _SETTINGS.format(of_role=of_role).as_string(connection)
        self._read_ns = 0
        self._loaded_at = ""
        self._loaded_commit = ""
        self._has_altered_names = False

    async def current(self) -> CommitSettings:
        if self._settings is None or now_ns() - self._read_ns >= _EVERY_NS:
            self._read_ns = now_ns()
            self._settings = await self._read()
        return self._settings

    async def _read(self) -> CommitSettings:
        ((of_role, loaded_at, fsync, dynamic),) = await views.fetch_within(
            self._connection, self._query, TIMEOUT_S
        )
        if loaded_at != self._loaded_at:  # an edit of the files counts only once the server has loaded it
            self._loaded_at, self._loaded_commit = loaded_at, await self._commit_in_files()
            self._has_altered_names = (await self._text(_NAMES_FILE)).endswith("postgresql.auto.conf")
        commit = of_role or self._loaded_commit
        standbys, is_strict = _asked_for(dynamic or "")
        return CommitSettings(commit, fsync != "off", standbys, self._has_altered_names, is_strict)


@lru_cache(maxsize=8)
def _asked_for(dynamic_json: str) -> tuple[int | None, bool]:
    """Return how many synchronous standbys Patroni's dynamic configuration asks for, and whether it is strict.

    The number is None if there is no such configuration.
    """
    try:
        document = json.loads(dynamic_json)
    except ValueError:
        return None, False
    if not isinstance(document, dict):
        return None, False
    dynamic = PatroniDynamicConfig.of(document)
    standbys = max(dynamic.synchronous_node_count, 1) if dynamic.is_synchronous else 0
    return standbys, dynamic.is_strict

"""Follows the settings that decide how durable commits are, since a user's command can change them during a run."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

from psycopg import sql

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.units import NS_PER_S
from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig
from outlast._internal.postgres.servers import views
from outlast._internal.postgres.servers.commit_watch import TIMEOUT_S, CommitSettings, CommitSettingsWatch
from outlast._internal.postgres.servers.commits import ROLE_COMMIT
from outlast._internal.postgres.servers.wal_consumers import SENDERS
from outlast._internal.results.checkers.availability.weakened_commits import commit_strength

_EVERY_NS: Final = NS_PER_S // 5
_COSTLY_EVERY_NS: Final = NS_PER_S
"""How often the files and the replication clients are read."""
# Patroni saves its dynamic configuration in the data directory once it has applied it.
_SETTINGS: Final = sql.SQL("""
SELECT ({of_role}), pg_conf_load_time()::text, current_setting('fsync'),
       pg_read_file('patroni.dynamic.json', 0, 1000000, true)
""")
# A stray copy of a standby shows as a repeated name, or as one standby too many. The old connection of a standby that
# has lost power looks the same, but it no longer replies.
_OTHER_CONFIRMERS: Final = sql.SQL("""
WITH senders AS (SELECT * FROM {senders} AS own WHERE sync_state <> 'async')
SELECT (SELECT count(*) FROM senders WHERE sync_state <> 'potential' AND kind IN ('archiver', 'logical'))
       + count(*) - least(count(DISTINCT application_name), {standbys})
FROM senders
WHERE kind = 'standby' AND (to_jsonb(senders) ->> 'reply_time')::timestamptz > now() - interval '2 s'
""")
NAMES: Final = "synchronous_standby_names"
_LOADED_NAMES: Final = f"SELECT setting, sourcefile FROM pg_settings WHERE name = '{NAMES}'"
IN_FILES: Final = f"""
SELECT DISTINCT ON (lower(name)) lower(name), setting, sourcefile FROM pg_file_settings
WHERE lower(name) IN ('fsync', 'synchronous_commit', '{NAMES}') ORDER BY lower(name), seqno DESC
"""
_ALTERED: Final = "postgresql.auto.conf"


class FollowingSettingsWatch(CommitSettingsWatch):
    """Reads the settings five times a second, over a superuser's connection."""

    def __init__(self, connection: views.Connection, spec: ClusterSpec, manager: str) -> None:
        super().__init__(connection)
        of_role = ROLE_COMMIT.format(user=spec.user, database=spec.database)
        confirmers = _OTHER_CONFIRMERS.format(senders=sql.SQL(SENDERS), standbys=len(spec.nodes) - 1)
        self._confirmers_query = confirmers.as_string(connection)
        self._query = _SETTINGS.format(of_role=of_role).as_string(connection)
        self._has_keeper = manager == "pg_auto_failover"
        self._read_ns = 0
        self._loaded_at = ""
        self._loaded_commit = ""
        self._loaded_standbys = 0
        self._has_altered_names = False
        self._costly_read_ns = 0
        self._unloaded = ""
        self._other_confirmers = 0

    async def current(self) -> CommitSettings:
        if self._settings is None or now_ns() - self._read_ns >= _EVERY_NS:
            self._read_ns = now_ns()
            self._settings = await self._read()
        return self._settings

    async def _read(self) -> CommitSettings:
        ((of_role, loaded_at, fsync, dynamic),) = await self._rows(self._query)
        # An edit of the files is in effect only once the server has loaded it.
        if loaded_at != self._loaded_at:
            await self._note_load(loaded_at)
        standbys, is_strict = _asked_for(dynamic or "")
        settings = CommitSettings(
            commit=of_role or self._loaded_commit,
            synced=fsync != "off",
            asked_standbys=standbys,
            has_altered_names=self._has_altered_names,
            is_strict=is_strict,
            has_fixed_names=not (standbys or self._has_keeper),
        )
        if now_ns() - self._costly_read_ns >= _COSTLY_EVERY_NS:
            self._costly_read_ns = now_ns()
            self._unloaded = await self._weaker_in_files(settings)
            self._other_confirmers = (
                int(await self._text(self._confirmers_query)) if self._loaded_standbys else 0
            )
        return replace(settings, unloaded=self._unloaded, other_confirmers=self._other_confirmers)

    async def _note_load(self, loaded_at: str) -> None:
        self._loaded_at, self._loaded_commit = loaded_at, await self._commit_in_files()
        ((names, file),) = await self._rows(_LOADED_NAMES)
        self._loaded_standbys = standby_names(names).count
        self._has_altered_names = (file or "").endswith(_ALTERED)
        self._costly_read_ns = 0

    async def _weaker_in_files(self, loaded: CommitSettings) -> str:
        """Return the settings that the next reload would weaken, as "name = 'value'", or ""."""
        in_files = {name: (value, file) for name, value, file in await self._rows(IN_FILES)}
        in_files.setdefault(NAMES, ("", ""))  # the defaults of the other two are safe
        weaker = []
        for name, (value, file) in in_files.items():
            if self._would_weaken(loaded, name, value, file):
                weaker.append(f"{name} = '{value}'")
        return " and ".join(weaker)

    def _would_weaken(self, loaded: CommitSettings, name: str, value: str, file: str) -> bool:
        if name == "fsync":
            return loaded.synced and as_boolean(value) is False
        if name == "synchronous_commit":
            return commit_strength(value) < commit_strength(self._loaded_commit)
        if loaded.asked_standbys:
            return file.endswith(_ALTERED) and not loaded.has_altered_names
        return loaded.has_fixed_names and standby_names(value).count < self._loaded_standbys

    async def _rows(self, query: str) -> Sequence[tuple[Any, ...]]:
        return await views.fetch_within(self._connection, query, TIMEOUT_S)


@lru_cache(maxsize=8)
def _asked_for(dynamic_json: str) -> tuple[int | None, bool]:
    """Return how many synchronous standbys Patroni's dynamic configuration asks for, and whether it is strict.

    The number is None on a server that has no dynamic configuration.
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

"""Resolves the relations in WAL records to table names, to tell which commits the user's program made."""

from __future__ import annotations

import re
from collections.abc import Collection
from enum import Enum, auto
from typing import Final, NamedTuple

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.postgres.application.wal import MESSAGES, Change, Relation
from outlast._internal.postgres.servers.views import fetch_within

PROGRAM_TABLES: Final = """(
SELECT * FROM pg_stat_user_tables WHERE schemaname !~ '^(outlast$|pg_temp_)' AND relname !~ '^outlast_'
) AS program_tables"""
"""A subquery for the statistics of the tables that can be the program's.

It omits temporary tables. Their schema's name changes with each connection, and other sessions cannot read them.
"""
_TIMEOUT_S: Final = 5.0
_DATABASES: Final = "SELECT oid::int8, datname FROM pg_database WHERE datallowconn AND NOT datistemplate"
# This query reports a TOAST table or a partition under the name of its parent table, which is the name that the
# user's program knows.
_TABLES: Final = """
SELECT pg_relation_filenode(c.oid)::int8, n.nspname, t.relname, c.relkind::text, c.relpersistence = 'u'
FROM pg_class c
LEFT JOIN pg_class owner ON owner.reltoastrelid = c.oid
JOIN pg_class t ON t.oid = coalesce(pg_partition_root(coalesce(owner.oid, c.oid)), owner.oid, c.oid)
JOIN pg_namespace n ON n.oid = t.relnamespace
WHERE c.relkind IN ('r', 't', 'm', 'f') AND c.relpersistence <> 't'
"""
_BACKGROUND: Final = re.compile(r"(repmgr|pgautofailover|cron)\..*|pg_catalog\.pg_statistic(_ext_data)?")
_CATALOG: Final = re.compile(r"pg_catalog\.(?!pg_largeobject).*")
_MIGRATIONS: Final = re.compile(
    r"""
    (.*\.)? _* (
        (\w+_)?schema_migrations? | (pg)?migrations(_lock)? | (doctrine_)?migration_versions
        | (django|prisma|knex|drizzle|sqlx|seaql|gorp|kysely|mikro_orm|typeorm|yoyo|bun|river|procrastinate)
          _migrations?(_locks?)?
        | efmigrationshistory | alembic_version | flyway_schema_history | databasechangelog(lock)?
        | goose_db_version | sequelizemeta | ar_internal_metadata | django_content_type | auth_permission
    ) (\ \(database\ .*\))?
    """,
    re.IGNORECASE | re.VERBOSE,
)
"""The tables in which migration tools keep their state.

A table whose name merely resembles one of these is treated as an ordinary table of the user's program.
"""
_MESSAGES_NAME: Final = "logical messages"
_PROBE_TABLE: Final = "outlast_connections"
_UNNAMED: Final = "a table that no longer exists"
_FIRST_NORMAL_OID: Final = 16384


def _is_created(relation: Relation) -> bool:
    """Return whether a relation was created after initdb.

    Autovacuum also writes to the catalogs of template databases. initdb created those catalogs, so this test filters
    out such writes.
    """
    return relation[0] > 0 and relation[1] >= _FIRST_NORMAL_OID


class Author(Enum):
    """Who made a commit."""

    PROGRAM = auto()
    SCHEMA = auto()
    """The author is unknown: the commit changed only system catalogs, as DDL and TRUNCATE do."""
    PROBE = auto()
    OTHER = auto()
    """Another workload, the manager or autovacuum."""


class Written(NamedTuple):
    """The author of a commit and the tables that it wrote.

    ``changes`` holds entries of the form "insert TABLE", "update TABLE" and "delete TABLE".
    """

    author: Author
    tables: tuple[str, ...] = ()
    changes: tuple[str, ...] = ()

    @property
    def is_work(self) -> bool:
        """Whether the program made the commit, and it wrote none of a migration tool's tables."""
        return self.author is Author.PROGRAM and not any(map(_MIGRATIONS.fullmatch, self.tables))


class Tables:
    """The names of all tables that were seen during a run, including those that were dropped or lost later.

    Args:
        database: The application's database. Tables in other databases get their database's name as a suffix.
        others: The tables of the drill's other workloads.
        only: The program's tables, if they are known.
    """

    def __init__(self, database: str, others: Collection[str], only: Collection[str] = ()) -> None:
        self._database = database
        self._others = others
        self._only = only
        self._names: dict[Relation, str] = {}
        self._toast: set[Relation] = set()
        self.unlogged: set[str] = set()
        self.foreign: set[str] = set()

    def unknown(self, relations: frozenset[Relation]) -> set[Relation]:
        """Return the relations, among those created after initdb, whose names are not known yet."""
        return {relation for relation in relations if _is_created(relation) and relation not in self._names}

    async def refresh(self, cluster: HasServers, node: str) -> None:
        """Read the table names from a server. Raises psycopg.Error and OSError."""
        timeout_s = scaled(_TIMEOUT_S)
        async with await cluster.connect(node, timeout_s=timeout_s) as connection:
            databases = await fetch_within(connection, _DATABASES, timeout_s)
        for oid, database in databases:
            async with await cluster.connect(node, database=database, timeout_s=timeout_s) as connection:
                rows = await fetch_within(connection, _TABLES, timeout_s)
            suffix = f" (database {database})" * (database != self._database)
            self._names[oid, MESSAGES] = _MESSAGES_NAME + suffix
            for file, schema, table, kind, is_unlogged in rows:
                name = (
                    table
                    if schema == "public" or table in (_PROBE_TABLE, *self._others, *self._only)
                    else f"{schema}.{table}"
                )
                if not _BACKGROUND.fullmatch(name):
                    name += suffix
                self._names[oid, file] = name
                if kind == "t":
                    self._toast.add((oid, file))
                is_foreign = kind == "f"
                if (is_foreign or is_unlogged) and self.is_programs(name):
                    (self.foreign if is_foreign else self.unlogged).add(name)

    def written(self, changes: frozenset[Change]) -> Written:
        """Return the author of a commit with these changes, and its changes to the program's tables."""
        named = [
            (kind, relation, self._names.get(relation, _UNNAMED))
            for kind, relation in changes
            if relation in self._names or _is_created(relation)
        ]
        names = {name for _, _, name in named}
        if _PROBE_TABLE in names:
            return Written(Author.PROBE)
        if tables := sorted(filter(self.is_programs, names)):
            # Ignore TOAST relations here, because an update of a long value shows there as inserts and deletes.
            kinds = {
                f"{kind} {name}"
                for kind, relation, name in named
                if name in tables and relation not in self._toast
            }
            return Written(Author.PROGRAM, tuple(tables), tuple(sorted(kinds)))
        if all(map(_CATALOG.fullmatch, names)) and not all(map(_BACKGROUND.fullmatch, names)):
            return Written(Author.SCHEMA, ("the system catalogs",))
        return Written(Author.OTHER)

    def is_programs(self, name: str) -> bool:
        """Return whether a table belongs to the user's program."""
        if self._only:
            return name in self._only
        return not (name in self._others or _BACKGROUND.fullmatch(name) or _CATALOG.fullmatch(name))

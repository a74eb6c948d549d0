"""Commits to the tables of a migration tool are not the program's work."""

import pytest

from outlast._internal.postgres.application.tables import Author, Written


@pytest.mark.parametrize(
    "table",
    [
        "django_migrations",
        "schema_migrations",
        "_prisma_migrations",
        "__EFMigrationsHistory",
        "drizzle.__drizzle_migrations",
        "graphile_worker.migrations",
        "knex_migrations_lock",
        "SequelizeMeta",
        "flyway_schema_history (database other)",
    ],
)
def test_a_migration_tools_table_is_not_work(table):
    assert not Written(Author.PROGRAM, ("orders", table)).is_work


@pytest.mark.parametrize(
    "table", ["immigration_case", "bird_migrations", "migration_jobs", "migration.cases", "oauth_permissions"]
)
def test_a_table_with_a_similar_name_is_work(table):
    assert Written(Author.PROGRAM, (table,)).is_work

"""The queries about a program's tables leave its temporary tables out."""

import psycopg

from outlast._internal.postgres.application import server_samples
from outlast._internal.postgres.application.control import row_counts


def test_a_temporary_table_is_neither_sampled_nor_counted(postgres):
    with psycopg.connect(postgres.dsn, autocommit=True) as program:
        program.execute("CREATE TEMP TABLE batch AS SELECT 'new' AS state; CREATE TABLE jobs AS TABLE batch")
        program.execute("SELECT pg_stat_force_next_flush()")
        assert [row[0] for row in postgres.query(server_samples._TABLES)] == ["jobs"]
        ((table, _size, count),) = postgres.query(row_counts._COUNTING_QUERIES)
        assert table == "jobs"
        assert (" with state = new", 1) in postgres.query(count)

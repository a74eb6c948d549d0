"""SQL that connects out is told apart from SQL whose columns and tables have similar names."""

from __future__ import annotations

import pytest

from outlast._internal.assess.kubernetes.other_hosts import connects, value_leads_out


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT 'a' FROM visits WHERE host = 'web'",
        "-- it's local\nUPDATE visits SET host='web'",
        "DO $$ BEGIN DELETE FROM visits WHERE host = 'web'; END $$",
        "SELECT * FROM program WHERE name = 'a'",
        "GRANT SELECT ON visits TO programmers",
    ],
)
def test_a_column_or_a_table_does_not_connect(sql: str) -> None:
    assert not connects(sql)


@pytest.mark.parametrize(
    "sql",
    [
        "-- it's remote\nSELECT link('password=''a'' host = db')",
        r"SELECT link(E'password=\'a host=db')",
        "SELECT link($c$host=db$c$)",
        "DO $$ BEGIN PERFORM link('host=db'); END $$",
        "COPY t FROM PROGRAM'date'",
        "COPY t FROM PROGRAM E'date'",
        "COPY t TO PROGRAM $$cat$$",
        "COPY t TO PROGRAM /* why */ 'cat'",
        "EXECUTE format('COPY t TO PROGRAM %L', command)",
    ],
)
def test_a_conninfo_or_a_program_connects(sql: str) -> None:
    assert connects(sql)


def test_a_settings_value_is_a_conninfo_without_quotes() -> None:
    assert value_leads_out("password='a' host=db")

"""Which errors in a server's log are the program's, and new since the fault."""

import pytest
from histories import s

from outlast._internal.postgres.application.server_errors import ServerErrors, errors_in

READ_ONLY = "cannot execute INSERT in a read-only transaction"


def entry(message, statement="INSERT INTO orders\n\tVALUES (1)"):
    levels = {"ERROR": message, "DETAIL": "More.", "STATEMENT": statement}
    return "".join(f"2026-01-01 00:00:00.000 UTC [87] {level}:  {text}\n" for level, text in levels.items())


@pytest.mark.parametrize(
    ("log", "is_programs"),
    [
        (entry(READ_ONLY), True),
        (entry("no slot", 'START_REPLICATION SLOT "search" LOGICAL 0/0'), True),
        (entry("no slot", 'START_REPLICATION SLOT "db2" 0/3000000 TIMELINE 1'), False),
        (entry(READ_ONLY, "INSERT INTO\n\toutlast_connections SELECT 1"), False),
        (entry("deadlock detected"), False),
        (
            entry("sold out").replace("DETAIL:  More.", "CONTEXT:  PL/pgSQL function buy() line 3 at RAISE"),
            False,
        ),
        ("2026-01-01 00:00:00,000 ERROR: Error communicating with DCS\n", False),
    ],
)
def test_only_the_programs_errors_count(log, is_programs):
    assert len(list(errors_in(log))) == is_programs


def test_a_series_is_an_error_that_the_steady_state_did_not_have(tmp_path):
    log, errors = tmp_path / "postgresql.log", ServerErrors()
    log.touch()
    for second in range(30):
        with log.open("a") as file:
            file.write(entry(f'relation "day_{second}" does not exist'))
            if second in (1, 12, 13, 14, 15, 25):
                file.write(entry(READ_ONLY))
        errors.read("n1", [log], s(second))
    found = [
        (series.message, series.since_ns, series.samples) for series in errors.new_series(s(2), s(10), s(1))
    ]
    assert found == [(READ_ONLY, s(12), 4), (READ_ONLY, s(25), 1)]

"""The lines that Outlast keeps from the logs of an attached cluster's hosts."""

from __future__ import annotations

import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from outlast._internal.lab.hosts.attached import remote_agent
from outlast._internal.places.attached.host_logs import _file_lines, _journal_lines, _store

NOON_S = datetime(2026, 3, 1, 12, tzinfo=UTC).timestamp()


def test_no_line_of_a_statement_is_kept_from_the_journal() -> None:
    journal = (
        "1.0 db1 patroni[7]: 2026-03-01 12:00:00 UTC [9] STATEMENT:  ALTER ROLE app\n"
        "1.1 db1 patroni[5]: Traceback (most recent call last):\n"
        "1.2 db1 patroni[7]:     PASSWORD\n"
        "1.3 db1 patroni[7]:     'Canary'\n"
        "1.4 db1 patroni[7]: 2026-03-01 12:00:01 UTC [8] LOG:  received promote request\n"
    )
    assert [text for _, _, text in _journal_lines(journal, "patroni.service", "patroni")] == [
        "Traceback (most recent call last):",
        "[8] LOG:  received promote request",
    ]


@pytest.mark.parametrize(
    "line",
    [
        "DETAIL:  Key (email)=(Canary) already exists.",
        "DETAIL:  Failing row contains (1, Canary).",
        "DETAIL:  Failed process was running: SELECT 'Canary'",
        "LOG:  duration: 1 ms  statement: SELECT 'Canary'",
    ],
)
def test_a_line_with_an_applications_data_is_not_stored(tmp_path: Path, line: str) -> None:
    _store(tmp_path / "db1", [(NOON_S, "postgresql", line), (NOON_S, "postgresql", "LOG:  ready")], 0)
    assert (tmp_path / "db1/postgresql.log").read_text() == "2026-03-01T12:00:00.000000Z LOG:  ready\n"


def test_the_time_zone_of_a_file_follows_from_when_it_was_written() -> None:
    text = "2026-03-01 17:30:00 IST [9-1]  LOG:  ready\n\ta second line\n"
    assert _file_lines(text, NOON_S + 0.4, "postgresql") == [(NOON_S, "postgresql", "[9-1]  LOG:  ready")]


def test_a_log_that_a_rotation_has_truncated_is_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remote_agent, "processes", lambda _which: [(os.getpid(), "S", 1)])
    with (tmp_path / "postgresql-Tue.log").open("w"), (tmp_path / "pg_logical.tmp").open("w"):
        _units, files = remote_agent.log_sources("postgres")
    assert [file for file in files if file.startswith(str(tmp_path))] == [f"{tmp_path}/postgresql-Tue.log"]

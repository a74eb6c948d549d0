"""Pod logs and Events are stored on this machine's clock, bounded, and without secrets."""

from __future__ import annotations

from pathlib import Path

import pytest
from kubernetes.operator_objects import RECORDED

from outlast._internal.base.units import NS_PER_S
from outlast._internal.deployment.log_text import CHARS_MAX, clean, message_of
from outlast._internal.places.kubernetes import log_file
from outlast._internal.places.kubernetes.events import events_since, time_ns
from outlast._internal.places.kubernetes.log_file import LINES_PER_S_MAX, PodLogFile

CLOUDNATIVE_LINES = (RECORDED / "cloudnative-logs.jsonl").read_text().splitlines()
"""Recorded from CloudNativePG 1.30.0: PostgreSQL's records, the instance manager's and PgBouncer's."""


def logged(text: str, second: int = 0, number: int = 0) -> bytes:
    return f"2026-01-01T10:{second // 60:02}:{second % 60:02}.{number:06}000Z {text}".encode()


@pytest.mark.parametrize(
    "line",
    [
        "STATEMENT:  ALTER ROLE app PASSWORD 'hun''ter2 x'",
        "STATEMENT:  create user app password $$hunter2$$",
        'primary_conninfo changed to "user=r password=hunter2 host=a"',
        "connecting to postgresql://app:hunter2@db/app",
        '{"password": "a\\" hunter2", "user": "app"}',
        "{'username': 'app', 'password': 'hunter2'}",
        "Authorization: Basic hunter2",
        "sent Bearer hunter2.aaaaaaaaaaaaaaaa",
        "the Secret holds known-ter2-value",
    ],
)
def test_secrets_are_hidden(line: str) -> None:
    assert "ter2" not in clean(line, ["known-ter2-value"])


def test_a_short_password_does_not_spoil_ordinary_words() -> None:
    line = "password authentication failed; see postgresql.conf, or try postgres"
    assert clean(line, ["postgres"]) == line.removesuffix("postgres") + "…"


def test_a_line_is_bounded_and_has_no_control_characters() -> None:
    assert clean("\x1b[31ma\x1b]0;b\x07\nc") == "a\\x1b]0;b\\x07 c"
    assert len(clean("x" * 100_000)) == CHARS_MAX


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("2026-01-01 10:00:00,123 INFO: promoted self", "INFO: promoted self"),
        ("2026-01-01 11:00:00.123 CET [7] LOG:  ready", "[7] LOG:  ready"),
        ('{"level": 3}', '{"level": 3}'),
    ],
)
def test_a_message_is_read_from_each_format(line: str, message: str) -> None:
    assert message_of(line) == message


def test_the_messages_of_cloudnative_pg_are_read_from_its_records() -> None:
    assert list(map(message_of, CLOUDNATIVE_LINES)) == [
        "[35] LOG:  received promote request",
        "[211] ERROR:  cannot execute INSERT in a read-only transaction",
        "[690] FATAL:  the database system is shutting down",
        "INFO: Acquired primary lease",
        "ERROR: failed to run wal-archive command switchover in progress, refusing archiving",
        "INFO: server promoted",
        "[12] LOG listening on 0.0.0.0:5432",
    ]


def test_a_flood_does_not_hide_the_instance_manager_of_cloudnative_pg(tmp_path: Path) -> None:
    server, manager = CLOUDNATIVE_LINES[0], CLOUDNATIVE_LINES[3]
    file = PodLogFile(tmp_path / "a.log", 0, ())
    file.add([*(logged(server, 0, n) for n in range(1000)), logged(manager)])
    assert file.path.read_text(encoding="utf-8").endswith("INFO: Acquired primary lease\n")


def test_lines_get_this_machines_time_and_a_resumed_stream_repeats_none(tmp_path: Path) -> None:
    file = PodLogFile(tmp_path / "a.log", 3600 * NS_PER_S, ())
    file.add([logged("one"), b"rpc error: no such container", b""])
    file.add([logged("one"), logged("two \xe9", 1)])
    assert file.path.read_text(encoding="utf-8").splitlines() == [
        "2026-01-01T09:00:00.000000Z one",
        "2026-01-01T09:00:01.000000Z two \xe9",
    ]


def test_a_flood_neither_fills_the_file_nor_hides_the_manager(tmp_path: Path) -> None:
    file = PodLogFile(tmp_path / "a.log", 0, ())
    file.add([*(logged("[7] LOG:  statement", 0, n) for n in range(1000)), logged("INFO: demoting self")])
    lines = file.path.read_text(encoding="utf-8").splitlines()
    assert (len(lines), file.dropped) == (LINES_PER_S_MAX + 1, 1000 - LINES_PER_S_MAX)
    assert lines[-1].endswith("demoting self")


def test_a_long_log_keeps_its_end(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_file, "FILE_BYTES_MAX", 1000)
    monkeypatch.setattr("outlast._internal.drill.run.node_logs.LOG_BYTES_MAX", 500)
    file = PodLogFile(tmp_path / "a.log", 0, ())
    for second in range(200):
        file.add([logged(f"line {second}", second)])
    assert file.path.stat().st_size <= 1000
    assert file.path.read_text(encoding="utf-8").endswith("line 199\n")


def test_the_refusals_of_a_pinned_session_are_kept_once(tmp_path: Path) -> None:
    file = PodLogFile(tmp_path / "a.log", 0, ())
    refusal = ("[7] ERROR:  cannot execute INSERT in a read-only transaction", "[7] STATEMENT:  INSERT")
    file.add([*(logged(text, n) for n in range(5) for text in refusal), logged("[8] STATEMENT:  other", 9)])
    assert len(file.path.read_text(encoding="utf-8").splitlines()) == 3


def test_only_the_runs_events_about_the_cluster_are_kept() -> None:
    def event(name: str, reason: str, first: str | None, last: str | None, **more: object) -> dict:
        about = {"kind": "Pod", "name": name}
        times = {
            "firstTimestamp": first and f"2026-01-01T{first}Z",
            "lastTimestamp": last and f"2026-01-01T{last}Z",
        }
        return {"involvedObject": about, "reason": reason, "message": "token=abc", **times, **more}

    items = [
        event("db-0", "Old", "09:00:00", "09:00:00"),
        event("web-0", "Foreign", "10:00:05", "10:00:05"),
        event("db-0", "Killing", "10:00:05", "10:00:07", count=2),
        event("db-0", "Unhealthy", "09:00:00", "10:00:06", count=90, type="Warning"),
        event("db-0", "MissingClusterDNS", "09:00:00", "10:00:06", count=9, type="Warning"),
        event("db-0", "Scheduled", None, None, eventTime="2026-01-01T10:00:08.500000Z"),
    ]
    found = events_since(items, {"Pod/db-0": "a"}, 0, time_ns("2026-01-01T10:00:00Z"))
    assert [(one.at_ns / NS_PER_S, one.node, one.log, one.text, one.times) for one in found] == [
        (5, "a", "Normal Killing", "token=…", 2),
        (6, "a", "Warning Unhealthy", "token=…", 1),
        (8.5, "a", "Normal Scheduled", "token=…", 1),
    ]

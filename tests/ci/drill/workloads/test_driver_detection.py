"""Outlast names the driver of a real process, and gives settings only for a driver that it found."""

import subprocess
import sys
from unittest.mock import MagicMock

import pytest

from outlast._internal.postgres.application.activity import ActivityWatch
from outlast._internal.postgres.application.drivers import drivers_of
from outlast._internal.results.checkers.programs.advice import DEAD_HOST, advice


def drivers_after(imports: str, folder) -> set[str]:
    """Return what is found in a Python process that has run these imports."""
    (folder / "app.py").write_text(f"{imports}\nprint(flush=True)\ninput()\n")
    with subprocess.Popen(
        [sys.executable, "app.py"], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout.readline() == b"\n"
        found = drivers_of(process.pid)
        process.communicate(b"\n", timeout=30)
    return found


@pytest.mark.parametrize(
    ("imports", "expected"),
    [
        ("import ctypes", set()),
        ("import psycopg", {"psycopg"}),
        ("import django\nimport psycopg", {"django", "psycopg"}),
        ("import asyncpg, sqlalchemy", {"asyncpg", "sqlalchemy"}),
    ],
)
def test_the_drivers_of_a_python_process_are_found(tmp_path, imports, expected):
    assert drivers_after(imports, tmp_path) == expected


def test_a_process_that_does_not_exist_has_no_drivers():
    assert drivers_of(-1) == set()


def test_the_advice_says_that_a_driver_is_unknown():
    assert "did not recognise your driver" in advice(DEAD_HOST, ())
    assert "did not recognise" not in advice(DEAD_HOST, {"pgx"})


def test_asyncpg_is_not_given_the_settings_of_libpq():
    assert "tcp_user_timeout=" in advice(DEAD_HOST, {"sqlalchemy", "psycopg"})
    assert "tcp_user_timeout=" not in advice(DEAD_HOST, {"sqlalchemy", "asyncpg"})


def test_a_known_secret_is_hidden_in_the_name_of_a_process(tmp_path):
    connection = {
        "inode": 1,
        "pid": 1,
        "process": "app Xy7-s3cret",
        "executable": "app",
        "peer": "192.0.2.1",
        "opened_ns": 1,
        "replies": 0,
        "waits_since_ns": 1,
        "is_unanswered": True,
        "is_notified": False,
    }
    watch = ActivityWatch(MagicMock(), tmp_path / "samples", MagicMock(), ["Xy7-s3cret"])
    watch._add(
        {
            "at_ns": 10**11,
            "executables": {},
            "connections": [connection],
            "drivers": [],
            "error": "",
            "cpu_wait_ns": 0,
        }
    )
    recorded = repr(watch.recorded(10**11))
    assert "app " in recorded and "s3cret" not in recorded

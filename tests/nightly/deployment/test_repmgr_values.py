"""The installed repmgr judges the review's table of its values."""

from __future__ import annotations

import os
import subprocess
import tempfile
from pathlib import Path

import pytest
from skips import require

from outlast._internal.deployment.model.repmgr import DEFAULTS
from outlast._internal.deployment.model.repmgr_values import (
    LEAST,
    REQUIRED,
    SWITCHES,
    keyword_meant,
    objection,
)
from outlast._internal.lab.interfaces.programs import missing

SOUND = {
    "node_id": "1",
    "node_name": "db1",
    "conninfo": "host=/nonexistent",
    "data_directory": "/nonexistent",
}


@pytest.fixture(autouse=True)
def _repmgr() -> None:
    require(missing("repmgr"))


def messages(settings: dict[str, str]) -> str:
    """Return the complaints of a command that only reads the file. repmgr does not run as root."""
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        Path(directory).chmod(0o755)
        path = Path(directory, "repmgr.conf")
        path.write_text("".join(f"{key}='{value}'\n" for key, value in settings.items()))
        path.chmod(0o644)
        command = ["repmgr", "-f", str(path), "node", "service", "--list-actions"]
        user = "nobody" if os.geteuid() == 0 else None
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=60, check=False, user=user, cwd=directory
        )
    assert done.returncode == 0 or "errors were found in the configuration file" in done.stderr, done.stderr
    return done.stderr if done.returncode else ""


@pytest.mark.parametrize("key", REQUIRED)
def test_a_required_key_is_required(key):
    assert messages(SOUND) == ""
    others = {name: value for name, value in SOUND.items() if name != key}
    assert f'"{key}": required parameter was not found' in messages(others)


@pytest.mark.parametrize("offset", [0, -1])
def test_integers_have_the_limits_that_repmgr_gives_them(offset):
    settings = {key: str(least + offset) for key, least in LEAST.items()}
    printed = messages(SOUND | settings)
    refused = {key for key in LEAST if f'"{key}": must be' in printed}
    assert refused == {key for key, value in settings.items() if objection(key, value)}


@pytest.mark.parametrize(
    "value", ["", "ten", "1min", "1.5", " 5 ", "0x10", "3000000000", "t", "YES", "Off", "Query"]
)
def test_values_are_spelt_as_repmgr_spells_them(value):
    keys = ("node_id", "priority", "connection_check_type", *SWITCHES)
    printed = messages(SOUND | dict.fromkeys(keys, value))
    assert {key for key in keys if f'"{key}"' in printed} == {key for key in keys if objection(key, value)}


@pytest.mark.parametrize(
    ("lower", "upper", "distance"),
    [
        ("node_rejoin_timeout", "standby_reconnect_timeout", 0),
        ("archive_ready_warning", "archive_ready_critical", 1),
        ("replication_lag_warning", "replication_lag_critical", 1),
    ],
)
def test_limits_are_compared_with_their_defaults(lower, upper, distance):
    low, high = int(DEFAULTS[lower]), int(DEFAULTS[upper])
    assert not messages(SOUND | {lower: str(high - distance)})
    assert messages(SOUND | {lower: str(high - distance + 1)})
    assert not messages(SOUND | {upper: str(low + distance)})
    assert messages(SOUND | {upper: str(low + distance - 1)})


@pytest.mark.parametrize("word", ["connection_timeout", "Port", "prot", "username", "database", "ssl_mode"])
def test_a_misspelt_keyword_is_refused_and_its_correction_is_not(word):
    assert f'invalid connection option "{word}"' in messages(SOUND | {"conninfo": f"{word}=1"})
    assert not messages(SOUND | {"conninfo": f"{keyword_meant(word)}=1"})

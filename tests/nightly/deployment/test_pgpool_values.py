"""The installed Pgpool-II judges the review's table of its values."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from skips import require

from outlast._internal.deployment.formats.conf import pgpool_refuses
from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.model.pgpool_values import (
    CHOICES,
    FLAGS,
    INTEGERS,
    NUMBERED_INTEGERS,
    SWITCHES,
    integer_of,
)
from outlast._internal.lab.interfaces.programs import missing

PGPOOL = "/usr/sbin/pgpool"
BEFORE_4_2 = ("master", "ALWAYS_MASTER")


@pytest.fixture(autouse=True)
def _pgpool() -> None:
    require(missing("pgpool"))


def messages(directory: Path, settings: dict[str, str]) -> str:
    """Return what ``pgpool reload`` prints. It reads the file first, and then finds no instance to signal."""
    path = directory / "pgpool.conf"
    settings = {"pid_file_name": str(directory / "none.pid"), **settings}
    path.write_text("".join(f"{key} = '{value}'\n" for key, value in settings.items()))
    command = [PGPOOL, "-f", str(path), "reload"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return done.stdout + done.stderr


def is_accepted(directory: Path, settings: dict[str, str]) -> bool:
    """With ``log_min_messages = panic``, not even the missing instance is reported."""
    printed = messages(directory, settings)
    assert "unrecognized configuration parameter" not in printed
    return printed == "" or "could not read pid file" in printed


@pytest.mark.parametrize("key", [*INTEGERS, *(f"{name}0" for name in NUMBERED_INTEGERS)])
def test_an_integer_has_the_limits_and_the_units_that_pgpool_gives_it(tmp_path, key):
    integer = integer_of(key)
    for value in (str(integer.least), str(integer.least - 1), "65536", "3000000000", "2000s", "2000kB"):
        assert integer.accepts(value) == is_accepted(tmp_path, {key: value}), value


@pytest.mark.parametrize("key", ["sr_check_period", "memqcache_total_size", "max_pool"])
def test_numbers_are_spelt_as_pgpool_spells_them(tmp_path, key):
    values = (
        "",
        "ten",
        " 5 ",
        "5 s",
        "5sec",
        "5S",
        "1.5",
        "1e2",
        "0x10",
        "010",
        "09",
        "5B",
        "1GB",
        "1TB",
        "5mb",
    )
    for value in values:
        assert integer_of(key).accepts(value) == is_accepted(tmp_path, {key: value}), value


@pytest.mark.parametrize("key", CHOICES)
def test_pgpool_takes_each_choice_in_any_case_and_no_abbreviation(tmp_path, key):
    for word in set(CHOICES[key]).difference(BEFORE_4_2):
        assert is_accepted(tmp_path, {key: word.title()}), word
    assert not is_accepted(tmp_path, {key: CHOICES[key][0][:-1]})


def test_flags_must_be_exact_and_must_agree(tmp_path):
    for flags in ("", "ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER", *set(FLAGS).difference(BEFORE_4_2)):
        assert is_accepted(tmp_path, {"backend_flag0": flags}), flags
    for flags in ("allow_to_failover", "ALWAYS_PRIMARY | ALLOW_TO_FAILOVER", "|".join(FLAGS[:2])):
        assert not is_accepted(tmp_path, {"backend_flag0": flags}), flags


def test_no_value_of_a_switch_is_refused(tmp_path):
    assert is_accepted(tmp_path, {key: "disabled" for key in SWITCHES if key != "use_watchdog"})


@pytest.mark.parametrize("value", ["on", "off", "OFF", "f", "no", "0", "2", "disabled", "none", ""])
def test_a_boolean_is_true_unless_it_spells_false(tmp_path, value):
    has_watchdog = "pgpool_node_id" in messages(tmp_path, {"use_watchdog": value})
    assert has_watchdog == (as_boolean(value) is not False)


@pytest.mark.parametrize(
    "line",
    [
        "failover_command = '/etc/failover.sh %d %h",
        "failover_command = /etc/failover.sh",
        'failover_command = "a b"',
        "failover_command = 'it''s'",
        "failover_command = 'it\\'s # a' # b",
        "failover_command = 'a' b",
        "failover_command =",
        "sr_check_user = 'nobody",
        "sr_check_user = a.b",
        "backend_hostname0 = 10.0.0.1",
        "backend_weight0 = 0.5",
        "port = 5432;",
        "[section]",
    ],
)
def test_a_syntax_error_is_one_for_pgpool(tmp_path, line):
    path = tmp_path / "pgpool.conf"
    path.write_text(f"pid_file_name = '{tmp_path}/none.pid'\n{line}\n")
    done = subprocess.run(
        [PGPOOL, "-f", str(path), "reload"], capture_output=True, text=True, timeout=60, check=False
    )
    assert pgpool_refuses(line) == ("syntax error" in done.stdout + done.stderr)

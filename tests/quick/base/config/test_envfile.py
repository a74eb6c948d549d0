"""Env files are parsed into settings, and never leak a secret."""

from pathlib import Path

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.formats.env import parse_env
from outlast._internal.base.errors import ConfigError
from outlast._internal.systems.pg_auto_failover.compose import parts
from outlast._internal.systems.pg_auto_failover.envfile import EnvSettings, load_env_file
from outlast._internal.systems.pg_auto_failover.settings import FAST_URI, outage_model

EXAMPLES = Path(__file__).parents[4] / "examples"
PROFILE = """\
# the test profile
LOAD_SCHEMA=true
export LOAD_TEST_DATA = false   # no rows
APP_USER="admin"
APP_PASSWORD='s3cr$t # kept'
POSTGRES_PASSWORD=hunter2
PG_HBA_CIDR=172.28.0.0/24

PG_AUTOCTL_DEBUG=1
"""


def load(folder: Path, text: str) -> EnvSettings:
    (folder / ".env.test").write_text(text)
    return load_env_file(folder / ".env.test")


def values(text: str) -> dict[str, str]:
    return {key: value for key, (value, _) in parse_env(text, file="f").items()}


def test_a_profile_is_parsed_into_its_settings(tmp_path):
    assert load(tmp_path, PROFILE) == EnvSettings(
        load_schema=True,
        load_test_data=False,
        app_user="admin",
        app_password="s3cr$t # kept",
        postgres_password="hunter2",
        pg_hba_cidr="172.28.0.0/24",
        environment={"PG_AUTOCTL_DEBUG": "1"},
    )


def test_a_profile_changes_the_cluster_but_carries_no_password_into_it(tmp_path):
    spec = load(tmp_path, PROFILE).applied_to(load_cluster("pg_auto_failover"))
    assert (spec.user, spec.dataset, spec.sample_rows) == ("admin", "healthcare", False)
    assert spec.postgresql.pg_hba == ("host all all 172.28.0.0/24 scram-sha-256",)
    assert spec.environment == {"PG_AUTOCTL_DEBUG": "1"}
    assert "hunter2" not in repr(spec) and "s3cr$t" not in repr(spec)


def test_pg_autoctl_timeouts_take_effect(tmp_path):
    told = "PG_AUTOCTL_HEARTBEAT_INTERVAL=2\nPG_AUTOCTL_PRIMARY_DEMOTE_TIMEOUT=9000\n"
    spec = load(tmp_path, told).applied_to(load_cluster("pg_auto_failover"))
    assert spec.pg_auto_failover == {"health_check_period": 2000, "primary_demote_timeout": 9000}
    with pytest.raises(ConfigError, match="uses patroni"):
        load(tmp_path, told).applied_to(load_cluster("patroni"))


@pytest.mark.parametrize("name", [".env.test", ".env.prod"])
def test_the_shipped_files_leave_a_margin_below_30_s_and_are_exported(name):
    spec = load_env_file(EXAMPLES / name).applied_to(load_cluster("pg_auto_failover"))
    assert outage_model(spec).outage_s == 22
    exported = repr(parts(spec, {}))
    assert "pgautofailover.primary_demote_timeout = 5000" in exported
    assert "timeout.network_partition_timeout 3" in exported
    assert "7000ms" in exported
    assert FAST_URI in exported


def test_the_readme_starts_a_pg_auto_failover_lab_that_fails_over_within_30_s():
    readme = (EXAMPLES.parent / "README.md").read_text()
    option, file = readme.partition("`outlast up pg_auto_failover")[2].partition("`")[0].split()
    assert option == "--env-file"
    spec = load_env_file(EXAMPLES.parent / file).applied_to(load_cluster("pg_auto_failover"))
    assert outage_model(spec).outage_s < 30


def test_set_overrides_the_timeouts_of_an_env_file():
    sets = ["pg_auto_failover={primary_demote_timeout: 9000}", "postgresql.parameters.wal_sender_timeout=9s"]
    env = load_env_file(EXAMPLES / ".env.test").without_timeouts_in(sets)
    spec = env.applied_to(load_cluster("pg_auto_failover", sets))
    assert outage_model(spec).outage_s == 26
    assert spec.postgresql.parameters["wal_sender_timeout"] == "9s"


def test_the_schema_can_be_left_out_or_asked_for(tmp_path):
    without = load(tmp_path, "LOAD_SCHEMA=false\n").applied_to(load_cluster("pg_auto_failover"))
    asked = load(tmp_path, "LOAD_SCHEMA=true\n").applied_to(load_cluster("patroni"))
    assert (without.dataset, asked.dataset) == (None, "healthcare")


def test_an_empty_file_and_empty_values_change_nothing(tmp_path):
    spec = load_cluster("patroni")
    for text in ("", "APP_USER=\nLOAD_SCHEMA=\nPG_HBA_CIDR=\n"):
        assert load(tmp_path, text).applied_to(spec) == spec


def test_secrets_never_appear_in_a_repr(tmp_path):
    shown = repr(load(tmp_path, PROFILE))
    assert "hunter2" not in shown
    assert "s3cr$t" not in shown


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("A=b", "b"),
        ("  export A=b  ", "b"),
        ("A=", ""),
        ("A= # comment", ""),
        ("A=b # comment", "b"),
        ("A=b#c", "b#c"),
        ("A=#b", "#b"),
        ("A=b c", "b c"),
        ("A='b # c' # d", "b # c"),
        ('A="b \\" \\\\ \\$c"', 'b " \\ $c'),
        ("A='\\n'", "\\n"),
        ("A=b'c", "b'c"),
        ("A=x=y", "x=y"),
        ("A=b\r", "b"),
    ],
)
def test_a_value_is_read_as_a_shell_would_without_expanding_it(line, value):
    assert values(f"# first\n\n{line}\n") == {"A": value}


@pytest.mark.parametrize(
    ("text", "key", "line", "words"),
    [
        ("APP_PASSWORD={{ pw | default('hunter2') }}", "APP_PASSWORD", 1, "unrendered template"),
        ("A=1\n{% if prod %}", None, 2, "unrendered template"),
        ("\nnonsense", None, 2, "invalid assignment"),
        ("1A=x", None, 1, "invalid assignment"),
        ("APP_USER=a\nAPP_USER=b", "APP_USER", 2, "already set on line 1"),
        ("APP_USER='a", "APP_USER", 1, "cannot parse the value"),
        ("APP_PASSWORD='hunter2' hunter2", "APP_PASSWORD", 1, "cannot parse the value"),
        ('APP_PASSWORD="hunter2\\n"', "APP_PASSWORD", 1, "control character"),
        ("APP_USER=hunter2 2", "APP_USER", 1, "is not a valid name"),
        ("LOAD_SCHEMA=hunter2", "LOAD_SCHEMA", 1, "true or false"),
        ("PG_WAL_SENDER_TIMEOUT=hunter2", "PG_WAL_SENDER_TIMEOUT", 1, "non-negative integer"),
        ("PG_HBA_CIDR=hunter2", "PG_HBA_CIDR", 1, "must be a network"),
    ],
)
def test_an_error_names_the_key_and_line_but_not_the_value(tmp_path, text, key, line, words):
    with pytest.raises(ConfigError) as caught:
        load(tmp_path, text)
    assert (caught.value.key, caught.value.line) == (key, line)
    assert words in caught.value.reason
    assert "hunter2" not in str(caught.value)
    assert "hunter2" not in str(caught.value.hint)


def test_keys_of_other_programs_are_noted_and_a_near_miss_is_pointed_out(tmp_path):
    foreign = 'APP_PORT=1\nAPP_PORT=2\nPEM="a\nAPP_USER=hunter2\nb"\nspring.url={{ url }}\n'
    settings = load(tmp_path, f"{foreign}APP_PASWORD=hunter2\nAPP_USER=shop\n")
    assert (settings.app_user, settings.app_password) == ("shop", None)
    assert settings.notes == (
        f"{tmp_path}/.env.test:7: APP_PASWORD is not used; did you mean APP_PASSWORD?",
        f"{tmp_path}/.env.test: not used by Outlast: APP_PORT, PEM, spring.url",
    )

"""Stored configuration files lose their secrets and nothing else."""

import json
from pathlib import Path

import pytest
from pages import partition_history
from program import outlast_in_process

from outlast._internal.assess.drill_files import DrillFiles
from outlast._internal.base.config.document import BYTES_MAX
from outlast._internal.base.secrets import HIDDEN, redacted
from outlast._internal.results.history.store import RunDocument, save_run


@pytest.mark.parametrize(
    ("line", "secret"),
    [
        ("sr_check_password = '%s'", "it''s a secret"),
        ("wd_authkey '%s'", "abc"),
        ("primary_conninfo = 'host=a password=%s port=1'", r"a,b;c&d\ e"),
        ("primary_conninfo = 'host=a password=%s'", "abc"),
        ("primary_conninfo = 'password=''%s'' port=1'", "a b"),
        (r"conninfo='password=\'%s\' port=1'", "a b"),
        ("monitor = postgres://me:%s@db:5432/x?sslmode=prefer", "p@ss/word"),
        ("monitor = postgres://db/x?password=%s", "abc"),
        ('host all all all ldap ldapbindpasswd="%s" ldapport=1', "a b"),
        ("archive_command = 'AWS_SECRET_ACCESS_KEY=%s wal-g wal-push'", "a/b+c"),
        ("archive_command = 'sshpass -p %s scp a b'", "abc"),
        ("notify --password %s --host a", "abc"),
        ("curl -u me:%s http://a/", "abc"),
        ('curl -H "Authorization: Basic %s" http://a/', "YWJj"),
        ("  stats auth admin:%s", "abc"),
        ("git clone https://%s@example.org/a", "abc"),
        ("curl https://hooks.example.org/%s -d x", "T0/B0/abc"),
        ("login %s now", "ghp_" + "a1" * 18),
    ],
)
def test_a_secret_inside_a_value_is_hidden(line: str, secret: str) -> None:
    assert redacted(line % secret) == line % HIDDEN
    assert json.loads(redacted(json.dumps({"a": [line % secret]}))) == {"a": [line % HIDDEN]}


def test_other_settings_are_unchanged() -> None:
    text = """password_encryption = 'scram-sha-256'
primary_conninfo = 'passfile=/a/pgpass sslmode=prefer'
sr_check_password = ''
pool_passwd = '/a/pool_passwd'
ssl_key_file = 'server.key'
host all all all password
--initial-cluster=a=http://10.0.0.1:2380,b=http://10.0.0.2:2380
"""
    assert redacted(text) == text


def test_a_json_value_is_hidden_by_its_key() -> None:
    kept = {"pgpass": "/a", "initdb": [{"auth": "md5"}], "ttl": 30}
    text = json.dumps({"password": 1234, "auth": "me:abc", **kept})
    assert json.loads(redacted(text)) == {"password": HIDDEN, "auth": HIDDEN, **kept}


def test_a_known_secret_is_hidden_anywhere() -> None:
    text = redacted("run -xlong/long/long long%2Flong%2Flong wal wal_level", ["long/long/long", "wal"])
    assert text == f"run -x{HIDDEN} {HIDDEN} {HIDDEN} wal_level"


def test_the_report_names_the_configuration_only_if_the_run_has_it(tmp_path: Path) -> None:
    run = tmp_path / "run"
    save_run(run, partition_history(), RunDocument("d", "patroni", "fast", 1, "", "", "pass"))
    assert str(run / "config") not in outlast_in_process("report", str(run)).out
    (run / "config").mkdir()
    assert str(run / "config") in outlast_in_process("report", str(run)).out
    outlast_in_process("report", str(run), "--html", str(tmp_path / "run.html"))
    assert "<code>config</code>" in (tmp_path / "run.html").read_text()


def test_a_secret_is_hidden_when_another_threads_output_follows_it_directly():
    assert redacted("id=canary-1127.0.0.1 GET /", ["id=canary-1"]) == f"{HIDDEN}127.0.0.1 GET /"
    assert redacted("postgresql.conf", ["postgres"]) == "postgresql.conf"


def test_an_assessment_keeps_no_file_that_it_cannot_redact(tmp_path: Path) -> None:
    (tmp_path / "cluster.yaml").write_text(f"password: hunter2\nnote: {'x' * BYTES_MAX}\n")
    DrillFiles(tmp_path, []).remove_secrets()
    assert not (tmp_path / "cluster.yaml").exists()

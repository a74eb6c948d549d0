"""PgBouncer takes the same value from a file as our model. It exits at once, because it has nowhere to listen."""

import os
import re
import subprocess

import pytest
from program import ORDINARY
from skips import needs

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.formats.pgbouncer import parse_pgbouncer
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig
from outlast._internal.deployment.model.pgbouncer_values import TYPED_SETTINGS, expected_instead
from outlast._internal.places.as_written.software.programs import locate

NEWER_THAN_DEBIAN_12 = {"cancel_wait_timeout", "max_prepared_statements"}
INCLUDED = {
    "more.ini": "max_client_conn = 7\n",
    "users.ini": "[users]\n",
    "again.ini": "[pgbouncer]\nunix_socket_dir =\n",
}


def log_of(directory):
    argv = [*(ORDINARY if os.geteuid() == 0 else []), locate("pgbouncer"), "pgbouncer.ini"]
    return subprocess.run(
        argv, cwd=directory, capture_output=True, text=True, timeout=scaled(20), check=False
    ).stderr


@needs("pgbouncer")
@pytest.mark.parametrize(
    "lines",
    [
        "\tmax_client_conn=5  \r",
        "max_client_conn = 5\nmax_client_conn = 6",
        "max_client_conn = 5\n; max_client_conn = 6\n  # max_client_conn = 7",
        "max_client_conn = 5 ; a comment",
        "max_client_conn = '5'",
        "max_client_conn 5",
        "max_client_conn = 5\n%include more.ini",
        "%include more.ini\nmax_client_conn = 5",
        "max_client_conn = 5\n%include users.ini\nmax_client_conn = pool_mode=session",
        "max_client_conn = 5\n%include again.ini",
        "[databases] ; a comment\n[pgbouncer] max_client_conn = 5\nunix_socket_dir =",
    ],
)
def test_pgbouncer_agrees_on_a_value(tmp_path, lines):
    texts = {"pgbouncer.ini": f"[pgbouncer]\nunix_socket_dir =\n{lines}\n", **INCLUDED}
    for name, text in texts.items():
        (tmp_path / name).write_text(text)
    log = log_of(tmp_path)

    pooler = PgbouncerConfig(parse_pgbouncer("pgbouncer.ini", lambda name: Source(name, texts[name])))
    value = pooler.value("max_client_conn") or "100"
    is_valid = value.isdecimal() and all(line.name for line in pooler.file.lines)
    assert re.findall(r"max_client_conn: (\d+)", log) == ([value] if is_valid else [])


@needs("pgbouncer")
@pytest.mark.parametrize("name", sorted(TYPED_SETTINGS - NEWER_THAN_DEBIAN_12))
def test_pgbouncer_refuses_the_same_values(tmp_path, name):
    for value in ("1", "0x10", "08", "1.5", "-1", "30s", "on", "", "Transaction", "MD5", "require"):
        (tmp_path / "pgbouncer.ini").write_text(f"[pgbouncer]\nunix_socket_dir =\n{name} = {value}\n")
        log = log_of(tmp_path)
        assert ("cannot load config file" in log) == bool(expected_instead(name, value)), (value, log)

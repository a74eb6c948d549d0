"""``outlast collect`` on a running example, through its real sshd."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from lab_ssh import EXAMPLE, start_with_ssh
from program import outlast
from skips import needs


@pytest.mark.slow
@pytest.mark.lab
@pytest.mark.timeout(900)
@needs("haproxy", "pgbouncer", "keepalived", "ip", "sshd")
def test_the_copy_passes_like_the_example_and_has_none_of_its_secrets(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    out = tmp_path / "prod"
    try:
        start_with_ssh(tmp_path, monkeypatch)
        done = outlast("collect", "db3", "db2", "db1", "--sudo", "--out", str(out), "--json")
    finally:
        outlast("down", "--lab=theirs")
    assert done.code == 0, done.err
    assert list(done.json["hosts"]) == ["db1", "db3", "db2"]
    assert "\n192.0.2.100 db-vip\n" in (out / "hosts").read_text()
    assert not [path for path in out.rglob("*") if path.is_file() and "example-" in path.read_text()]
    for path in EXAMPLE.glob("db?/**/*"):
        if path.is_file() and path.suffix != ".preset":
            copy = (out / path.relative_to(EXAMPLE)).read_text()
            assert re.sub(r"pw\w{30}", "", copy) == re.sub(r"example-\w+", "", path.read_text())
    drill = outlast("drill", "primary-power-off", "--system", str(out), "--json", timeout_s=300)
    assert (drill.code, drill.json["verdict"]) == (0, "pass"), drill.err

"""The soak command refuses invalid input before it creates anything."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.frontends.cli.main import run


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--duration", "30"], "--duration: must be at least 60 s"),
        (["--duration", "soon"], "not a duration"),
        (["--failover-interval", "2"], "--failover-interval"),
        (["--system", "patroni", "--config", "x.yaml"], "are synonyms"),
        (["--lab", "x", "--profile", "fast"], "--lab uses a running cluster"),
        (["--lab", "x", "--set", "sync=off"], "--lab uses a running cluster"),
        (["--lab", "x", "--with", "monitoring"], "--with applies to a new lab"),
        (["--with", "monitoring", "--set", "tls=on"], "monitoring is not supported with tls=on"),
        (["--system", "nonsense"], "nonsense"),
        (["--set", "nonsense=1"], "nonsense"),
        (["--lab", "nowhere"], "lab nowhere does not exist"),
        (["--set", "duration=5s"], "cannot be overridden in a soak"),
        (["--set", "checks.nonsense=5"], "unknown check nonsense"),
        (["--set", "checks.replay_lag_s=fast"], "checks.replay_lag_s"),
        (["--set", "checks.read_errors=0.5"], "must be a whole number"),
        (["--system", "etcd"], "etcd has no PostgreSQL servers"),
        (["--system", "streaming", "--set", "nodes=[a, {name: b, role: read-only}]"], "no node to promote"),
    ],
)
def test_bad_usage_is_refused_by_name_and_nothing_is_made(
    words: list[str], said: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    logs = tmp_path / "logs"
    assert run(["soak", "--log-dir", str(logs), *words]) == 64
    assert said in capsys.readouterr().err
    assert not logs.exists()

"""A user's rule file is checked by Prometheus' own tool."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from skips import needs

from outlast._internal.base.errors import ConfigError
from outlast._internal.monitoring.rule_file import read_rule_file


@needs("promtool")
def test_an_invalid_rule_is_rejected_with_the_error_from_prometheus(tmp_path: Path) -> None:
    path = tmp_path / "rules.yml"
    path.write_text("groups: [{name: g, rules: [{alert: A, expr: 'up + ==  0'}]}]")
    with pytest.raises(ConfigError, match="unexpected"):
        read_rule_file(str(path))


@needs("promtool")
def test_prometheus_accepts_a_rewritten_duration_with_milliseconds(tmp_path: Path) -> None:
    path = tmp_path / "rules.yml"
    path.write_text("groups: [{name: g, limit: 2, rules: [{alert: A, expr: up == 0, for: 500ms}]}]")
    path.write_text(read_rule_file(str(path)).drilled)
    assert read_rule_file(str(path)).rules[0].for_s == 0.5


@pytest.mark.parametrize(("offset", "drilled"), [("2s", "2s"), ("1m", "5s")])
def test_a_group_keeps_its_settings(
    offset: str, drilled: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The promtool of Debian 12 does not know a group's labels or query_offset.
    monkeypatch.setattr("outlast._internal.monitoring.rule_file.missing", lambda _name: "not installed")
    settings = {"labels": {"team": "db"}, "limit": 2, "query_offset": offset}
    path = tmp_path / "rules.yml"
    path.write_text(
        json.dumps({"groups": [{"name": "g", "rules": [{"alert": "A", "expr": "up"}], **settings}]})
    )
    (group,) = json.loads(read_rule_file(str(path)).drilled)["groups"]
    assert {key: group.get(key) for key in settings} == {**settings, "query_offset": drilled}

"""A user's rule file is checked by Prometheus' own tool."""

from __future__ import annotations

from pathlib import Path

import pytest
from skips import needs

from outlast.errors import ConfigError
from outlast.plugins.monitoring.rule_file import read_rule_file


@needs("promtool")
def test_an_invalid_rule_is_rejected_with_the_error_from_prometheus(tmp_path: Path) -> None:
    path = tmp_path / "rules.yml"
    path.write_text("groups: [{name: g, rules: [{alert: A, expr: 'up + ==  0'}]}]")
    with pytest.raises(ConfigError, match="unexpected"):
        read_rule_file(str(path))

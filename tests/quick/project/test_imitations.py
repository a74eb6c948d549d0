"""The page of imitations names files that exist."""

import re

from checkout import CHECKOUT

PAGE = (CHECKOUT / "docs/contributing/imitations.md").read_text()
ROWS = [line.split(" | ") for line in PAGE.splitlines() if line.startswith("| ") and "`" in line]


def test_each_imitation_is_in_the_source():
    paths = [path for row in ROWS for path in re.findall(r"`(.+?)`", row[1])]
    assert len(paths) >= len(ROWS) > 0
    assert [path for path in paths if not (CHECKOUT / "src/outlast/_internal" / path).exists()] == []


def test_each_judge_exists():
    paths = re.findall(r"`(tests/.+?)`", PAGE)
    assert paths
    assert [path for path in paths if not (CHECKOUT / path).exists()] == []

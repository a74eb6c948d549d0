"""The commands of the manual work as written. tests/support/manual.py takes them from the pages.

These are the commands that need no lab.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from manual import (
    GUIDES,
    README,
    ExampleBlock,
    ExampleFile,
    ManualReader,
    commands,
    examples,
    is_offline,
)

WITH_OFFLINE_COMMANDS = [page for page in (README, *GUIDES.values()) if any(map(is_offline, commands(page)))]

pytestmark = pytest.mark.timeout(3600)


@pytest.mark.parametrize("page", WITH_OFFLINE_COMMANDS, ids=lambda page: page.stem)
def test_the_commands_that_need_no_lab_work(page: Path, tmp_path: Path) -> None:
    ManualReader(tmp_path).follow(
        step if isinstance(step, ExampleFile) else ExampleBlock(tuple(filter(is_offline, step.commands)))
        for step in examples(page)
    )

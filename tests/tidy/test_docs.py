"""The commands that the documentation shows are commands that there are, with options that they take."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import click
import pytest
from claims import CLAIMS, claimed
from usage import check_command

ROOT = Path(__file__).parents[2]
PAGES = tuple(
    str(path.relative_to(ROOT))
    for path in (ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md")))
    if re.search(r"^ {4}outlast ", path.read_text(), re.M)
)


def commands(page: str) -> list[list[str]]:
    """Return the words of every indented command line of a page, without its comment."""
    lines = re.findall(r"^ {4}outlast (.+)$", (ROOT / page).read_text(), re.M)
    return [shlex.split(line, comments=True) for line in lines]


@pytest.mark.parametrize("page", PAGES)
def test_every_command_of_a_page_can_be_given(page: str) -> None:
    lines = commands(page)
    assert lines
    for arguments in lines:
        check_command(arguments)


def test_every_line_of_ours_beside_others_words_can_be_given() -> None:
    """docs/words.md: what stands in code in the second column and begins with outlast, or with the manager's name."""
    rows = [
        row.split(" | ", 1)[1]
        for row in (ROOT / "docs/words.md").read_text().splitlines()
        if row.startswith("| `")
    ]
    lines = [line for row in rows for line in re.findall(r"`(outlast .+?)`", row)]
    assert len(rows) > 50 and len(lines) > len(rows) * 0.8
    for line in lines:
        check_command(shlex.split(line)[1:])


def test_each_drill_of_the_track_record_is_a_test() -> None:
    assert claimed()
    missing = claimed() - {claim.words for claim in CLAIMS}
    assert not missing, "add these to tests/support/claims.py, which make proof runs"


def test_a_command_that_there_is_not_is_seen() -> None:
    with pytest.raises(click.UsageError):
        check_command(["up", "--with", "nothing"])
    with pytest.raises(AssertionError):
        check_command(["nothing"])

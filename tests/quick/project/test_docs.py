"""The commands in the documentation exist and accept the options shown."""

from __future__ import annotations

import re
import shlex

import click
import pytest
from checkout import CHECKOUT
from claims import CLAIMS, CLOUDNATIVE_CLAIMS
from usage import check_command

from outlast._internal.experiments.suites.suite import load_suite
from outlast._internal.lab.interfaces.registry import system

PAGES = tuple(
    str(path.relative_to(CHECKOUT))
    for path in (CHECKOUT / "README.md", *sorted((CHECKOUT / "docs").rglob("*.md")))
    if re.search(r"^ {4}outlast ", path.read_text(), re.M)
)


def commands(page: str) -> list[list[str]]:
    """Return the words of every indented command line of a page, without its comment."""
    lines = re.findall(r"^ {4}outlast (.+)$", (CHECKOUT / page).read_text(), re.M)
    return [shlex.split(line, comments=True) for line in lines]


@pytest.mark.parametrize("page", PAGES)
def test_every_command_on_a_page_parses(page: str) -> None:
    lines = commands(page)
    assert lines
    for arguments in lines:
        check_command(arguments)


def test_every_command_in_a_table_of_equivalents_parses() -> None:
    tables = [
        page.read_text().partition("## Equivalent commands")[2] for page in (CHECKOUT / "docs").rglob("*.md")
    ]
    lines = re.findall(r"`outlast (.+?)`", "".join(tables))
    assert len(lines) > 20
    for line in lines:
        check_command(shlex.split(line))


def drills_with_weaknesses() -> set[str]:
    return {
        weakness.drill
        for name in ("patroni", "etcd", "pg_auto_failover")
        for weakness in system(name).weaknesses
    }


def track_record() -> list[str]:
    return re.findall(r"^\|.*`outlast (.+?)`", (CHECKOUT / "docs/concepts/track-record.md").read_text(), re.M)


@pytest.mark.parametrize("command", track_record())
def test_each_row_of_the_track_record_is_in_a_suite_or_has_a_claim(command: str) -> None:
    match command.split():
        case ["suite", suite, "--only", name]:
            assert name in {case.name for case in load_suite(suite).cases if case.expected}
        case ["drill", name] if name in load_suite("track-record").drills:
            assert name in drills_with_weaknesses()
        case _:
            claimed = {claim.words for claim in (*CLAIMS, *CLOUDNATIVE_CLAIMS)}
            assert command in claimed, "add it to tests/support/claims.py"


def test_every_weakness_in_the_suite_has_a_row_in_the_track_record() -> None:
    suite = load_suite("track-record")
    found = {case.name for case in suite.cases if case.expected}
    found |= set(suite.drills) & drills_with_weaknesses()
    assert found <= {command.split()[-1] for command in track_record()}


def test_an_invalid_command_is_detected() -> None:
    with pytest.raises(click.UsageError):
        check_command(["up", "--with", "nothing"])
    with pytest.raises(AssertionError):
        check_command(["nothing"])

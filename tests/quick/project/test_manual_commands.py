"""Every command in the README, the install page, the tutorial and the guides is run, or listed with a reason."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
from manual import (
    NOT_RUN,
    PAGES,
    ExampleBlock,
    ExampleFile,
    ManualReader,
    commands,
    examples,
    is_printed,
)
from usage import check_command

RUN = [command for page in PAGES for command in commands(page) if not command.startswith(tuple(NOT_RUN))]


def arguments(command: str) -> list[str]:
    return shlex.split(command.replace("\\\n", " "), comments=True)


def mentioned(text: str) -> list[str]:
    """Return the commands anywhere in a text: inline, in blocks of any kind, and in CI files."""
    found = re.findall(r"`(outlast [^`]+)`|^\s*(?:\$ )?(outlast .+)$", text.replace("\\\n", " "), re.M)
    jobs = re.findall(r"\{run: (.+)\}", text)
    return [inline or line for inline, line in found] + [f"outlast {job}" for job in jobs]


def is_run(command: str) -> bool:
    """Whether a test runs this command, possibly with more arguments."""
    start = arguments(command)
    return any(arguments(run)[: len(start)] == start for run in RUN)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_every_command_on_a_page_is_run_or_has_a_reason(page: Path) -> None:
    missing = [
        command
        for command in mentioned(page.read_text())
        if not is_run(command) and not command.startswith(tuple(NOT_RUN))
    ]
    assert missing == [], "put these in an sh block, or add them to NOT_RUN in tests/support/manual.py"


def test_a_command_that_no_test_runs_is_found() -> None:
    page = (
        "Try `outlast doctor` or `outlast reseed`.\n\n    $ outlast pause\n\n```bash\noutlast resume\n```\n"
    )
    missing = [command for command in mentioned(page) if not is_run(command)]
    assert missing == ["outlast reseed", "outlast pause", "outlast resume"]


def test_every_exception_is_on_a_page_and_has_a_reason() -> None:
    text = "".join(page.read_text() for page in PAGES)
    assert [command for command, reason in NOT_RUN.items() if command not in text or not reason] == []


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_the_commands_of_a_page_parse(page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """CI does not run the long commands, but it notices a renamed command or option."""
    monkeypatch.chdir(tmp_path)
    ManualReader(tmp_path).follow(step for step in examples(page) if isinstance(step, ExampleFile))
    assert commands(page)
    for command in commands(page):
        if command.startswith("outlast "):
            check_command(arguments(command)[1:])


@pytest.mark.parametrize(
    "block",
    [
        ExampleBlock(("false",)),
        ExampleBlock(("true  # exits with 1",)),
        ExampleBlock(("echo FAIL",), ("PASS",)),
    ],
)
def test_a_wrong_exit_code_or_output_is_found(block: ExampleBlock, tmp_path: Path) -> None:
    with pytest.raises(AssertionError):
        ManualReader(tmp_path).follow([block])


def test_expected_output_matches_any_figure() -> None:
    assert is_printed("Lost 2,410 writes in 3.5 s ... here", "Lost  7 writes in 12.0 s over here")
    assert not is_printed("Lost 2,410 writes", "Lost no writes")

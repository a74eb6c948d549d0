"""The lessons: every command in them can be given, and each question has its answer."""

from __future__ import annotations

import shlex

from program import outlast
from usage import check_command

from outlast.cli.tools.learn import lessons


def test_each_lesson_runs_commands_that_there_are_and_has_an_answer() -> None:
    known = lessons()
    assert len(known) == 5
    for lesson in known:
        assert 1 <= lesson["right"] <= len(lesson["answers"])
        check_command(["drill", *lesson["drill"]])
        check_command(shlex.split(lesson["next"])[1:])


def test_without_a_number_they_are_listed_and_a_wrong_one_is_refused() -> None:
    listed = outlast("learn")
    assert listed.code == 0
    assert all(lesson["title"] in listed.out for lesson in lessons())
    refused = outlast("learn", "9")
    assert refused.code == 64
    assert "a lesson from 1 to 5" in refused.err

"""Every lesson has valid commands and a correct answer."""

from __future__ import annotations

import shlex

from program import outlast
from usage import check_command

from outlast._internal.frontends.cli.tools.learn import lessons


def test_each_lesson_has_valid_commands_and_a_correct_answer() -> None:
    known = lessons()
    assert len(known) == 5
    for lesson in known:
        assert 1 <= lesson["right"] <= len(lesson["answers"])
        check_command(["drill", *lesson["drill"]])
        check_command(shlex.split(lesson["next"])[1:])


def test_learn_lists_the_lessons_and_rejects_an_unknown_number() -> None:
    listed = outlast("learn")
    assert listed.code == 0
    assert all(lesson["title"] in listed.out for lesson in lessons())
    refused = outlast("learn", "9")
    assert refused.code == 64
    assert "a lesson from 1 to 5" in refused.err

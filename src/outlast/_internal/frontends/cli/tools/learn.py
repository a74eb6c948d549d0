"""``outlast learn``: five lessons on high availability. In each, the user predicts a result and a drill shows it."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import click

from outlast._internal.base.config.document import read_document
from outlast._internal.base.errors import ConfigError
from outlast._internal.frontends.cli.output import say

FOLDER: Final = Path(__file__).parents[1] / "lessons"
WIDTH: Final = 80


def lessons() -> tuple[Mapping[str, Any], ...]:
    """Return the lessons in order."""
    return tuple(read_document(file).data for file in sorted(FOLDER.glob("*.yaml")))


@click.command()
@click.argument("number", type=int, required=False, metavar="[LESSON]")
def learn(number: int | None) -> int:
    """Take a lesson on high availability: predict what will happen, then watch a real cluster.

    Without LESSON, list the lessons. Each one takes about a minute.
    """
    known = lessons()
    if number is None:
        for count, lesson in enumerate(known, start=1):
            say(f"{count}  {lesson['title']}")
        say("\nStart with: outlast learn 1")
        return 0
    if not 1 <= number <= len(known):
        raise ConfigError(f"lesson {number} does not exist", hint=f"choose a lesson from 1 to {len(known)}")
    return _teach(number, known)


def _teach(number: int, known: tuple[Mapping[str, Any], ...]) -> int:
    lesson = known[number - 1]
    say(f"{number}. {lesson['title']}\n\n{_wrapped(lesson['text'])}\n\n{_wrapped(lesson['question'])}\n")
    for count, answer in enumerate(lesson["answers"], start=1):
        say(click.wrap_text(answer, WIDTH, f"  {count}  ", "     "))
    said = None
    if sys.stdin.isatty():
        said = click.prompt("\nYour prediction", type=click.IntRange(1, len(lesson["answers"])))
    words = ["drill", *lesson["drill"]]
    say(f"\noutlast {' '.join(words)}\n")
    # Imported here, because cli.main is the module that loads and runs this command.
    from outlast._internal.frontends.cli.main import run

    code = run(words)
    if code not in (0, 1):  # neither pass nor fail, so the drill has not answered the question
        return code
    right = lesson["right"]
    verdict = "" if said is None else "You were right. " if said == right else f"You answered {said}. "
    say(
        f"\n{verdict}The answer is {right}: {lesson['answers'][right - 1]}\n\n{_wrapped(lesson['explanation'])}"
    )
    say(f"\nCompare: {lesson['next']}")
    if number < len(known):
        say(f"Next:    outlast learn {number + 1}")
    return 0


def _wrapped(text: str) -> str:
    return click.wrap_text(text.strip(), WIDTH)


COMMANDS: Final = (learn,)

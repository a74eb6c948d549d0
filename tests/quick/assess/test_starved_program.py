"""A program is not failed for the CPU time that its other copies took."""

import asyncio
from dataclasses import make_dataclass
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from outlast._internal.assess.local_labs import LocalLabs
from outlast._internal.assess.program import noting_starved
from outlast._internal.assess.program_labs import ProgramLabs


@pytest.mark.parametrize(
    ("rule", "too_busy", "repeats"),
    [
        ("program-unlike-control", "CPU pressure 100%", [1, 1, 1]),
        ("program-sql-check", "CPU pressure 100%", [1, 1, 1]),
        ("program-unlike-control", "", []),
        ("program-retried-commit", "CPU pressure 100%", []),
    ],
)
async def test_only_a_finding_that_overload_can_cause_is_repeated_and_alone(rule, too_busy, repeats):
    running, at_once = [], []
    report = {"checks": [{"verdict": "fail", "cause": {"rule": rule}}], "lateness": {"too_busy": too_busy}}

    async def run(arguments):
        running.append(arguments)
        at_once.append(len(running))
        await asyncio.to_thread(list)  # lets the other runs start
        running.remove(arguments)
        return SimpleNamespace(document=report)

    labs = ProgramLabs(Mock())
    labs.executor = Mock(LocalLabs, jobs=None, run=run)
    await asyncio.gather(*(labs._faulted([name]) for name in "abc"))
    assert at_once == [1, 2, 3, *repeats]


def test_a_repeat_that_passes_still_names_the_run_that_failed():
    ended = make_dataclass("Ended", ["document"])
    repeat = ended({"verdict": "pass", "program": {"unchecked": []}})
    (doubt,) = noting_starved(repeat, ended({"store": "runs/first"})).document["program"]["unchecked"]
    assert "runs/first" in doubt

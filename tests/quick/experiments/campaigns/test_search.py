"""A search on a model cluster finds a planted defect sooner than chance would, and never reports a false one."""

from __future__ import annotations

import itertools
import random
import statistics
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from reports import run_of

from outlast._internal.base.config import TimelineEntry, WorkloadSpec, load_cluster, load_drill
from outlast._internal.experiments.campaigns.outcome import RunEnd
from outlast._internal.experiments.campaigns.search import Explorer, FaultSpace, Schedule, ScheduleSearch
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.findings import CheckResult

SPACE = FaultSpace(
    load_cluster("patroni"),
    WorkloadSpec(name="append"),
    tuple(
        TimelineEntry(at_s=3.0, fault=fault, on=target, heal=30.0)
        for fault in ("host_power_off", "host_frozen", "net_partition")
        for target in ("primary", "one-standby")
    ),
    30.0,
)


def modelled(schedule: Schedule) -> dict[str, Any]:
    """A standby is promoted after 20 s without a primary; a partition in the two seconds after that loses a write."""
    first = schedule[0]
    roles = [(0.0, "a", "primary"), (0.0, "b", "standby")]
    fails = False
    if first.on == "primary" and float(first.heal or 0) > 20:
        roles += [(4.0, "a", ""), (23.0, "b", "primary"), (35.0, "a", "standby")]
        fails = any(entry.fault == "net_partition" and 23 <= entry.at_s < 25 for entry in schedule)
    changes = [
        {"at_s": at_s, "node": node, "source": "node", "role": role, "state": ""}
        for at_s, node, role in roles
    ]
    return {"verdict": "fail" if fails else "pass", "transitions": changes}


def runs_needed(seed: int, *, guided: bool) -> int:
    explorer = Explorer(SPACE, random.Random(seed), guided=guided)
    for number in itertools.count(1):
        report = modelled(schedule := explorer.propose())
        if report["verdict"] == "fail":
            return number
        explorer.learn(schedule, report)
    raise AssertionError


def test_a_defect_between_two_states_is_found_sooner_than_by_chance() -> None:
    guided, drawn = (
        statistics.median(runs_needed(seed, guided=guided) for seed in range(10)) for guided in (True, False)
    )
    assert guided <= drawn / 2


class Partitions:
    """Runs that pass, except those with a partition."""

    places = 1

    def __init__(self, verdict: str) -> None:
        self._verdict = verdict

    async def run(self, words: Sequence[str]) -> RunEnd:
        is_cut = any(entry.fault == "net_partition" for entry in load_drill(words[1]).timeline)
        verdict = self._verdict if is_cut else "pass"
        return RunEnd(
            0, run_of("search", verdict, CheckResult("lost_writes", Verdict(verdict), "", 1)).to_document()
        )


@pytest.mark.parametrize(
    ("verdict", "keep_going", "runs", "found_in"),
    [("fail", False, 3, [3]), ("fail", True, 6, [3]), ("invalid", False, 6, [])],
)
async def test_only_a_failure_ends_a_search(
    verdict: str, keep_going: bool, runs: int, found_in: list[int], tmp_path: Path
) -> None:
    search = ScheduleSearch(
        Explorer(SPACE, random.Random(1), guided=True), Partitions(verdict), tmp_path, print
    )
    await search.run(1, 6, keep_going=keep_going)
    assert (search.runs, [failure.run for failure in search.failures.values()]) == (runs, found_in)
    assert search.passed < runs

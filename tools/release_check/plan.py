"""Lists the items of the release check, and the commands that run them."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import Literal

from outlast._internal.base.config import load_cluster, load_drill, split_overrides
from outlast._internal.base.config.loader import drill_names, drill_suites
from outlast._internal.base.registry import default_system
from outlast._internal.experiments.suites.definition import Suite, load_suite, suite_names
from outlast._internal.frontends.cli.tools.catalogue import ALERTS_DRILL

ROOT = Path(__file__).parents[2]
OUTLAST = str(Path(sys.executable).with_name("outlast"))
PYTEST = (sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider")
MANUAL_TESTS = "tests/nightly/project/test_manual.py"

MANAGERS = ("patroni", "pg_auto_failover", "repmgr", "pgpool")
ELSEWHERE = {"kubernetes": "its drills and its guide need Kubernetes nodes; run make test-kubernetes"}
"""Suites that this check cannot run, and why."""
GROWTH_SUITE, GROWTH_S = "raft-growth", 120
"""This suite takes three hours as shipped. It runs for two rounds of its faults, without its growth limits."""
ALONE_SUITES = ("drivers", "isolation", "raft-cascading", "raft-failure")
"""These keep every core busy, or have time limits that a second lab could break."""
ALONE_GUIDES = ("readme", "clean_clone", "assess", "failure-rates", "driver-settings", "ready-made-labs")
"""These start several labs themselves, or run one of those suites."""

OPTIONS = {
    "minor-upgrade": ("--bin=patroni=/usr/bin/patroni", "--set=version=15"),  # from `make systems`
    "failover": ("--profile=fast",),  # Patroni's default ttl can miss the 30 s that these two suites allow
    "integration": ("--profile=fast",),
    ALERTS_DRILL: ("--system=patroni-3dcs", "--profile=fast"),  # a cluster on which every alert can fire
    GROWTH_SUITE: (f"--duration={GROWTH_S}s", "--set=checks={outage_s: 15s}"),
}
"""Suites and drills that do not run with their defaults. The summary lists them."""
OUTSIDE_SUITE = ("minor-upgrade",)
"""Drills whose options do not suit the rest of their suite."""
MAY_SKIP = frozenset(f"suite/patroni/citus-{test}" for test in ("coordinator", "worker", "lost-worker"))
"""These need Citus, which Debian does not package. Any other skip fails the check."""

WHOLE_SUITE_TESTS_MAX = 15
PART_TESTS = 4
"""A longer suite runs in parts of this size, so that an interruption loses little."""
LAB_S = 25.0
"""A rough time to start a lab, judge a run and remove the lab."""


@dataclass(frozen=True)
class Item:
    """One thing that gets a result.

    Attributes:
        target: The name of the suite, drill, manager or pytest test.
        estimate_s: Decides the order and the timeout.
        test: The name of the test within a suite.
        drill: The shipped drill that this item runs on its default cluster, if any.
    """

    kind: Literal["suite", "drill", "assess", "guide"]
    target: str
    estimate_s: float
    alone: bool = False
    test: str = ""
    drill: str = ""

    @property
    def name(self) -> str:
        """The name by which the item is selected and stored."""
        target = self.target.rstrip("]").rpartition("[")[2].removeprefix("test_")
        return "/".join(filter(None, (self.kind, target, self.test)))


def product_items() -> list[Item]:
    """Return the suites' tests, the drills that no suite runs on their default cluster, and the assessments."""
    items = [item for name in suite_names() if name not in ELSEWHERE for item in _tests(load_suite(name))]
    items = [item for item in items if item.test not in OUTSIDE_SUITE]
    covered = {item.drill for item in items}.union(*(drill_suites()[name] for name in ELSEWHERE))
    items += [
        Item("drill", name, load_drill(name).duration_s + LAB_S, drill=name)
        for name in drill_names()
        if name not in covered
    ]
    items.append(Item("drill", ALERTS_DRILL, 300, alone=True))
    return items + [Item("assess", manager, 600, alone=True) for manager in MANAGERS]


def _tests(suite: Suite) -> Iterator[Item]:
    def item(test: str, estimate_s: float, drill: str = "") -> Item:
        return Item("suite", suite.name, estimate_s, suite.name in ALONE_SUITES, test, drill)

    for check in suite.checks:
        yield item(check.name, 15 + LAB_S * bool(check.settings))
    for name in suite.drills:
        drill = load_drill(name)
        preset = drill.cluster.preset or default_system()
        default = load_cluster(preset, needs=drill.cluster)
        is_default = default == load_cluster(suite.system or preset, suite.settings, needs=drill.cluster)
        duration_s = GROWTH_S if suite.name == GROWTH_SUITE else drill.duration_s
        yield item(name, duration_s + LAB_S, name if is_default else "")
    for case in suite.cases:
        yield item(case.name, load_drill(case.drill, split_overrides(case.sets)[1]).duration_s + LAB_S)


def guide_items() -> list[Item]:
    """Return the tests that follow a page of the manual from top to bottom."""
    arguments = [*PYTEST, "--collect-only", "-m", "slow", MANUAL_TESTS]
    done = subprocess.run(arguments, cwd=ROOT, capture_output=True, text=True, timeout=300, check=False)
    tests = [line.split("::")[1] for line in done.stdout.splitlines() if line.startswith(f"{MANUAL_TESTS}::")]
    if done.returncode or not tests:
        raise SystemExit(f"cannot list the tests of {MANUAL_TESTS}:\n{done.stdout}{done.stderr}")
    alone = {test for test in tests if any(page in test for page in ALONE_GUIDES)}
    return [Item("guide", test, 600 if test in alone else 150, test in alone) for test in tests]


def batches(items: Sequence[Item]) -> list[list[Item]]:
    """Group the items that one command runs. The longest batch comes first."""
    found = []
    for _, group in groupby(items, lambda item: (item.kind, item.target)):
        tests = list(group)
        size = len(tests) if len(tests) <= WHOLE_SUITE_TESTS_MAX else PART_TESTS
        found += [tests[start : start + size] for start in range(0, len(tests), size)]
    return sorted(found, key=lambda batch: -sum(item.estimate_s for item in batch))


def command(batch: Sequence[Item], junit: Path) -> list[str]:
    """Return the command that runs a batch."""
    kind, target = batch[0].kind, batch[0].target
    if kind == "guide":
        return [*PYTEST, f"{MANUAL_TESTS}::{target}", f"--junitxml={junit}"]
    arguments = [OUTLAST, kind, target, "--json", *OPTIONS.get(target, ())]
    if kind == "assess":
        arguments += ["--profile=fast", "--set=sync=off", "--budget=45m"]
    if kind == "suite":
        arguments += ["--only", ",".join(item.test for item in batch)]
    return arguments

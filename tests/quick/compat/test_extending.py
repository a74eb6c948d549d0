"""Extensions written as the manual of 0.3.0 showed still work. (Its fault and workload also run in tests/nightly.)"""

from __future__ import annotations

import re
from itertools import islice
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any, cast

import pytest
from checkout import CHECKOUT
from released_extensions import released_extension

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.config.choices import route_names
from outlast._internal.drill.run.checks import Terms, make_checkers
from outlast._internal.drill.run.plan import make_plan
from outlast._internal.drill.workloads.base import Options, with_defaults
from outlast._internal.experiments.suites.suite import Stage
from outlast._internal.frontends.cli.options import route_option
from outlast._internal.lab.interfaces.base import CAPABILITIES, ClusterView, NodeView, Role
from outlast._internal.lab.routes.registry import ROUTES
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.linearizable import models

DOCS = CHECKOUT / "docs"


def test_the_checker_and_the_model_of_the_page_judge_their_histories() -> None:
    try:
        with released_extension("checker") as page:
            assert (page.fine.verdict, page.finding.verdict) == (Verdict.PASS, Verdict.FAIL)
    finally:
        models.MODELS.pop("dispenser", None)


def test_the_route_of_the_page_leads_to_one_server_only() -> None:
    with released_extension("route") as page:
        spec = load_cluster("patroni")
        writes, reads = page.OneAddressRoute().views(spec, {})
    assert writes.name == "one-address-primary" and reads.name == "one-address-standby"
    assert spec.primary().address in writes.dsn
    assert not any(node.address in writes.dsn for node in spec.nodes if node.name != spec.primary().name)


def test_a_routes_name_is_known_to_drills_and_to_the_command_line() -> None:
    import click

    probe = click.Command("probe", params=[])
    route_option(probe)
    (choice,) = (one.type for one in probe.params)
    assert isinstance(choice, click.Choice)
    assert set(choice.choices) == set(route_names()) >= set(ROUTES)


def test_the_workload_of_the_page_yields_ops_that_a_seed_repeats() -> None:
    with released_extension("workload") as page:
        notes = page.Notes()
        options = Options(params=with_defaults(notes, {"length": 7}))
        first, again = (list(islice(notes.generator(3, Random(1), options), 5)) for _ in range(2))
    assert first == again
    assert len({call.value for call in first}) == 5
    assert all(len(call.params) == 2 and len(call.params[1]) == 7 for call in first)


def test_the_drill_of_the_page_can_be_planned_and_judged(tmp_path: Path) -> None:
    path = tmp_path / "short-pauses.yaml"
    path.write_text(
        re.findall(r"```yaml[^\n]*\n(.*?)```", (DOCS / "guides/write-a-drill.md").read_text(), re.DOTALL)[0]
    )
    drill = load_drill(str(path))
    assert [step.at_s for step in make_plan(drill)] == [2.0, 8.0]
    assert make_checkers(Terms(drill, 30.0, 2, {}))


@pytest.mark.parametrize("primaries, verdict", [(1, Verdict.PASS), (2, Verdict.FAIL), (0, Verdict.FAIL)])
async def test_the_check_of_the_page_counts_primaries(primaries: int, verdict: Verdict) -> None:
    roles = [Role.PRIMARY] * primaries + [Role.STANDBY] * (3 - primaries)
    nodes = tuple(NodeView(f"n{at}", role, "", 1, None, "", True) for at, role in enumerate(roles))

    async def view() -> ClusterView:
        return ClusterView(True, None, nodes)

    with released_extension("drill") as page:
        (check,) = page.CHECKS
        assert set(check.needs) <= set(CAPABILITIES)
        (finding,) = await check.run(Stage(cast(Any, SimpleNamespace(view=view)), 1, lambda _words: None))
    assert finding.verdict is verdict

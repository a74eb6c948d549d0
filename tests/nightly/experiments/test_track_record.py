"""The track record selects one system's drills; etcd's need disks that can lose power."""

from __future__ import annotations

from unittest.mock import AsyncMock, patch

import pytest
from skips import unless

from outlast._internal.base.errors import UnavailableError
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.experiments.suites.labs import SuiteLabs
from outlast._internal.experiments.suites.suite import (
    load_suite,
    run_suite,
)
from outlast._internal.lab.hosts import disks
from outlast._internal.results.report.suite_report import SkippedReport

pytestmark = unless(disks.unavailable())


@pytest.mark.parametrize(
    ("system", "some"),
    [
        ("patroni", {"unconfirmed-wal", "sync-wait-cancelled", "async-partition"}),
        ("etcd", {"lone-member-power-loss", "lone-member-power-loss-control"}),
        ("repmgr", {"witness-sees-primary", "repmgr-ignores-witness"}),
    ],
)
async def test_the_track_record_of_one_system_leaves_out_the_others_weaknesses(
    system: str, some: set[str]
) -> None:
    asked = AsyncMock(side_effect=UnavailableError("it would run"))
    with patch.object(SuiteLabs, "cluster", asked):
        report = await run_suite(load_suite("track-record"), RunRequest(seed=1, system=system))
    reasons = {member.drill: member.reason for member in report.members if isinstance(member, SkippedReport)}
    assert some <= {name for name, reason in reasons.items() if reason == "it would run"}
    assert reasons["balancer-loses-primary"] == "this test applies only to pgpool"
    assert {call.args[0].system for call in asked.call_args_list} == {system}

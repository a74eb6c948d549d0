"""A drill that passes has measured every figure."""

from __future__ import annotations

from typing import Any

import pytest

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.results.checkers.base import Verdict

pytestmark = pytest.mark.lab


@pytest.mark.alone
async def test_a_killed_server_loses_nothing_and_every_figure_is_measured(run: Any) -> None:
    outcome = await run()
    assert outcome.verdict is Verdict.PASS, outcome.document.findings
    document = outcome.report().to_document()
    assert document["acked_lost"] == 0
    assert document["acked"] > 100
    assert document["two_writers_s"] == 0
    assert document["replicas_equal"] is True
    assert 0.05 < document["outage_s"] < 20
    assert document["faults"][0]["effective"] is True
    assert document["faults"][0]["healed_s"] is not None
    assert document["faults"][0]["at_s"] - document["faults"][0]["planned_s"] < scaled(0.5)

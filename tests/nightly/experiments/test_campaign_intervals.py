"""A campaign's confidence interval holds the true failure rate as often as it claims."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from tests.quick.experiments.campaigns.test_campaign import Simulated, stored

from outlast._internal.experiments.campaigns.campaign import Campaign, Until
from outlast._internal.results.report.campaign_report import campaign_report
from outlast._internal.results.report.statistics import wilson


async def test_the_planted_rate_is_within_the_interval_of_95_in_100_campaigns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "fsync", lambda _file: None)  # 6,000 of them would prove nothing
    held = 0
    for seed in range(100):
        store = stored(tmp_path / str(seed), seed=1000 * seed)
        await Campaign(store, Simulated(0.2), Until(60), lambda _text: None).run()
        [cell] = campaign_report(store).cells
        low, high = wilson(cell.failed, cell.counted)
        held += low <= 0.2 <= high
    assert held >= 95

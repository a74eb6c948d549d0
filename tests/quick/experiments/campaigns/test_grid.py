"""Combinations of settings, and samples of them."""

from __future__ import annotations

from collections import Counter

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.experiments.campaigns.grid import grid

MILLIONS = ["patroni.ttl=20..1019", "patroni.primary_start_timeout=0..999", "sync=on,off"]


def test_lists_and_ranges_are_combined() -> None:
    fixed, cells = grid(["nodes=2..3", "sync=on, off,on", "services=[a,b]"])
    assert fixed == ("services=[a,b]",)
    assert cells == tuple((f"nodes={nodes}", f"sync={sync}") for nodes in (2, 3) for sync in ("on", "off"))


def test_a_sample_covers_every_axis_evenly_and_can_be_drawn_again() -> None:
    _fixed, cells = grid(MILLIONS, draw=10)
    assert [cell[0] for cell in cells] == [f"patroni.ttl={ttl}" for ttl in range(70, 1000, 100)]
    assert Counter(cell[2] for cell in cells) == {"sync=on": 5, "sync=off": 5}
    assert grid(MILLIONS, draw=10)[1] == cells


@pytest.mark.parametrize(("draw", "cells"), [(1, 1), (7, 7), (9, 8)])
def test_no_cell_is_drawn_twice(draw: int, cells: int) -> None:
    drawn = grid(["sync=on,off", "fsync=on,off", "watchdog=on,off"], draw=draw)[1]
    assert len(drawn) == len(set(drawn)) == cells


@pytest.mark.parametrize(
    ("sets", "words"), [(MILLIONS, "too many combinations: 2000000"), (["nodes=5..3"], "empty")]
)
def test_an_oversized_or_empty_grid_is_rejected(sets: list[str], words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        grid(sets)

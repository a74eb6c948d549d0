"""Members whose state advances on its own, as with retention, are compared at the same position."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from itertools import count
from typing import Any

from histories import content

from outlast._internal.drill.workloads.routed_final_read import read_contents
from outlast._internal.results.history.history import NodeContent


def read(second: Callable[[int], NodeContent]) -> list[NodeContent | None]:
    """Read n1, which is at 101, and n2, which answers by how often it has been asked."""
    asked = count()

    class Two:
        async def content(self, node: str, position: int) -> NodeContent:
            return content(node, 101, "after") if node == "n1" else second(next(asked))

    two: Any = Two()
    return asyncio.run(read_contents(two, ["n1", "n2"], 100))


def test_an_entry_applied_between_two_reads_is_not_a_difference() -> None:
    found = read(lambda asked: content("n2", 101, "after") if asked else content("n2", 100, "before"))
    assert found == [content("n1", 101, "after"), content("n2", 101, "after")]


def test_a_difference_at_the_same_position_is_kept() -> None:
    found = read(lambda asked: content("n2", 101, "after" if asked else "wrong"))
    assert found[1] == content("n2", 101, "wrong")

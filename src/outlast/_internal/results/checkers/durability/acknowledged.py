"""Checks that some operation was acknowledged. Otherwise the run proves nothing, whatever the other checks report."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.durability.writes import nothing_acknowledged
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import Outcome


@dataclass(frozen=True, slots=True)
class Acknowledged:
    """Counts the acknowledged operations, by function and by node."""

    name: ClassVar[str] = "acknowledged"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the acknowledged operations. The verdict is ``invalid`` if there are none. O(n)."""
        ops = history.ops
        ok = ops.outcome_is(Outcome.OK)
        if not ok.any():
            return nothing_acknowledged(self.name)
        by_function = {name: int((ok & ops.f_is(name)).sum()) for name in ops.f_names}
        by_node = {name: int((ok & (ops.node == code)).sum()) for code, name in enumerate(ops.node_names)}
        said = ", ".join(f"{count} {name}" for name, count in by_function.items() if count)
        where = ", ".join(f"{count:,} on {name}" for name, count in by_node.items() if count)
        return Finding(
            self.name,
            Verdict.PASS,
            f"acknowledged operations: {said} ({where or 'on unknown nodes'})",
            value=int(ok.sum()),
        )

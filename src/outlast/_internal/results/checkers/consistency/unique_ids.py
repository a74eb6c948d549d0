"""Checks that no ID is issued twice. Source: Jepsen checker.clj, unique-ids."""

from __future__ import annotations

import json
from collections import defaultdict
from dataclasses import dataclass

from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.values import acked, nothing_to_judge, value_of
from outlast._internal.results.history.history import History


@dataclass(frozen=True, slots=True)
class UniqueIds:
    """Checks that no two acknowledged ``generate`` operations on the same key return the same ID."""

    @property
    def name(self) -> str:
        return "unique_ids"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the IDs that were issued more than once, ignoring the deadline."""
        ops = history.ops
        if (nothing := nothing_to_judge(self.name, ops)) is not None:
            return nothing
        holders: dict[tuple[int, str], list[int]] = defaultdict(list)
        for index in acked(ops, "generate").tolist():
            text = json.dumps(value_of(ops, index), sort_keys=True)
            holders[int(ops.key[index]), text].append(index)
        twice = [(text, members) for (_, text), members in holders.items() if len(members) > 1]
        if not twice:
            return Finding(self.name, Verdict.PASS, f"all {len(holders):,} IDs are unique", value=0, limit=0)
        evidence = tuple(
            Evidence(f"ID {text} was issued {len(members)} times", ops=tuple(members[:8]))
            for text, members in twice[:8]
        )
        return Finding(
            self.name,
            Verdict.FAIL,
            f"{plural(len(twice), 'ID was', 'IDs were')} issued more than once, including {twice[0][0]}",
            value=len(twice),
            limit=0,
            anomalies={"duplicate-id": len(twice)},
            evidence=evidence,
        )

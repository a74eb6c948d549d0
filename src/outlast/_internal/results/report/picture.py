"""Draws a run as a plain-text chart of the nodes' roles, the faults, and the committed and lost writes.

pg-node-1  PPPPPPPPP..............sssssss
pg-node-2  sssssssssssssssPPPPPPPPPPPPPPP
faults            ================
writes     #########      ###############
"""

from __future__ import annotations

from typing import Final

import numpy as np

from outlast._internal.results.checkers.availability.moments import held_until_ns
from outlast._internal.results.checkers.durability.writes import missing_writes, seconds_in
from outlast._internal.results.history.access import BOOKKEEPING_FUNCTIONS, reads, with_function
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NEVER, Outcome
from outlast._internal.results.report.nodes import node_names, stretches

WIDTH: Final = 64
SIGNS: Final = {"primary": "P", "standby": "s"}
UNSEEN: Final = "."
LEGEND: Final = "P primary  s standby  . unreachable  = fault  # committed  ! lost"
_LEADER_SIGNS: Final = {"primary": "L", "standby": "f"}
_LEADER_LEGEND: Final = LEGEND.replace("P primary  s standby", "L leader  f follower")


def picture(history: History, width: int = WIDTH, *, has_leader: bool = False) -> tuple[str, ...]:
    """Return the lines of the chart, or () if no operation completed.

    The chart spans the entire workload, even if the clients hang. Each column covers an interval of time, and shows
    the nodes' roles at the end of that interval. If any write in the interval was lost, the column shows the loss.

    Args:
        width: The number of columns after each line's label.
        has_leader: Whether to call the roles leader and follower.
    """
    ops = history.ops
    done = ops.complete_ns != NEVER
    if not done.any():
        return ()
    start_ns, end_ns = history.start_ns, max(history.end_ns, int(ops.complete_ns[done].max()))

    def columns(at_ns: I64) -> I64:
        return np.clip((at_ns - start_ns) * width // max(1, end_ns - start_ns), 0, width - 1)

    acknowledged = done & ops.outcome_is(Outcome.OK) & ~with_function(ops, *BOOKKEEPING_FUNCTIONS)
    # prefer to chart only writes, because reads may continue during an outage
    if (written := acknowledged & ~reads(ops)).any():
        acknowledged = written
    writes, faults = np.full(width, " "), np.full(width, " ")
    writes[columns(ops.complete_ns[acknowledged])] = "#"
    for _, missing in missing_writes(history):
        writes[columns(ops.complete_ns[acknowledged & missing])] = "!"
    for fault in history.faults:
        first, last = columns(np.array([fault.started_ns, held_until_ns(fault) or end_ns]))
        faults[first : last + 1] = "="
    end_s = seconds_in(history, end_ns)
    signs, legend = (_LEADER_SIGNS, _LEADER_LEGEND) if has_leader else (SIGNS, LEGEND)
    lanes = {name: _roles(history, name, end_s, width, signs) for name in node_names(history)}
    lanes |= {"faults": "".join(faults), "writes": "".join(writes), "": f"0 s{f'{end_s:.0f} s':>{width - 3}}"}
    wide = max(map(len, lanes))
    return (*(f"{name:<{wide}}  {lane}".rstrip() for name, lane in lanes.items()), f"{'':<{wide}}  {legend}")


def _roles(history: History, node: str, end_s: float, width: int, signs: dict[str, str]) -> str:
    story = stretches(history, node, end_s)
    ends = ((column + 1) * end_s / width for column in range(width))
    roles = (next((part.role for part in story if part.start_s < at_s <= part.end_s), "") for at_s in ends)
    return "".join(signs.get(role, UNSEEN) for role in roles)

"""Runs of a user's program, built from the times of their events."""

from dataclasses import replace

import numpy as np
from histories import Row, Story, fault

from outlast._internal.results.checkers.availability.command import ENDED
from outlast._internal.results.history.op import Outcome
from outlast._internal.results.history.programs import ProgramRecord, commit_function

COMMITS = commit_function("command")


def during(*periods, every=0.25):
    return [at for start, end in periods for at in np.arange(start, end + every / 2, every).tolist()]


def program(
    orders=(), *, jobs=(), lost=(), reported=(), exits=(), crashes=(), faults=(5,), timeline=1, **record
):
    """Return a run of 30 s, from the times of its events. orders, jobs: surviving commits to these two tables."""
    kinds = {
        "orders": orders,
        "jobs": jobs,
        "lost": lost,
        "reported": reported,
        "exit": exits,
        "crash": crashes,
    }
    events = sorted((at, kind) for kind, times in kinds.items() for at in times)
    rows = [
        Row(value, at, 0, Outcome.FAIL if kind == "crash" else Outcome.OK)
        for value, (at, kind) in enumerate(events)
    ]
    history = Story(rows, faults=[*map(fault, faults)], end=30).history()
    ops = replace(
        history.ops,
        f_names=(COMMITS, "command", ENDED),
        f=np.array([{"reported": 1, "exit": 2, "crash": 2}.get(kind, 0) for _, kind in events], np.int16),
        key=np.array([kind == "jobs" for _, kind in events], np.int64),
    )
    survived = np.flatnonzero([kind in ("orders", "jobs") for _, kind in events])
    return replace(
        history,
        ops=ops,
        final=replace(history.final, values={COMMITS: survived}, timeline=timeline),
        programs=(
            ProgramRecord("command", tables=(("orders",), ("jobs",)), **{"is_measured": True} | record),
        ),
    )


ALWAYS, BEFORE = during((0, 30)), during((0, 5))
QUICK, SLOW, SHORT = BEFORE + during((10, 30)), BEFORE + during((19, 30)), BEFORE + during((10, 15))

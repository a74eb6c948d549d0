"""Reads the user's recovery objectives, and decides which data loss is within them."""

from __future__ import annotations

import re
from typing import Final

from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import parse_duration_s
from outlast._internal.results.history.assessment import RecoveryObjectives

BUDGET_S: Final = 600.0
"""The default time budget of an assessment, in seconds."""
_WRITES: Final = re.compile(r"(\d{1,18})\s*(?:writes?)?")


def read_objectives(rto_s: float | None, rpo: str | int | None) -> RecoveryObjectives:
    """Parse the objectives.

    In ``rpo``, a bare number counts writes, and a duration needs a unit. Raises ConfigError.
    """
    if rpo is None:
        return RecoveryObjectives(rto_s=rto_s)
    text = str(rpo).strip()
    if writes := _WRITES.fullmatch(text):
        return RecoveryObjectives(rto_s=rto_s, rpo_writes=int(writes[1]))
    try:
        rpo_s = parse_duration_s(text) if text[-1:].isalpha() else None
    except ValueError:
        rpo_s = None
    if rpo_s is None:
        raise ConfigError(
            f"{text[:40]!r} is neither a number of writes nor a duration",
            key="--rpo",
            hint="use 0 for no loss, 100 for 100 writes, or 5s for the last 5 seconds of writes",
        )
    # Treat 0 s as 0 writes. A single lost write spans no time, so it would otherwise satisfy an RPO of 0 s.
    if rpo_s == 0:
        return RecoveryObjectives(rto_s=rto_s, rpo_writes=0)
    return RecoveryObjectives(rto_s=rto_s, rpo_s=rpo_s)


def is_within_rpo(objectives: RecoveryObjectives, lost: int, window_s: float | None) -> bool:
    """Return whether the RPO allows the loss of ``lost`` writes that were acknowledged over ``window_s`` seconds."""
    if objectives.rpo_s is not None and window_s is not None:
        return window_s <= objectives.rpo_s
    return lost <= (objectives.rpo_writes or 0)

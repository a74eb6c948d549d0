"""Checks the replay lag of standbys, except while the cluster is recovering from a fault."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar

from outlast._internal.base.wording import plural, seconds_beside
from outlast._internal.results.checkers.availability.windows import recovery_windows
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import EVIDENCE_MAX, seconds_in
from outlast._internal.results.history.history import History


@dataclass(frozen=True, slots=True)
class ReplayLag:
    """Checks each standby's lag, as the primary reports it in ``pg_stat_replication.replay_lag``.

    Samples in a recovery window are ignored. A window lasts from the start of a fault until it is healed and
    the standbys are streaming within the limit again. It ends at most ``windows.SETTLE_MAX_S`` after the
    fault is healed.

    Attributes:
        limit: The limit in seconds.
    """

    limit: float

    name: ClassVar[str] = "replay_lag"

    def check(self, history: History, deadline: int) -> Finding:
        """Report the longest lag in seconds. The verdict is ``unknown`` without samples. O(faults · observations)."""
        windows = recovery_windows(history, self.limit)
        lags = [
            seen
            for seen in history.observations
            if seen.source == "replication" and seen.replay_lag_s is not None
        ]
        looks = [seen for seen in lags if not any(start <= seen.at_ns <= end for start, end in windows)]
        if not looks:
            return Finding(
                self.name,
                Verdict.UNKNOWN,
                "no standby was observed outside the recovery windows",
                limit=self.limit,
            )
        looks.sort(key=lambda seen: -(seen.replay_lag_s or 0.0))
        longest = looks[0].replay_lag_s or 0.0
        over = [seen for seen in looks if (seen.replay_lag_s or 0.0) > self.limit]
        said = (
            f"replay lag peaked at {seconds_beside(longest, self.limit)} on {looks[0].node}, excluding "
            f"{plural(len(windows), 'recovery window')}"
        )
        worst = max(lags, key=lambda seen: seen.replay_lag_s or 0.0)
        if (worst.replay_lag_s or 0.0) > max(longest, self.limit):
            said += f"; during recovery, {worst.node} was up to {worst.replay_lag_s:.1f} s behind"
        evidence = tuple(
            Evidence(
                f"{seen.node} was {seconds_beside(seen.replay_lag_s or 0.0, self.limit)} behind at "
                f"{seconds_in(history, seen.at_ns):.1f} s",
                (),
                {"node": seen.node, "at_s": round(seconds_in(history, seen.at_ns), 3)},
            )
            for seen in over[:EVIDENCE_MAX]
        )
        return Finding(
            self.name,
            Verdict.FAIL if over else Verdict.PASS,
            said,
            value=round(longest, 6),
            limit=self.limit,
            anomalies={"lag": len(over)} if over else {},
            evidence=evidence,
        )

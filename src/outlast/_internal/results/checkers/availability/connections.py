"""Measures for how long new connections could not commit.

The workload alone can miss such downtime, because one session that stays connected keeps its writes succeeding.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from typing import Final, NamedTuple

import numpy as np

from outlast._internal.base.documents import JSON
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import seconds_beside
from outlast._internal.results.checkers.availability.duties import paused_moments
from outlast._internal.results.checkers.availability.relapses import (
    Interruption,
    RequestTimes,
    find_interruptions,
)
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict, worst
from outlast._internal.results.checkers.durability.writes import seconds_in
from outlast._internal.results.history.connections import ConnectionAttempt
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import NEVER

NEW_CONNECTIONS: Final = "new_connections"
"""A key in the ``details`` of the outage check's first piece of evidence.

It is True if the check reports the downtime of new connections, and not that of the workload's sessions.
"""

SAME_OUTAGE_S: Final = 1.0
"""Two downtime figures count as the same outage if they differ by at most this many seconds.

One figure is for new connections, and the other is for the workload's sessions. For the same outage, the check
prefers the workload's figure, which is more precise.
"""

_READ_ONLY: Final = "25006"
_FINAL_ATTEMPTS: Final = 20
_RELAPSES_MIN: Final = 4
"""A proxy that has just started may cause fewer, because it uses every server until its first health check."""


class ConnectGap(NamedTuple):
    """A period in which no new connection committed.

    Attributes:
        ended: False if no new connection committed again.
        error: The most frequent error in the period, or "" if no attempt failed.
        relapses: How often new connections worked in the period, but too briefly to end it.
    """

    start_ns: int
    end_ns: int
    ended: bool
    error: str = ""
    relapses: int = 0

    @property
    def seconds(self) -> float:
        return round((self.end_ns - self.start_ns) / NS_PER_S, 6)


def unmeasured_reason(history: History) -> str:
    """Return why the run's attempts to open new connections cannot be used to measure downtime, or "" if they can."""
    attempts = history.connections
    if broken := [attempt for attempt in attempts if attempt.outcome == "probe-failed"]:
        return f"Outlast's connection probe failed: {broken[0].error}"
    if attempts and all(attempt.outcome != "committed" for attempt in attempts):
        return f"no new connection could commit at any time while the workload ran: {usual_error(attempts)}"
    return ""


def usual_error(attempts: Sequence[ConnectionAttempt]) -> str:
    """Return the most frequent error of some attempts, or ""."""
    errors = Counter(attempt.error for attempt in attempts if attempt.error)
    return errors.most_common(1)[0][0] if errors else ""


def longest_connect_gap(history: History) -> ConnectGap | None:
    """Return the longest period in which no new connection committed; None if that was not measured."""
    if not history.connections or unmeasured_reason(history):
        return None
    return max(_counted_gaps(history), key=lambda gap: gap.seconds)


def connect_interruptions(history: History) -> list[Interruption]:
    """Return the periods in which new connections had no steady service, in order."""
    gaps = _single_gaps(history)
    starts_ns = np.array([gap.start_ns for gap in gaps])
    ends_ns = np.array([gap.end_ns if gap.ended else NEVER for gap in gaps])
    failures = _times([attempt for attempt in history.connections if attempt.outcome != "committed"])
    successes = _times([attempt for attempt in history.connections if attempt.outcome == "committed"])
    return find_interruptions(history, starts_ns, ends_ns, failures, successes)


def _times(attempts: Sequence[ConnectionAttempt]) -> RequestTimes:
    return RequestTimes(
        np.array([attempt.start_ns for attempt in attempts], dtype=np.int64),
        np.array([attempt.end_ns for attempt in attempts], dtype=np.int64),
    )


def _counted_gaps(history: History) -> list[ConnectGap]:
    """Return the gaps between commits, and the outages that consist of several of them."""
    gaps = _single_gaps(history)
    for start_ns, end_ns, ended, relapses in connect_interruptions(history):
        if relapses:
            attempts = [attempt for attempt in history.connections if start_ns <= attempt.start_ns <= end_ns]
            gaps.append(ConnectGap(start_ns, end_ns, ended, usual_error(attempts), relapses))
    return gaps


def _single_gaps(history: History) -> list[ConnectGap]:
    """Return the gaps between committed connection attempts, from the first fault to the end of the workload.

    This period is also the one in which the workload's downtime is measured. An extra gap of zero length comes first,
    so that the list is never empty.
    """
    begin_ns = max(history.start_ns, min((fault.started_ns for fault in history.faults), default=0))
    return [ConnectGap(begin_ns, begin_ns, True)] + [
        gap._replace(start_ns=max(gap.start_ns, begin_ns))
        for gap in _gaps(history)
        if gap.end_ns > begin_ns and gap.start_ns < history.end_ns
    ]


def _gaps(history: History) -> Iterator[ConnectGap]:
    """Yield the gap before each connection attempt that committed, and an open gap if the last attempts failed.

    A gap starts with the first attempt after the earlier commit, and runs to the later commit. Connecting may have
    become possible just after the last failed attempt started. The gap is therefore shortened by the time from the
    start of that attempt to the start of the successful one.
    """
    failed: list[ConnectionAttempt] = []
    committed_ns = 0
    pauses = [ConnectionAttempt(at_ns, at_ns, "committed") for at_ns in paused_moments(history)]
    for attempt in sorted([*history.connections, *pauses], key=lambda attempt: attempt.start_ns):
        if attempt.outcome == "committed":
            first, last = (failed[0], failed[-1]) if failed else (attempt, attempt)
            end_ns = attempt.end_ns - (attempt.start_ns - last.start_ns)
            yield ConnectGap(first.start_ns, end_ns, True, usual_error(failed))
            failed, committed_ns = [], attempt.end_ns
        elif attempt.start_ns >= committed_ns:
            failed.append(attempt)
    if failed:
        yield ConnectGap(
            failed[0].start_ns, min(failed[-1].end_ns, history.end_ns), False, usual_error(failed)
        )


def with_new_connections(writes: Finding, history: History, limit: float | None) -> Finding:
    """Return the workload's downtime finding (``writes``), updated if new connections were down for longer."""
    if not history.connections or writes.verdict is Verdict.INVALID:
        return writes
    if reason := unmeasured_reason(history):
        return _undecided(writes, reason)
    gaps = _counted_gaps(history)
    gap, finding = max(gaps, key=lambda gap: gap.seconds), writes
    is_too_long = limit is not None and gap.seconds > limit
    is_longer = isinstance(writes.value, int | float) and gap.seconds > writes.value + SAME_OUTAGE_S
    if is_longer or (is_too_long and writes.verdict is not Verdict.FAIL):
        still = "" if gap.ended else ", and still could not when the workload ended"
        finding = replace(
            writes,
            verdict=Verdict.FAIL if is_too_long else writes.verdict,
            summary=f"new connections could not commit for {seconds_beside(gap.seconds, limit)}{still}; "
            f"in the workload's sessions: {writes.summary}",
            value=gap.seconds,
            evidence=(_evidence(gap, history), *writes.evidence),
        )
    if finding.verdict is Verdict.PASS and not all(gap.ended for gap in gaps):
        return _undecided(finding, "the full length of the last outage of new connections is unknown")
    if finding.verdict is Verdict.PASS and _still_reach_standbys(history.connections):
        return _undecided(
            finding, "in the end, new connections reached the primary and a read-only server in turn"
        )
    return finding


def _still_reach_standbys(attempts: Sequence[ConnectionAttempt]) -> bool:
    """Return whether commits and read-only errors alternate to the end, as behind a proxy that checks no role."""
    last = attempts[-_FINAL_ATTEMPTS:]
    relapses = [
        earlier.outcome == "committed" and later.sqlstate == _READ_ONLY for earlier, later in pairwise(last)
    ]
    return sum(relapses) >= _RELAPSES_MIN and any(relapses[-_FINAL_ATTEMPTS // 4 :])


def _undecided(finding: Finding, reason: str) -> Finding:
    verdict = worst((finding.verdict, Verdict.UNKNOWN))
    return replace(finding, verdict=verdict, summary=f"{finding.summary}; {reason}")


def _evidence(gap: ConnectGap, history: History) -> Evidence:
    from_s, until_s = (round(seconds_in(history, at_ns), 6) for at_ns in (gap.start_ns, gap.end_ns))
    what = "new connections kept failing" if gap.relapses else "no new connection could commit"
    message = f"{what} from {from_s:.1f} s to {until_s:.1f} s"
    details: dict[str, JSON] = {
        NEW_CONNECTIONS: True,
        "ended": gap.ended,
        "from_s": from_s,
        "until_s": until_s,
        "error": gap.error or None,
    }
    return Evidence(f"{message}: {gap.error}" if gap.error else message, (), details)

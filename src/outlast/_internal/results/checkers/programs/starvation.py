"""Finds the requests that failed for lack of a CPU, and marks a check that such waits have spoiled."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.overload import TOO_BUSY
from outlast._internal.results.checkers.programs.backlog import queued_requests, were_slow_too
from outlast._internal.results.history.comparison import STARVED_SHARE
from outlast._internal.results.history.http import TIMEOUT, requests_to
from outlast._internal.results.history.op import I64, NEVER, Mask, Ops, Outcome
from outlast._internal.results.history.programs import ProgramRecord
from outlast._internal.results.history.steady_state import SteadyState

_LOG_DELAY_NS: Final = 3 * NS_PER_S
"""How long an error may take to be read from a server's log."""


def invalidate_as_starved(finding: Finding, measured: str) -> Finding:
    summary = f"{TOO_BUSY} ({measured}): {finding.summary}"
    return replace(finding, verdict=Verdict.INVALID, summary=summary, obstacle="overload", cause=None)


def starved_requests(ops: Ops, record: ProgramRecord) -> Mask:
    """Return the mask of the requests that timed out or met a conflict while the program mostly waited for a CPU."""
    is_starved = np.zeros(len(ops), np.bool_)
    state = record.steady_state
    if state is None:
        return is_starved
    took_ns = ops.complete_ns - ops.invoke_ns
    rejected = []
    for key in range(len(record.requests)):
        for request, answers in _failed_among_answers(ops, requests_to(ops, record.workload, key), state):
            error = ops.error_text(request) or ""
            if error == TIMEOUT:
                is_starved[request] = were_slow_too(took_ns, answers, request)
            elif error.startswith("HTTP"):
                rejected.append(request)
    is_starved[_match_conflicts(ops, rejected, state)] = True
    for request in np.flatnonzero(queued_requests(ops, record)).tolist():
        share = state.cpu_wait_share(int(ops.invoke_ns[request]), int(ops.complete_ns[request]))
        is_starved[request] |= share > STARVED_SHARE
    return is_starved


def _failed_among_answers(ops: Ops, sent: I64, state: SteadyState) -> Iterator[tuple[int, I64]]:
    """Yield each request that failed while the program was starved but its URL still worked, with those answers."""
    is_ok = ops.outcome_is(Outcome.OK)[sent]
    answered = sent[is_ok]
    answered = answered[np.argsort(ops.complete_ns[answered])]
    answered_ns = ops.complete_ns[answered]
    for request in sent[~is_ok & (ops.complete_ns[sent] != NEVER)].tolist():
        period_ns = int(ops.invoke_ns[request]) - NS_PER_S, int(ops.complete_ns[request])
        first, last = np.searchsorted(answered_ns, period_ns)
        if first < last and state.cpu_wait_share(*period_ns) > STARVED_SHARE:
            yield request, answered[first:last]


def _match_conflicts(ops: Ops, requests: list[int], state: SteadyState) -> list[int]:
    """Return the requests during which a server logged a conflict. Each conflict accounts for only one.

    Slow requests overlap, so they conflict where quick ones would not.
    """
    unmatched_ns = list(state.conflicts_ns)
    matched = []
    for request in sorted(requests, reverse=True):
        latest = bisect_right(unmatched_ns, ops.complete_ns[request] + _LOG_DELAY_NS) - 1
        if latest >= 0 and unmatched_ns[latest] >= ops.invoke_ns[request]:
            del unmatched_ns[latest]
            matched.append(request)
    return matched

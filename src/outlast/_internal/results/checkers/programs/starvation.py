"""Finds the requests that timed out for lack of a CPU, and marks a check that such waits have spoiled."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

import numpy as np

from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.checkers.overload import TOO_BUSY
from outlast._internal.results.history.comparison import STARVED_SHARE
from outlast._internal.results.history.http import TIMEOUT, requests_to
from outlast._internal.results.history.op import Mask, Ops, Outcome
from outlast._internal.results.history.programs import ProgramRecord

_SLOW_SHARE: Final = 0.25
"""An answer is slow if it took this share of the timeout."""


def invalidate_as_starved(finding: Finding, measured: str) -> Finding:
    summary = f"{TOO_BUSY} ({measured}): {finding.summary}"
    return replace(finding, verdict=Verdict.INVALID, summary=summary, obstacle="overload", cause=None)


def starved_timeouts(ops: Ops, record: ProgramRecord) -> Mask:
    """Return the mask of the requests that timed out while the program mostly waited for a CPU.

    The same URL must have given slow answers meanwhile. If it gave none, or quick ones, the request met something
    that hangs.
    """
    is_starved = np.zeros(len(ops), np.bool_)
    if record.steady_state is None:
        return is_starved
    took_ns = ops.complete_ns - ops.invoke_ns
    for key in range(len(record.requests)):
        sent = requests_to(ops, record.workload, key)
        answered = sent[ops.outcome_is(Outcome.OK)[sent]]
        answered = answered[np.argsort(ops.complete_ns[answered])]
        answered_ns = ops.complete_ns[answered]
        for request in sent[ops.error_is(TIMEOUT)[sent]]:
            period_ns = int(ops.invoke_ns[request]), int(ops.complete_ns[request])
            first, last = np.searchsorted(answered_ns, period_ns)
            if first < last and record.steady_state.cpu_wait_share(*period_ns) > STARVED_SHARE:
                usual_ns = np.median(took_ns[answered[first:last]])
                is_starved[request] = usual_ns > _SLOW_SHARE * took_ns[request]
    return is_starved

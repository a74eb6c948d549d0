"""Finds the requests that timed out in the queue of a program that was working.

Requests go on during an outage. A program with little spare capacity then answers each one after its client has left.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.programs.advice import BACKLOG
from outlast._internal.results.checkers.programs.diagnosis import cause_in_program
from outlast._internal.results.history.http import TIMEOUT, http_ops
from outlast._internal.results.history.op import I64, Mask, Ops, Outcome
from outlast._internal.results.history.programs import ProgramRecord, commit_function
from outlast._internal.results.history.steady_state import PartKind

_SLOW_SHARE: Final = 0.25
"""An answer is slow if it took this share of the timeout."""


def queued_requests(ops: Ops, record: ProgramRecord) -> Mask:
    """Return the mask of the requests that timed out while the program worked, but answered slowly or not at all."""
    is_request = http_ops(ops, record.workload)
    took_ns = ops.complete_ns - ops.invoke_ns
    answered = np.flatnonzero(is_request & ops.outcome_is(Outcome.OK))
    answered = answered[np.argsort(ops.complete_ns[answered])]
    answered_ns, work_ns = ops.complete_ns[answered], _work_ns(ops, record)
    is_queued = np.zeros(len(ops), np.bool_)
    for request in np.flatnonzero(is_request & ops.error_is(TIMEOUT)).tolist():
        period_ns = ops.invoke_ns[request], ops.complete_ns[request]
        first_work, last_work = np.searchsorted(work_ns, period_ns)
        first, last = np.searchsorted(answered_ns, period_ns)
        is_slow = first == last or were_slow_too(took_ns, answered[first:last], request)
        is_queued[request] = first_work < last_work and is_slow
    return is_queued


def were_slow_too(took_ns: I64, answers: I64, timed_out: int) -> bool:
    """Return whether the answers during a timeout were slow. If not, that request met something that hangs."""
    return bool(np.median(took_ns[answers]) > _SLOW_SHARE * took_ns[timed_out])


def backlog_cause(record: ProgramRecord, count: int) -> Cause:
    sentence = f"Your program resumed its work in time, but {count:,} requests timed out behind others that piled up."
    return cause_in_program(record, "program-slow-to-recover", sentence, permanent=False, advised=BACKLOG)


def _work_ns(ops: Ops, record: ProgramRecord) -> I64:
    """Return when the requests' changes were committed. If none are known, return when the program ran queries."""
    return _commits_ns(ops, record) if record.request_changes else _queries_ns(record)


def _commits_ns(ops: Ops, record: ProgramRecord) -> I64:
    caused = {change for _, change in record.request_changes}
    keys = [key for key, changes in enumerate(record.changes) if caused.intersection(changes)]
    is_commit = ops.f_is(commit_function(record.workload))
    is_caused = np.isin(ops.key, keys)
    return np.sort(ops.complete_ns[is_commit & is_caused])


def _queries_ns(record: ProgramRecord) -> I64:
    parts = record.steady_state.parts if record.steady_state else ()
    times_ns: list[int] = []
    for part in parts:
        if part.kind is PartKind.QUERIES:
            times_ns.extend(part.times_ns)
    return np.array(sorted(times_ns), np.int64)

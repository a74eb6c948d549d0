"""Checks that a program's requests kept causing the writes that the rehearsal saw them cause.

A worker's commits and a successful status can both go on while the requests store nothing.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import joined, plural
from outlast._internal.results.checkers.programs.downtime import while_running
from outlast._internal.results.checkers.programs.steady_state import MARGIN_NS
from outlast._internal.results.history.comparison import described_writes
from outlast._internal.results.history.history import History
from outlast._internal.results.history.http import TIMEOUT, requests_to
from outlast._internal.results.history.op import I64, Outcome
from outlast._internal.results.history.programs import LOAD_SCRIPT, ProgramRecord, commit_function

_QUIET_GAPS: Final = 3
"""A change has stopped once it is absent for this many times its usual gap, plus a margin."""
_NEAR_NS: Final = 3 * NS_PER_S // 10
"""A commit that is this close to a request may be that request's."""
_RATIO_TOLERANCE: Final = 0.1
_ENDING_NS: Final = 10 * NS_PER_S
_UNSTORED_MIN: Final = 3
"""Fewer successes without a commit may come from the requests that were in flight at the fault."""


def missing_work_reason(history: History, record: ProgramRecord) -> str | None:
    """Return why the requests' writes do not support a pass, or None if they do. O(n log n)."""
    if not history.faults:
        return None
    ops = history.ops
    is_commit = ops.f_is(commit_function(record.workload))
    for request, change in record.request_changes:
        keys = [key for key, changes in enumerate(record.changes) if change in changes]
        commits_ns = np.sort(ops.complete_ns[is_commit & np.isin(ops.key, keys)])
        writes = described_writes(change)
        if _has_stopped(history, record, commits_ns):
            return (
                f"the requests stopped causing {writes}, so their recovery was not tested. If the login expires, a "
                "rate limit applies or the load script ends, lengthen or raise it"
            )
        if request == LOAD_SCRIPT:
            continue
        if count := _successes_without_commit(history, record, request, commits_ns):
            return (
                f"{record.requests[request]} succeeded {plural(count, 'time')} without any {writes}, and none made "
                "up for them later. Check whether it hides database errors"
            )
        sharing = [key for key, other in record.request_changes if other == change]
        if len(sharing) > 1 and _lacks_one_writer(history, record, sharing, commits_ns):
            return (
                f"{joined([record.requests[key] for key in sharing])} ended with fewer commits of {writes} for each "
                "success than before the fault. Check whether one of them has stopped storing its work"
            )
    return None


def _before_faults(history: History, record: ProgramRecord, times_ns: I64) -> I64:
    """Return the times in the steady state, without its first second, which may include the rehearsal's pause."""
    since_ns = record.steady_state.since_ns if record.steady_state else history.start_ns
    return times_ns[(times_ns >= since_ns + NS_PER_S) & (times_ns < _first_fault_ns(history))]


def _first_fault_ns(history: History) -> int:
    return min(fault.started_ns for fault in history.faults)


def _has_stopped(history: History, record: ProgramRecord, commits_ns: I64) -> bool:
    if len(commits_ns) < 2 or commits_ns[-1] < max(fault.started_ns for fault in history.faults):
        return True
    longest_gap_ns = np.diff(_before_faults(history, record, commits_ns)).max(initial=0)
    usual_gap_ns = max(int(longest_gap_ns), int(np.median(np.diff(commits_ns))))
    silence_ns = while_running(history, commits_ns).end_ns - int(commits_ns[-1])
    return silence_ns > _QUIET_GAPS * usual_gap_ns + MARGIN_NS


def _successes(history: History, record: ProgramRecord, key: int) -> I64:
    sent = requests_to(history.ops, record.workload, key)
    return sent[history.ops.outcome_is(Outcome.OK)[sent]]


def _lacks_one_writer(history: History, record: ProgramRecord, keys: list[int], commits_ns: I64) -> bool:
    """Return whether URLs that make the same change ended the run without half of one URL's commits.

    The control run compares rows, so a URL that writes many would hide one that no longer writes its few.
    """
    answered_ns = history.ops.complete_ns[np.concatenate([_successes(history, record, key) for key in keys])]
    usual_successes = len(_before_faults(history, record, answered_ns))
    if not usual_successes:
        return False
    commits_per_success = len(_before_faults(history, record, commits_ns)) / usual_successes
    since_ns = history.end_ns - _ENDING_NS
    last_successes = int(np.count_nonzero(answered_ns >= since_ns))
    missing = last_successes * commits_per_success - int(np.count_nonzero(commits_ns >= since_ns))
    return missing >= max(_UNSTORED_MIN, last_successes / len(keys) / 2)


def _successes_without_commit(history: History, record: ProgramRecord, key: int, commits_ns: I64) -> int:
    """Count a URL's successes that had no commit near them, unless a queue has stored their work since.

    The result is 0 unless there was a commit for each success before the first fault.
    """
    ops, fault_ns = history.ops, _first_fault_ns(history)
    successes = _successes(history, record, key)
    began_ns, answered_ns = ops.invoke_ns[successes], ops.complete_ns[successes]
    first_near = np.searchsorted(commits_ns, began_ns - _NEAR_NS)
    is_alone = first_near == np.searchsorted(commits_ns, answered_ns + _NEAR_NS)

    usual_successes = len(_before_faults(history, record, answered_ns))
    usually_alone = len(_before_faults(history, record, answered_ns[is_alone]))
    if 2 * usually_alone >= usual_successes:
        return 0
    commits_per_success = len(_before_faults(history, record, commits_ns)) / usual_successes
    if abs(commits_per_success - round(commits_per_success)) <= _RATIO_TOLERANCE:
        commits_per_success = round(commits_per_success)  # the rest comes from the edges of the period
    if commits_per_success < 1:
        return 0

    is_later = answered_ns >= fault_ns
    alone = int(np.count_nonzero(is_alone & is_later))
    # A request that timed out may still have committed, which must not make up for one that stored nothing.
    sent = requests_to(ops, record.workload, key)
    timeouts = np.count_nonzero(ops.error_is(TIMEOUT)[sent] & (ops.complete_ns[sent] >= fault_ns))
    stored = np.count_nonzero(commits_ns >= fault_ns) / commits_per_success - timeouts
    unstored = np.count_nonzero(is_later) - stored
    if min(alone, unstored) < _UNSTORED_MIN or 2 * unstored < alone:
        return 0
    return alone

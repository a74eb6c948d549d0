"""Tells apart two causes of a failed check: a server that rejects clients, and an overloaded machine.

An overloaded machine delays an answer, but does not refuse a login.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.availability.windows import fault_windows, outside
from outlast._internal.results.checkers.base import Finding
from outlast._internal.results.checkers.definition import Slowed, definition_of
from outlast._internal.results.history.access import without_probes
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import UNSENT, Mask, Outcome

REFUSALS: Final = ("28", "3D", "42501", "53100")
"""The SQLSTATEs and classes for a rejected login, a missing database, a missing privilege and a full disk.

Other errors are not listed, because overload can cause or prolong them. Examples are too many connections, a server
that is starting or still read-only, and 08P01, which PgBouncer also uses for its timeouts.
"""


def refusal_reason(finding: Finding, history: History) -> str:
    """Describe how the server refused clients, if the refusals alone exceed the finding's limit, or return ""."""
    check, limit = definition_of(finding.name), finding.limit
    if check.symptom != "outage" and check.slowed is not Slowed.SHARE:
        return ""
    if not isinstance(limit, int | float):
        return ""
    if check.slowed in (Slowed.TIMERS, Slowed.WORK):
        refused_s = _refused_s(finding, history)
        return f"the server refused clients for {refused_s:.1f} s" if refused_s > limit else ""
    ops = history.ops
    counted = without_probes(ops, ops.invoke_ns >= history.start_ns)
    # Count the same operations as the failed check. ``availability`` covers the whole workload, but the other
    # checks of failed operations cover only the time in which no fault was active.
    if finding.name != "availability":
        counted &= outside(ops.invoke_ns, fault_windows(history))
    refused = int(np.count_nonzero(counted & (_refused_ops(history) | _locked_out_ops(history))))
    allowed = limit if check.slowed is Slowed.ERRORS else (1 - limit) * int(counted.sum())
    return f"the server refused {plural(refused, 'operation')}" if refused > allowed else ""


def _refused_s(finding: Finding, history: History) -> float:
    """Return the time from the first refusal to the last, within the outage that a finding names."""
    details = finding.evidence[0].details if finding.evidence else {}
    from_s, until_s = details.get("from_s"), details.get("until_s")
    if not (isinstance(from_s, float) and isinstance(until_s, float)):
        return 0.0
    ops = history.ops
    moments_ns = ops.invoke_ns[without_probes(ops, _refused_ops(history))].tolist()
    moments_ns += [
        attempt.start_ns for attempt in history.connections if attempt.sqlstate.startswith(REFUSALS)
    ]
    moments_s = [round((at_ns - history.start_ns) / NS_PER_S, 6) for at_ns in moments_ns]
    inside_s = [at_s for at_s in moments_s if from_s <= at_s <= until_s]
    return max(inside_s) - min(inside_s) if inside_s else 0.0


def _refused_ops(history: History) -> Mask:
    """Return the mask of operations that were refused. An error's text begins with its SQLSTATE."""
    ops = history.ops
    return ops.error_is(*(text for text in ops.error_names if text.startswith(REFUSALS) and text[5:6] == ":"))


def _locked_out_ops(history: History) -> Mask:
    """Return the mask of operations that failed while the server was refusing logins.

    A workload client that cannot log in records no SQLSTATE. So this uses ``history.connections``, the test logins
    that Outlast makes regularly. An operation counts if the test logins just before and after it were both refused.
    """
    ops, attempts = history.ops, history.connections
    is_refused = np.array([False, *(attempt.sqlstate.startswith(REFUSALS) for attempt in attempts), False])
    begun = np.searchsorted([attempt.start_ns for attempt in attempts], ops.invoke_ns)
    failed = ops.outcome_is(Outcome.FAIL) & ~ops.error_is(UNSENT)
    locked_out: Mask = failed & is_refused[begun] & is_refused[begun + 1]
    return locked_out

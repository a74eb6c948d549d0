"""Weighs the known causes of an outage against the hop at which probes found the writes stuck."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.clock import seconds_between
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.causes.novelty import RECURRING_S
from outlast._internal.results.checkers.causes.roles import READ_ONLY_REFUSAL, was_primary
from outlast._internal.results.checkers.causes.rules import CauseRule, LinePattern
from outlast._internal.results.checkers.causes.search import HOP_LOG, LogSearch
from outlast._internal.results.checkers.causes.settings import timer_s
from outlast._internal.results.history.history import History
from outlast._internal.results.history.log_text import POSTGRESQL

STUCK_HOP: Final = "stuck-hop"
"""The ID of the cause if probes show where the writes were stuck, but nothing shows why."""
READ_ONLY_PRIMARY: Final = "read-only-primary"

_HOP: Final = LinePattern(HOP_LOG, re.compile(r"^(?P<problem>\S+) (?P<program>\S*): (?P<sentence>.*)"))
_ENDS_PROGRAMS: Final = re.compile(r"host_|power_loss|stop_all|process_(kill|stop)|crash_loop")
_UNKNOWN_TIMER_S: Final = 15.0
"""The longest default of a proxy's timers, which is PgBouncer's server_login_retry."""
_TIMER_MARGIN_S: Final = 10.0


@dataclass(frozen=True, slots=True)
class _ProbedHop:
    host: str
    program: str
    problem: str
    sentence: str
    at_ns: int


def blame_read_only_primary(search: LogSearch) -> Cause | None:
    """Return the cause if sessions on the primary were read-only. What the proxies and standbys did proves nothing."""
    symptom = search.symptom
    hop = _probed_hop(search, replace(_HOP, at="until-end") if symptom.kind == "node-behind" else _HOP)
    if hop is None or hop.problem != "read-only" or symptom.kind not in ("outage", "node-behind"):
        return None
    if hop.program == "postgres":
        remedy = f"Find what turns default_transaction_read_only on for {hop.host}, and correct that first."
    elif symptom.kind == "outage":
        remedy = (
            f"Find what makes the sessions of {hop.program} on {hop.host} read-only, such as a statement that it "
            "runs on each new connection."
        )
    else:
        return None  # the standbys do not go through the clients' proxy
    return Cause(
        READ_ONLY_PRIMARY,
        hop.sentence,
        remedy=remedy,
        host=hop.host,
        program=hop.program,
        problem=hop.problem,
    )


def is_refuted(rule: CauseRule, search: LogSearch) -> bool:
    """Return whether the stuck hop shows that a rule does not explain the outage, although its patterns may match."""
    hop = _hop_of_outage(search)
    if hop is None or hop.problem == "old-connections":
        return False
    if all(pattern.log == "fault" for pattern in rule.when):
        # The rule knows only the injected fault, which was merely the trigger if the writes are stuck elsewhere.
        matched = search.matched(rule.when, ())
        return matched is not None and all(line.node != hop.host for line in matched[0])
    if rule.timer and "slow-route" in rule.facts and search.symptom.serving_ns and hop.problem == "fails":
        wait_s = timer_s(rule.timer, search.settings) or _UNKNOWN_TIMER_S
        return seconds_between(search.symptom.serving_ns, hop.at_ns) > wait_s + _TIMER_MARGIN_S
    return False


def mistakes_primary_for_standby(rule: CauseRule, search: LogSearch, history: History) -> bool:
    """Return whether a rule infers a standby from the clients' read-only errors, although the primary raised them."""
    refusal = f"25006: cannot execute INSERT {READ_ONLY_REFUSAL}"
    if not any(pattern.log == "client" and pattern.match.search(refusal) for pattern in rule.when):
        return False
    symptom = search.symptom
    for line in search.lines:
        if line.log != POSTGRESQL or READ_ONLY_REFUSAL not in line.text:
            continue
        until_ns = min(line.last_ns, symptom.end_ns)
        since_ns = until_ns - int(RECURRING_S * NS_PER_S)
        has_recurred = since_ns >= max(line.at_ns, symptom.start_ns)
        if has_recurred and was_primary(history.observations, line.node, since_ns, until_ns):
            return True
    return False


def with_stuck_hop(cause: Cause, search: LogSearch) -> Cause:
    """Add the stuck hop to a cause, if the outage went on although there was a primary."""
    hop = _hop_of_outage(search)
    if hop is None:
        return cause
    is_unexplained = cause.rule is None and cause.step in ("routing", "none")
    if is_unexplained or (cause.rule == "hop-down" and not _had_to_restart(hop, search)):
        cause = Cause(STUCK_HOP, hop.sentence)
    elif hop.sentence not in cause.sentence:
        cause = replace(cause, sentence=f"{cause.sentence} {hop.sentence}")
    return replace(cause, host=hop.host, program=hop.program, problem=hop.problem)


def _hop_of_outage(search: LogSearch) -> _ProbedHop | None:
    symptom = search.symptom
    if symptom.kind != "outage" or symptom.facts.isdisjoint({"slow-route", "primary-stayed"}):
        return None
    return _probed_hop(search, _HOP)


def _probed_hop(search: LogSearch, pattern: LinePattern) -> _ProbedHop | None:
    matched = search.matched([pattern], ())
    if matched is None:
        return None
    (line,), values = matched
    return _ProbedHop(line.node, values["program"], values["problem"], values["sentence"], line.at_ns)


def _had_to_restart(hop: _ProbedHop, search: LogSearch) -> bool:
    """Return whether a fault had ended programs on the hop's host, so that it matters how they are started."""
    faults = [line for line in search.lines if (line.log, line.node) == ("fault", hop.host)]
    return any(fault.at_ns < hop.at_ns and _ENDS_PROGRAMS.match(fault.text) for fault in faults)

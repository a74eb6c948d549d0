"""Finds the periods in which a killed process or a user's command weakened synchronous replication.

A restarted Patroni 3.0.2 empties ``synchronous_standby_names``, while its DCS goes on naming a synchronous standby.
It sets the parameter again only if it happens to choose another standby, so the end of the run may show nothing.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.weakened_commits import (
    NO_NAMES,
    CommitWeakness,
    WeakPeriod,
    client_sessions,
    has_unexplained_commit,
    lasts_to_the_end,
    with_fewer_standbys,
    with_weaker_sessions,
    with_weaker_settings,
)
from outlast._internal.results.history.features import FeatureKind, FeatureRecord, FeatureState
from outlast._internal.results.history.history import FaultRecord, History, NodeObservation

_KILLS: Final = ("process_kill", "oom_kill", "crash_loop")
_COMMAND: Final = "command"
COMMAND_ADVICE: Final = (
    "Change the commands so that they do not weaken synchronous replication, because a failure in that time can lose "
    "committed writes. If they use ALTER SYSTEM, its value stays until you run ALTER SYSTEM RESET and reload, on that "
    "server."
)
_REACTION_NS: Final = 30 * NS_PER_S
"""How long before or after a server's stop the primary may cease to wait for a standby because of that stop."""
_PROMPT_NS: Final = 5 * NS_PER_S
"""How soon after a server's return such a reaction is certainly the manager's."""


@dataclass(frozen=True, slots=True)
class SyncLapse:
    """One way in which synchronous replication was weakened.

    Attributes:
        setting: The name and the value of the parameter that weakened it, or None if it had too few standbys.
        is_unresolved: Whether a server still had that value at the end. Its files may no longer show it.
    """

    state: FeatureState
    setting: tuple[str, str] | None
    is_unresolved: bool


def find_sync_lapses(history: History, record: FeatureRecord) -> list[SyncLapse]:
    """Return the lapse with the fewest standbys, unless the record has one already, and one for each weak setting."""
    working = _working_before(record)
    if not working:
        return []
    observations = _of_nodes(history)
    gaps = (
        *_gaps_after_kills(history, observations),
        *_gaps_after_commands(history, observations, working.level),
    )
    with_sessions = [*observations, *client_sessions(history)]
    unresolved = {gap.weakness.setting for _, gap in gaps if lasts_to_the_end(gap, with_sessions)} - {None}
    lapses: dict[tuple[str, str] | None, SyncLapse] = {}
    for fault, gap in sorted(gaps, key=lambda found: found[1].weakness.standbys):
        setting = gap.weakness.setting
        alike = [other for _, other in gaps if other.weakness == gap.weakness]
        state = _lapse(working, fault, gap.weakness, _describe_length(alike, with_sessions))
        lapses.setdefault(setting, SyncLapse(state, setting, setting in unresolved))
    if any(state.kind is FeatureKind.SYNCHRONOUS for state in record.lapses):
        lapses.pop(None, None)
    return list(lapses.values())


def has_only_commands(history: History) -> bool:
    """Return whether the run had commands, and no other fault."""
    return {fault.fault for fault in history.faults} == {_COMMAND}


def describe_doubtful_gap(history: History, record: FeatureRecord) -> str:
    """Return a clause on a gap that a command or a manager's late reaction may have caused, or "".

    Patroni is known to begin such a gap late, and the settings show what a command has asked of it.
    """
    gaps = _gaps_in_run_of_commands(history, record)
    for gap in gaps:
        if _outlasts_its_cause(history, gap):
            return (
                f"{gap.weakness.clause} for {gap.length_s:.1f} s, and for over 30 s after the restart or the fault "
                "that could explain it. Check whether a command kept the cluster's manager from choosing a standby"
            )
        start_ns = gap.seen[0].at_ns
        goes_on = any(start_ns - _PROMPT_NS <= other.seen[-1].at_ns < start_ns for other in gaps)
        if goes_on or gap.seen[0].asked_standbys:
            continue
        if _unexplained(history, _of_nodes(history), gap, _PROMPT_NS).length_s:
            return (
                f"{gap.weakness.clause} for {gap.length_s:.1f} s, beginning some seconds after a server's restart. "
                "A command or the cluster's manager may have done that. To tell which, wait 30 s after the restart"
            )
    if _working_before(record) and has_only_commands(history) and has_unexplained_commit(history):
        return (
            "commits succeeded while no standby responded, although they had to wait for one. Check whether another "
            "server confirmed them under a standby's name"
        )
    return ""


def describe_explained_gaps(history: History, record: FeatureRecord) -> str:
    """Return a clause on the gaps in a run of commands that has no lapse, or "" if there were none."""
    totals_s: dict[CommitWeakness, float] = {}
    for gap in _gaps_in_run_of_commands(history, record):
        totals_s[gap.weakness] = totals_s.get(gap.weakness, 0.0) + gap.length_s
    if not totals_s:
        return ""
    clauses = [f"{weakness.clause} for {total_s:.1f} s in all" for weakness, total_s in totals_s.items()]
    return (
        f"{', and '.join(clauses)}. A failure in that time can lose commits. That is not counted, because it "
        "happened around a server's stop or another fault"
    )


def describe_weak_sessions(history: History, record: FeatureRecord) -> str:
    """Return a clause on the clients' weaker synchronous_commit in a run that has no lapse, or ""."""
    working = _working_before(record)
    period = next(with_weaker_sessions(history, working.level), None) if working else None
    if period is None:
        return ""
    return (
        f"{period.weakness.clause}, so a failure can lose commits. The primary does not have that value: look for "
        "it in a pooler's settings, such as PgBouncer's connect_query, and in the connection string"
    )


def _gaps_in_run_of_commands(history: History, record: FeatureRecord) -> list[WeakPeriod]:
    working = _working_before(record)
    if not working or all(fault.fault != _COMMAND for fault in history.faults):
        return []
    return [gap for gap in with_fewer_standbys(_of_nodes(history), working.level) if gap.length_s]


def _working_before(record: FeatureRecord) -> FeatureState | None:
    working = (state for state in record.before if state.kind is FeatureKind.SYNCHRONOUS and state.level)
    return next(working, None)


def _of_nodes(history: History) -> list[NodeObservation]:
    return sorted((seen for seen in history.observations if seen.source == "node"), key=attrgetter("at_ns"))


def _lapse(working: FeatureState, fault: FaultRecord, weakness: CommitWeakness, length: str) -> FeatureState:
    hosts = ", ".join(fault.targets)
    when, advice = f"after {fault.fault} on {hosts}", working.advice
    if fault.fault == _COMMAND:
        when = f"once {fault.params.get('title') or 'the command'} on {hosts} had begun"
        advice = COMMAND_ADVICE
    detail = f"{length} {when}: {weakness.clause}"
    return replace(working, level=weakness.standbys, detail=detail, advice=advice)


def _describe_length(periods: Sequence[WeakPeriod], observations: Sequence[NodeObservation]) -> str:
    if any(lasts_to_the_end(period, observations) for period in periods):
        return "until the end of the run,"
    total_s = sum(period.length_s for period in periods)
    length = f"for {total_s:.1f} s" if total_s >= 0.1 else "for a moment"
    return f"{len(periods)} times, {length} in all," if len(periods) > 1 else length


def _without_cause(weakness: CommitWeakness) -> CommitWeakness:
    return weakness._replace(clause=f"{weakness.clause}, although enough synchronous standbys were up")


def _gaps_after_kills(
    history: History, observations: Sequence[NodeObservation]
) -> Iterator[tuple[FaultRecord, WeakPeriod]]:
    """For each kill, yield it with the observations in which its target waited for no standby."""
    for fault in history.faults:
        if fault.fault in _KILLS:
            undisturbed = _while_undisturbed(history, observations, fault)
            gap = [seen for seen in undisturbed if seen.durability == "async"]
            if len(gap) > 1:
                yield fault, WeakPeriod(_without_cause(NO_NAMES), gap)


def _gaps_after_commands(
    history: History, observations: Sequence[NodeObservation], standbys: int
) -> Iterator[tuple[FaultRecord, WeakPeriod]]:
    """Yield each period of weaker commits that only a command explains, with the last command before it."""
    commands = [fault for fault in history.faults if fault.fault == _COMMAND]
    if not commands:
        return
    gaps = [*with_weaker_settings(observations, standbys), *with_weaker_sessions(history, standbys)]
    for period in with_fewer_standbys(observations, standbys):
        gap = _unexplained(history, observations, period, _REACTION_NS, standbys)
        if gap.length_s:
            gaps.append(gap)
    for gap in gaps:
        earlier = [command for command in commands if command.started_ns <= gap.seen[0].at_ns]
        if earlier:
            yield max(earlier, key=attrgetter("started_ns")), gap


def _unexplained(
    history: History,
    observations: Sequence[NodeObservation],
    period: WeakPeriod,
    delay_ns: int,
    standbys: int = 0,
) -> WeakPeriod:
    """Return the part of a period with fewer standbys that neither another fault nor a server's stop explains.

    A command that restarts a standby may first tell the primary not to wait for it. So a server that stops shortly
    before or after the period's start explains the period. An asynchronous standby does not, since no commit waited
    for it.

    Args:
        delay_ns: For how long after a server's return its stop still explains a period.
        standbys: How many standbys commits should wait for. Unless a manager maintains their names, no standby's stop
            explains a period in which that many others always were ready to confirm commits.
    """
    start_ns = period.seen[0].at_ns
    since_ns = start_ns - _REACTION_NS
    alone_until_ns = min((other.started_ns for other in _other_faults(history, since_ns)), default=math.inf)
    gap = [seen for seen in period.seen if seen.at_ns < alone_until_ns]
    may_stop = _asynchronous_standbys(history, since_ns, start_ns)
    until_ns = min(gap[-1].at_ns, start_ns + _REACTION_NS) if gap else start_ns
    if standbys and _fewest_ready(history, since_ns, period) >= standbys:
        may_stop = {seen.node for seen in observations} - {period.seen[0].node}
    if not _kept_their_roles(observations, start_ns - delay_ns, until_ns, may_stop):
        gap = []
    return WeakPeriod(_without_cause(period.weakness), gap)


def _fewest_ready(history: History, since_ns: int, period: WeakPeriod) -> int:
    """Return the fewest standbys that were up at once, of those that could confirm commits before a period.

    Return 0 if a manager maintains their names. Its standbys do not report how many standbys they would wait for.
    """
    start_ns, end_ns = period.seen[0].at_ns, period.seen[-1].at_ns
    could_confirm = {
        seen.node
        for seen in history.observations
        if seen.source == "replication" and seen.durability == "sync" and since_ns <= seen.at_ns < start_ns
    }
    observations = [
        seen for seen in _of_nodes(history) if seen.node in could_confirm and since_ns <= seen.at_ns <= end_ns
    ]
    is_up = {seen.node: True for seen in observations}
    fewest = len(is_up)
    for seen in observations:
        is_up[seen.node] = seen.role == "standby" and seen.sync_standbys is not None
        fewest = min(fewest, sum(is_up.values()))
    return fewest


def _outlasts_its_cause(history: History, period: WeakPeriod) -> bool:
    """Return whether a period went on for long after every server was back and every other fault was over."""
    start_ns, end_ns = period.seen[0].at_ns, period.seen[-1].at_ns
    since_ns = end_ns - _REACTION_NS
    if since_ns < start_ns or any(other.started_ns <= end_ns for other in _other_faults(history, since_ns)):
        return False
    may_stop = _asynchronous_standbys(history, start_ns - _REACTION_NS, start_ns)
    return _kept_their_roles(_of_nodes(history), since_ns, end_ns, may_stop)


def _other_faults(history: History, since_ns: int) -> list[FaultRecord]:
    """Return the faults that are no commands, and that were not over by a given time."""
    others = [fault for fault in history.faults if fault.fault != _COMMAND]
    return [other for other in others if other.healed_ns is None or other.healed_ns > since_ns]


def _asynchronous_standbys(history: History, since_ns: int, until_ns: int) -> set[str]:
    """Return the standbys for which, by the primary's reports, no commit waited at any time in a period."""
    reports = [
        seen
        for seen in history.observations
        if seen.source == "replication" and since_ns <= seen.at_ns < until_ns
    ]
    return {seen.node for seen in reports} - {seen.node for seen in reports if seen.durability != "async"}


def _kept_their_roles(
    observations: Sequence[NodeObservation], since_ns: int, until_ns: int, may_stop: Collection[str]
) -> bool:
    """Return whether every node had one role throughout a period, and responded unless it is in `may_stop`."""
    roles: dict[str, str] = {}
    for seen in observations:
        if not since_ns <= seen.at_ns <= until_ns or (not seen.role and seen.node in may_stop):
            continue
        if not seen.role or roles.setdefault(seen.node, seen.role) != seen.role:
            return False
    return True


def _while_undisturbed(
    history: History, observations: Sequence[NodeObservation], fault: FaultRecord
) -> Iterator[NodeObservation]:
    """Yield the observations of a fault's only target, if it was a synchronous primary when the fault began.

    They end with the next fault, or as soon as any node changes its role or stops responding.
    """
    if len(fault.targets) != 1:
        return
    (target,) = fault.targets
    before = {seen.node: seen for seen in observations if seen.at_ns <= fault.started_ns}
    if not _is_protected(before, target):
        return
    until_ns = _alone_until_ns(history, fault)
    for seen in observations:
        if seen.at_ns <= fault.started_ns:
            continue
        has_changed = seen.node not in before or seen.role != before[seen.node].role
        if has_changed or seen.at_ns >= until_ns:
            return
        if seen.node == target:
            yield seen


def _is_protected(nodes: Mapping[str, NodeObservation], primary: str) -> bool:
    """Return whether all nodes responded, and the primary's commits waited for a standby."""
    if primary not in nodes or nodes[primary].durability != "sync":
        return False
    return all(seen.role for seen in nodes.values())


def _alone_until_ns(history: History, fault: FaultRecord) -> float:
    """Return when the first other fault began that was not over before this one, or infinity."""
    until_ns = math.inf
    for other in history.faults:
        was_over = other.healed_ns is not None and other.healed_ns <= fault.started_ns
        if other is not fault and not was_over:
            until_ns = min(until_ns, other.started_ns)
    return until_ns

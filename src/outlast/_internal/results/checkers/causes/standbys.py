"""Explains for each standby why it was not promoted, when the primary failed and no failover happened."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.wording import joined
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.causes.evidence import StandbyReason
from outlast._internal.results.checkers.causes.rule_parts import StandbyRule
from outlast._internal.results.checkers.causes.rules import LinePattern
from outlast._internal.results.checkers.causes.search import LogSearch, quoted_lines
from outlast._internal.results.checkers.causes.settings import has_settings
from outlast._internal.results.checkers.causes.symptoms import Symptom
from outlast._internal.results.history.history import History

DOWN: Final = "down"
UNKNOWN: Final = "unknown"


def standby_reasons(
    search: LogSearch, rules: Sequence[StandbyRule], detection: LinePattern | None, history: History
) -> tuple[StandbyReason, ...]:
    """Return why each standby was not promoted, or () if a failover happened or was not needed.

    Args:
        search: The log search for a symptom, such as an outage, that concerns the primary.
        rules: The rules that recognise why the cluster manager did not promote a standby. If there are none, the
            result is ().
        detection: The pattern of the log line with which the cluster manager declares that the primary has failed.
    """
    symptom = search.symptom
    if symptom.kind not in ("outage", "no-failover") or not symptom.node or "new-primary" in symptom.facts:
        return ()
    # Sharded clusters are skipped, because the probes do not show which shard a standby belongs to.
    is_sharded = search.settings.get("shards", "1") != "1"
    was_detected = detection is not None and search.moment_ns(detection) is not None
    was_due = was_detected or symptom.kind == "no-failover" or "no-primary" in symptom.facts
    if not rules or is_sharded or ("primary-stayed" in symptom.facts and not was_due):
        return ()
    period = replace(symptom, end_ns=_unaided_until_ns(symptom, history))
    lines = [line for line in search.lines if line.at_ns <= period.end_ns]
    reasons = []
    for node, roles in sorted(_late_roles(period, history).items()):
        # Skip the old primary. Also skip a node that was a primary in every probe, such as a repmgr witness, which
        # runs its own database.
        if node == period.node or set(roles) == {"primary"}:
            continue
        own = replace(search, symptom=replace(period, node=node), lines=lines)
        reasons.append(_reason(own, rules, history, is_down=not any(roles)))
    # If no failover was due and no rule matched, the primary was back before any standby reacted. There is then
    # nothing to explain.
    return tuple(reasons) if was_due or any(reason.rule != UNKNOWN for reason in reasons) else ()


def fits_reasons(wanted: Sequence[str], reasons: Sequence[StandbyReason]) -> bool:
    """Return whether the standbys were left unpromoted for the reasons that a cause rule requires.

    ``wanted`` holds the reason IDs from the rule's ``standbys`` condition. Every standby's reason must be among
    them, and at least one standby must have the first. An empty ``wanted`` always matches.
    """
    found = {reason.rule for reason in reasons}
    return not wanted or (wanted[0] in found and found.issubset(wanted))


def are_known(reasons: Sequence[StandbyReason]) -> bool:
    """Return whether ``reasons`` is not empty and none of them is ``unknown``."""
    return bool(reasons) and all(reason.rule != UNKNOWN for reason in reasons)


def with_reasons(cause: Cause, reasons: tuple[StandbyReason, ...], rules: Sequence[StandbyRule]) -> Cause:
    """Return the cause, with each standby's reason for not being promoted attached to it.

    If the cause has no remedy, add the remedies for those reasons.
    """
    cause = replace(cause, standbys=reasons)
    remedies, risks = [], []
    for rule in rules:
        nodes = [reason.node for reason in reasons if reason.rule == rule.id]
        if nodes and rule.remedy:
            remedies.append(rule.remedy.format(node=joined(nodes)))
            risks.append(rule.risk)
    if cause.remedy or not remedies:
        return cause
    return replace(cause, remedy=" ".join(remedies), risk=" ".join(filter(None, risks)) or None)


def _unaided_until_ns(symptom: Symptom, history: History) -> int:
    """Return when Outlast healed a fault on the primary, or the end of the symptom if that is earlier.

    After the healing, the standbys' logs describe the primary's return and no longer explain the missing failover.
    A healing in the first half of the symptom's period is ignored, because it would cut off most of the time in
    which the standbys could react.
    """
    halfway_ns = (symptom.start_ns + symptom.end_ns) // 2
    healings_ns = (
        fault.healing_ns or fault.healed_ns for fault in history.faults if symptom.node in fault.targets
    )
    return min([symptom.end_ns, *(at_ns for at_ns in healings_ns if at_ns and at_ns > halfway_ns)])


def _late_roles(period: Symptom, history: History) -> dict[str, list[str]]:
    """Return the roles that the probes saw for each node, from the middle of a symptom's period to its end."""
    halfway_ns = (period.start_ns + period.end_ns) // 2
    roles: dict[str, list[str]] = defaultdict(list)
    for seen in sorted(history.observations, key=lambda seen: seen.at_ns):
        if seen.source == "node" and seen.at_ns <= halfway_ns:
            roles[seen.node] = [seen.role]
        elif seen.source == "node" and seen.at_ns <= period.end_ns:
            roles[seen.node].append(seen.role)
    return roles


def _reason(
    search: LogSearch, rules: Sequence[StandbyRule], history: History, *, is_down: bool
) -> StandbyReason:
    node = search.symptom.node
    if is_down:
        return StandbyReason(node, DOWN, f"{node} was not promoted, because it was down or did not respond.")
    for rule in rules:
        if has_settings(rule.settings, search.settings) and (
            matched := search.matched(rule.when, rule.unless)
        ):
            proof, values = matched
            sentence = f"{node} was not promoted, because {rule.reason.format_map(values)}."
            return StandbyReason(node, rule.id, sentence, quoted_lines(proof, history))
    return StandbyReason(node, UNKNOWN, f"Why {node} was not promoted is unknown.")

"""How far a failover got, for a failure that no rule explains."""

from __future__ import annotations

from collections.abc import Mapping

from outlast.checkers.causes.cause import Cause
from outlast.checkers.causes.symptoms import Symptom
from outlast.checkers.durability.writes import seconds_in
from outlast.history.history import History
from outlast.units import NS_PER_S


def failover_progress(symptom: Symptom, history: History, logged_ns: Mapping[str, int | None]) -> Cause:
    """Return a cause without a rule that names the step at which a failover stopped, or that took longest.

    Args:
        symptom: The time without writes, or without a new primary.
        history: The run.
        logged_ns: For each step that the manager logs, when it was completed, or None.
    """
    old, outcome, facts = symptom.node, symptom.outcome, symptom.facts
    if symptom.kind not in ("outage", "no-failover") or not old:
        return Cause()
    done_ns = {**logged_ns, **_lock_steps(symptom, history, logged_ns)}
    detected_ns, elected_ns = done_ns.get("detection"), done_ns.get("election")
    if "slow-route" in facts and symptom.kind == "outage":
        waited_s = (symptom.end_ns - symptom.serving_ns) / NS_PER_S
        return _stopped(
            "routing", f"{outcome}, but the outage went on for at least {waited_s:.1f} s after that"
        )
    if "new-primary" in facts:
        return _longest_step(symptom, detected_ns, elected_ns) if symptom.kind == "outage" else Cause()
    if elected_ns is not None:
        at_s = seconds_in(history, elected_ns)
        return _stopped("promotion", f"a standby was chosen at {at_s:.1f} s, but did not become the primary")
    if detected_ns is not None:
        at_s = seconds_in(history, detected_ns)
        return _stopped(
            "election",
            f"the loss of {old} was detected at {at_s:.1f} s, but no successor was chosen; {outcome}",
        )
    was_hit = any(old in fault.targets and fault.started_ns < symptom.end_ns for fault in history.faults)
    if "primary-stayed" in facts and not was_hit:
        return Cause(sentence=f"No failover began: {outcome}, and no fault targeted it.", step="none")
    if "primary-stayed" in facts and symptom.kind == "outage":
        return Cause(sentence=f"There was no failover: {outcome} and kept responding.", step="none")
    if done_ns:
        return _stopped("detection", f"nothing shows that {old} was declared failed; {outcome}")
    return Cause(
        sentence=f"No failover was completed; {outcome}. This run has no record of detection or of an election.",
        step="unknown",
    )


def _stopped(step: str, evidence: str) -> Cause:
    return Cause(sentence=f"The failover stopped at {step}: {evidence}.", step=step)


def _lock_steps(
    symptom: Symptom, history: History, logged_ns: Mapping[str, int | None]
) -> dict[str, int | None]:
    """Return when the old primary lost the leader lock and when another node took it; {} if there is no lock."""
    samples = [seen for seen in history.observations if seen.source == "dcs" and seen.node]
    during = [seen for seen in samples if symptom.start_ns <= seen.at_ns <= symptom.end_ns]
    moments_ns = {
        "detection": [seen.at_ns for seen in during if seen.node == symptom.node and not seen.role],
        "election": [seen.at_ns for seen in during if seen.node != symptom.node and seen.role],
    }
    return {step: min(found, default=logged_ns.get(step)) for step, found in moments_ns.items() if samples}


def _longest_step(symptom: Symptom, detected_ns: int | None, elected_ns: int | None) -> Cause:
    completed = f"The failover was completed: {symptom.outcome}."
    if detected_ns is None or elected_ns is None:
        return Cause(sentence=completed, step="unknown")
    lengths_ns = {
        "detection": detected_ns - symptom.start_ns,
        "election": elected_ns - detected_ns,
        "promotion": symptom.serving_ns - elected_ns,
        "routing": symptom.end_ns - symptom.serving_ns,
    }
    step = max(lengths_ns, key=lengths_ns.__getitem__)
    return Cause(sentence=f"{completed} Its longest step was {step}.", step=step)

"""Checks that the faults were injected as planned.

A run proves nothing if a fault had no effect, ended too early or could not be healed.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import plural
from outlast._internal.results.checkers.availability.moments import held_until_ns
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.definition import definition_of
from outlast._internal.results.history.history import Ending, FaultRecord, History

NO_FAULT: Final = "the run ended before any fault was injected"


@dataclass(frozen=True, slots=True)
class FaultEffects:
    """Checks that every planned fault was injected, took effect, lasted as planned and was healed.

    Otherwise the verdict is ``invalid``, because the problem lies with Outlast and not with the cluster. A
    cluster that does not recover after a successful heal is reported by ``recovery`` and ``rejoin`` instead.
    The verdict is ``fail`` if the cluster manager accepted an operation and did not finish it, or if the user's
    command failed. It is ``unknown`` if a fault's effect could not be confirmed.

    Attributes:
        planned: The number of injections in the plan.
    """

    planned: int = 0
    name: str = "fault_effects"

    def check(self, history: History, deadline: int) -> Finding:
        """Check the run's fault records. O(faults)."""
        faults = history.faults
        hung = [fault for fault in faults if fault.ending == Ending.HUNG]
        unhealed = [fault for fault in faults if fault.healed_ns is None and not fault.permanent]
        ineffective = [fault for fault in faults if fault.effective is False]
        leaked = [fault for fault in faults if fault.ending == Ending.LEAKED]
        unseen = [fault for fault in faults if fault.effective is None]
        evidence = _evidence((*hung, *unhealed, *ineffective, *leaked, *unseen), history)
        count = len(faults)
        if hung:
            summary = f"the cluster manager accepted the {hung[0].fault} but did not finish it in time"
            return Finding(self.name, Verdict.FAIL, summary, evidence=evidence)
        for spoiled, what in (
            (unhealed, "could not be healed"),
            (ineffective, "did not take effect"),
            (leaked, "ended earlier than planned"),
        ):
            if spoiled:
                summary = f"{len(spoiled)} of {plural(count, 'fault')} {what}, so the run proves nothing"
                return Finding(self.name, Verdict.INVALID, summary, evidence=evidence)
        if failed := [fault for fault in faults if fault.ending == Ending.FAILED]:
            return Finding(
                self.name, Verdict.FAIL, failed[0].ending_evidence, evidence=_evidence(failed, history)
            )
        if count < self.planned:
            summary = f"only {count} of {self.planned} planned faults were injected before the run ended"
            summary = summary if count else NO_FAULT
            return Finding(self.name, Verdict.INVALID, summary, obstacle="steps-left-out")
        if unseen:
            summary = f"Outlast could not confirm that {len(unseen)} of {plural(count, 'fault')} took effect"
            return Finding(self.name, Verdict.UNKNOWN, summary, evidence=evidence)
        summary = {0: "no fault was planned", 1: "the fault took effect and was healed"}.get(
            count, f"all {count} faults took effect and were healed"
        )
        if kept := sum(fault.permanent for fault in faults):
            summary = f"{count} of {plural(count, 'fault')} took effect; {kept} left unhealed, as the drill specifies"
        return Finding(self.name, Verdict.PASS, summary + _shortened(faults), value=count)


def unless_unhealed(finding: Finding, history: History) -> Finding:
    """Change a ``fail`` verdict to ``invalid`` if the cause may be a fault that Outlast could not heal.

    An unhealed fault can explain why nodes stay down or why clients wait. It cannot explain data loss, split brain,
    replicas that differ, or a problem that ended before Outlast tried to heal the fault.
    """
    unhealed = [fault for fault in history.faults if _heal_failed(fault)]
    if not unhealed or finding.verdict is not Verdict.FAIL:
        return finding
    check, first = definition_of(finding.name), min(unhealed, key=_given_up_ns)
    after_load = _given_up_ns(first) >= history.end_ns
    if not check.may_be_late(finding.anomalies) or (after_load and not check.awaited):
        return finding
    tried_s = (_given_up_ns(first) - history.start_ns) / NS_PER_S
    details = finding.evidence[0].details if finding.evidence else {}
    until_s = details.get("until_s")
    if isinstance(until_s, float) and until_s < tried_s and details.get("ended") is not False:
        return finding
    summary = f"Outlast could not heal {first.fault} on {', '.join(first.targets)}: {finding.summary}"
    return replace(finding, verdict=Verdict.INVALID, summary=summary)


def _heal_failed(fault: FaultRecord) -> bool:
    """Return whether Outlast tried and failed to heal a fault, either on schedule or after a partial injection."""
    was_tried = fault.healing_ns is not None or fault.effective is None
    return was_tried and fault.healed_ns is None and not fault.permanent and fault.ending != Ending.HUNG


def _given_up_ns(fault: FaultRecord) -> int:
    return fault.healing_ns or fault.started_ns


def _shortened(faults: Sequence[FaultRecord]) -> str:
    """Return the summary's clause about the faults that a recovery or another step ended early."""
    short = [fault for fault in faults if fault.ending in (Ending.RECOVERED, Ending.INTERRUPTED)]
    if len(short) == 1:
        return f"; {short[0].fault} {_how_it_ended(short[0])}"
    return f"; {len(short)} ended before they were healed" if short else ""


def _how_it_ended(fault: FaultRecord) -> str:
    if fault.ended_ns is None or fault.ending == Ending.HUNG:
        return fault.ending_evidence
    return f"held for {(fault.ended_ns - fault.started_ns) / NS_PER_S:.1f} s ({fault.ending_evidence})"


def _evidence(faults: Sequence[FaultRecord], history: History) -> tuple[Evidence, ...]:
    evidence = []
    for fault in faults:
        is_ending = fault.ending in (Ending.HUNG, Ending.LEAKED) and fault.healed_ns is not None
        message = _how_it_ended(fault) if is_ending else fault.evidence
        evidence.append(
            Evidence(f"{fault.fault} on {', '.join(fault.targets)}: {message}", (), _details(fault, history))
        )
    return tuple(evidence)


def _details(fault: FaultRecord, history: History) -> dict[str, float | str | None]:
    times = {
        "at_s": fault.at_ns,
        "healed_s": fault.healed_ns,
        "start_s": fault.started_ns,
        "end_s": held_until_ns(fault),
    }
    seconds = {
        name: None if at_ns is None else round((at_ns - history.start_ns) / NS_PER_S, 3)
        for name, at_ns in times.items()
    }
    return {"fault": fault.fault, **seconds}

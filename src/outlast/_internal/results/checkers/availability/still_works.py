"""Checks that cluster features, such as logical slots and synchronous replication, work again after the faults."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar

from outlast._internal.base.documents import JSON
from outlast._internal.results.checkers.availability.sync_lapses import (
    COMMAND_ADVICE,
    SyncLapse,
    describe_doubtful_gap,
    describe_explained_gaps,
    describe_weak_sessions,
    find_sync_lapses,
    has_only_commands,
)
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.history.features import (
    ALREADY_BROKEN,
    LEVEL,
    NOT_COUNTED,
    REQUIRED_STANDBY,
    RESTORED,
    SETTING,
    STATED_DURABILITY,
    STILL_WORKS,
    UNLOADED,
    WITHOUT_STANDBY,
    FeatureKind,
    FeatureRecord,
    FeatureState,
)
from outlast._internal.results.history.history import History


@dataclass(frozen=True, slots=True)
class StillWorks:
    """Compares the cluster's features, such as logical slots, after the recovery with their state before the faults.

    A failure of this check is never blamed on an overloaded machine, because the run already allows for overload by
    giving the features extra time to recover.
    """

    name: ClassVar[str] = STILL_WORKS

    def check(self, history: History, deadline: int) -> Finding:
        """Fail if a feature stopped working. A feature that was broken before the faults is only listed as evidence."""
        record = history.features
        if record is None:
            return Finding(self.name, Verdict.UNKNOWN, "the run did not observe the cluster's features")
        weakened = find_sync_lapses(history, record)
        lapsed = {state.name for state in (*record.lapses, *(lapse.state for lapse in weakened))}
        already_broken = tuple(
            _evidence(state, f"did not work before the faults: {state.detail}", was_broken=True)
            for state in record.before
            if not state.level and state.name not in lapsed
        )
        if record.trouble and not lapsed:
            summary = f"the cluster's features could not be observed: {record.trouble}"
            return Finding(self.name, Verdict.UNKNOWN, summary, limit=True, evidence=already_broken)
        lost = [] if record.trouble else [_with_advice_of(history, weakened, state) for state in record.lost]
        lapses = [state for state in record.lapses if not _is_covered(state, lost)]
        weakened = [lapse for lapse in weakened if lapse.setting or not _is_covered(lapse.state, lost)]
        if lost or lapses or weakened:
            evidence = (
                *map(_loss_evidence, lost),
                *map(_lapse_evidence, lapses),
                *map(_weakening_evidence, weakened),
            )
            if all(SETTING in piece.details or UNLOADED in piece.details for piece in evidence):
                evidence += _doubtful_gap(history, record)
            return Finding(
                self.name,
                Verdict.FAIL,
                "; ".join(piece.message for piece in evidence),
                value=False,
                limit=True,
                evidence=(*evidence, *already_broken),
                cause=_cause(lost, [*lapses, *(lapse.state for lapse in weakened)]),
            )
        if doubt := describe_doubtful_gap(history, record):
            return Finding(self.name, Verdict.UNKNOWN, doubt, limit=True, evidence=already_broken)
        remarks = (*_cautions(history, record), *already_broken)
        clauses = [*_passing_clauses(record), *(piece.message for piece in remarks)]
        summary = "; ".join(clauses) or "there was no feature to compare"
        return Finding(self.name, Verdict.PASS, summary, value=True, limit=True, evidence=remarks)


def _is_covered(lapse: FeatureState, lost: Sequence[FeatureState]) -> bool:
    """Return whether a feature's final state is at least as bad as its lapse, which then adds nothing."""
    return any(state.name == lapse.name and state.level <= lapse.level for state in lost)


def _doubtful_gap(history: History, record: FeatureRecord) -> tuple[Evidence, ...]:
    """Return the evidence of a doubtful gap, so that the excuse for an intended setting does not cover it too."""
    message = describe_doubtful_gap(history, record)
    details: dict[str, JSON] = {
        "feature": FeatureKind.SYNCHRONOUS.value,
        ALREADY_BROKEN: False,
        LEVEL: 0,
        RESTORED: True,
    }
    return (Evidence(message, (), details),) if message else ()


def _cautions(history: History, record: FeatureRecord) -> list[Evidence]:
    messages = (describe_weak_sessions(history, record), describe_explained_gaps(history, record))
    details: dict[str, JSON] = {
        "feature": FeatureKind.SYNCHRONOUS.value,
        ALREADY_BROKEN: False,
        NOT_COUNTED: True,
    }
    return [Evidence(message, (), details) for message in messages if message]


def _with_advice_of(history: History, weakened: Sequence[SyncLapse], lost: FeatureState) -> FeatureState:
    """Return a lost feature with the advice of its lapse, if it has one, since the lapse shows the cause."""
    if weakened and weakened[0].state.name == lost.name:
        return replace(lost, advice=weakened[0].state.advice)
    if lost.kind is FeatureKind.SYNCHRONOUS and has_only_commands(history):
        return replace(lost, advice=f"{COMMAND_ADVICE} {lost.advice}")
    return lost


def _evidence(state: FeatureState, predicate: str, *, was_broken: bool = False) -> Evidence:
    message = f"{state.name} {predicate}"
    return Evidence(message, (), {"feature": state.kind.value, ALREADY_BROKEN: was_broken})


def _loss_evidence(state: FeatureState) -> Evidence:
    evidence = _evidence(state, f"no longer works as before: {state.detail}")
    details = {**evidence.details, LEVEL: state.level, RESTORED: False}
    if state.name == STATED_DURABILITY:
        details[UNLOADED] = True
    if state.name == REQUIRED_STANDBY:  # commits still wait for a standby, for as long as there is one
        details |= {
            "feature": FeatureKind.SYNCHRONOUS.value,
            LEVEL: 1,
            SETTING: ["number-sync-standbys", "0"],
        }
    return replace(evidence, details=details)


def _lapse_evidence(state: FeatureState, verb: str = "did not work") -> Evidence:
    evidence = _evidence(state, f"{verb} {state.detail}")
    details = {**evidence.details, LEVEL: state.level, RESTORED: True}
    if state.level_max == 0:
        details[WITHOUT_STANDBY] = True
    return replace(evidence, details=details)


def _weakening_evidence(lapse: SyncLapse) -> Evidence:
    evidence = _lapse_evidence(lapse.state, "was weakened")
    details = {**evidence.details, RESTORED: not lapse.is_unresolved}
    if lapse.setting and lapse.setting[0] == UNLOADED:
        details[UNLOADED] = True
    elif lapse.setting:
        details[SETTING] = list(lapse.setting)
    return replace(evidence, details=details)


def _passing_clauses(record: FeatureRecord) -> list[str]:
    clauses = []
    taken_away = record.taken_away
    if working := [state for state in record.after if state not in taken_away]:
        clauses.append(f"still working: {_names(working)}")
    if taken_away:
        clauses.append(f"taken away by the drill: {_names(taken_away)}")
    return clauses


def _names(states: Iterable[FeatureState]) -> str:
    return ", ".join(state.name for state in states)


def _cause(lost: Sequence[FeatureState], lapses: Sequence[FeatureState]) -> Cause:
    sentences = []
    if lost:
        sentences.append(f"After the faults, the cluster did not restore {_names(lost)}.")
    if missing := [state for state in lapses if state.kind is not FeatureKind.SYNCHRONOUS]:
        sentences.append(
            f"The workload kept writing, but for a while the cluster was without {_names(missing)}."
        )
    if len(missing) < len(lapses):
        sentences.append("Commits were not always as well protected as at the start.")
    states = [*lost, *lapses]
    return Cause(
        rule=f"{states[0].kind}-lost",
        sentence=" ".join(sentences),
        remedy=" ".join(dict.fromkeys(state.advice for state in states)),
        permanent=True,
    )

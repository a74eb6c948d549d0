"""The part of a run's report that covers a program which the user supplied as the workload."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import numpy as np

from outlast._internal.base.documents import Documented
from outlast._internal.base.wording import joined, plural
from outlast._internal.results.checkers.programs.downtime import RECOVERED_AFTER, RECOVERY
from outlast._internal.results.checkers.programs.losses import CommitCounts, listed
from outlast._internal.results.history.comparison import ComparedMeasure
from outlast._internal.results.history.history import History
from outlast._internal.results.history.http import RequestCounts, requests_to
from outlast._internal.results.history.programs import OUTPUT_FILE, ProgramRecord, commit_function
from outlast._internal.results.history.steady_state import PartKind
from outlast._internal.results.report.findings import CheckResult

UNCHECKED_LOCK: Final = (
    "whether a process went on without its advisory lock; stored_ids or invariants can show that"
)


@dataclass(frozen=True, slots=True)
class ProgramReport(Documented):
    """The results of the user's own program in a run. docs/reference/json.md describes them under ``program``."""

    committed: int | None
    lost: int | None
    uncertain: int | None
    lost_by_table: Mapping[str, int]
    unchecked: tuple[str, ...]
    recovery: str | None
    recovered_after_cluster_s: float | None
    connection: str
    output: str
    started_late: tuple[str, ...] = ()
    http: tuple[RequestCounts, ...] = ()
    assistance: str = ""
    failures_observed: bool = True
    has_unchecked_lock: bool = False
    compared: tuple[ComparedMeasure, ...] = ()
    not_compared: tuple[str, ...] = ()
    broken_invariants: tuple[str, ...] = ()

    @classmethod
    def of(cls, history: History, checks: Sequence[CheckResult], store: Path) -> ProgramReport | None:
        """Return the report for a run's program, or None if the run had none."""
        if not history.programs:
            return None
        counts = [CommitCounts.of(history, record) for record in history.programs if record.is_measured]
        gap = next(
            (piece.details for check in checks for piece in check.evidence if RECOVERY in piece.details), {}
        )
        comparisons = [record.comparison for record in history.programs if record.comparison]
        late_s = gap.get(RECOVERED_AFTER)
        return cls(
            sum(counted.committed for counted in counts) if counts else None,
            sum(counted.lost for counted in counts) if counts and history.final else None,
            sum(counted.uncertain for counted in counts) if counts and history.final else None,
            {table: count for counted in counts for table, count in counted.tables.items()},
            tuple(dict.fromkeys(text for record in history.programs for text in record.unchecked)),
            str(gap[RECOVERY]) if gap else None,
            late_s if isinstance(late_s, int | float) else None,
            "; ".join(record.connection for record in history.programs),
            str(store / OUTPUT_FILE),
            tuple(table for record in history.programs for table in _started_late(history, record)),
            tuple(counted for record in history.programs for counted in _request_counts(history, record)),
            next((record.assistance for record in history.programs if record.assistance), ""),
            all(history.ops.f_is(record.workload).any() for record in history.programs),
            any(map(_has_unchecked_lock, history.programs)),
            tuple(measure for comparison in comparisons for measure in comparison.measures),
            tuple(text for comparison in comparisons for text in comparison.unobserved),
            tuple(
                rule.name for record in history.programs for rule in record.invariants if rule.holds is False
            ),
        )

    @property
    def notes(self) -> list[tuple[str, str]]:
        """Additional lines for the report, such as what was not checked, as (label, text) pairs."""
        notes = [("HTTP", f"{counted.request}: {counted.text}") for counted in self.http]
        notes += [
            ("Compared" if measure.result == "same" else measure.result.capitalize(), measure.text)
            for measure in self.compared
        ]
        if self.not_compared:
            notes.append(("Not compared", joined(self.not_compared)))
        if self.unchecked:
            notes.append(("Not checked", joined(self.unchecked)))
        if self.has_unchecked_lock:
            notes.append(("Not checked", UNCHECKED_LOCK))
        if self.started_late:
            notes.append(
                (
                    "Not tested",
                    f"the writes to {listed(self.started_late)}, which began only after the last fault",
                )
            )
        return [*notes, ("Client settings", self.connection)]


def unobserved_failures(program: ProgramReport | None) -> str:
    """Return the text to show instead of the operation counts, or "" if the counts can be shown.

    The counts would be misleading if Outlast could not see the failed operations of the user's program.
    """
    if program is None or program.failures_observed:
        return ""
    commits = (
        "" if program.committed is None else f"The servers showed {plural(program.committed, 'commit')}. "
    )
    return f"{commits}Failed attempts were not observed: that needs --http or the line protocol"


def _has_unchecked_lock(record: ProgramRecord) -> bool:
    parts = record.steady_state.parts if record.steady_state else ()
    return any(part.kind is PartKind.LOCK for part in parts) and not (record.ids or record.invariants)


def _request_counts(history: History, record: ProgramRecord) -> Iterator[RequestCounts]:
    for key, label in enumerate(record.requests):
        sent = requests_to(history.ops, record.workload, key)
        yield RequestCounts.of(label, history.ops, sent[history.ops.invoke_ns[sent] >= history.start_ns])


def _started_late(history: History, record: ProgramRecord) -> list[str]:
    if not history.faults:
        return []
    ops, fault_ns = history.ops, max(fault.started_ns for fault in history.faults)
    keys = np.unique(ops.key[ops.f_is(commit_function(record.workload)) & (ops.invoke_ns < fault_ns)])
    return sorted(set[str]().union(*record.tables).difference(*(record.tables[key] for key in keys)))

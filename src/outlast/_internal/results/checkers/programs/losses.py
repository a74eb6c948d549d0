"""Checks a program's data for lost commits and split brain, and evaluates the drill's own SQL checks."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import ClassVar, Final

import numpy as np

from outlast._internal.base.wording import joined, plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict, worst
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.durability.lost_cause import LostCause
from outlast._internal.results.checkers.durability.lost_writes import LostWrites
from outlast._internal.results.checkers.durability.split_brain import SplitBrain
from outlast._internal.results.checkers.durability.writes import (
    acks_of,
    durable_acks_of,
    no_final_read,
    seconds_in,
)
from outlast._internal.results.checkers.programs.diagnosis import cause_in_program, released_lock
from outlast._internal.results.checkers.programs.requests import record_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.programs import (
    HEADLINE,
    UNCERTAIN,
    IdComparison,
    ProgramRecord,
    commit_function,
)

_TABLES_MAX: Final = 5
_SKIPS_STANDBY: Final = Cause(
    "program-skips-standby",
    "The cluster had a synchronous standby, but your program's commits did not wait for it.",
    remedy="Look for synchronous_commit in the program and its connection options, and leave it on for these tables.",
)
_FAILED_QUERY: Final = Cause(
    "program-sql-check",
    "The data that remained after the run does not pass the drill's own queries.",
    remedy="Run the drill with --keep, and inspect the data with `outlast psql`.",
)


@dataclass(frozen=True, slots=True)
class CommitCounts:
    """How many of a program's transactions were committed, were then lost, or have an uncertain outcome.

    Attributes:
        tables: The number of lost commits that wrote to each table, largest first.
    """

    committed: int
    lost: int
    uncertain: int
    tables: dict[str, int]

    @classmethod
    def of(cls, history: History, record: ProgramRecord) -> CommitCounts:
        ops, function = history.ops, commit_function(record.workload)
        acked = acks_of(history, function)
        lost = acked & ~durable_acks_of(history, function)
        tables = Counter[str]()
        for key, count in zip(*np.unique(ops.key[lost], return_counts=True), strict=True):
            tables.update(dict.fromkeys(record.tables[key], int(count)))
        uncertain = int((ops.f_is(function) & ops.error_is(UNCERTAIN)).sum()) + record.unrecorded
        return cls(int(acked.sum()), int(lost.sum()), uncertain, dict(tables.most_common()))


def listed(names: Sequence[str], count: int | None = None) -> str:
    """Join the first few names for a message, followed by the number of the others.

    Args:
        count: The total number, if ``names`` is not the complete list.
    """
    shown = names[:_TABLES_MAX]
    more = (len(names) if count is None else count) - len(shown)
    return joined([*shown, f"{more:,} more"] if more else shown)


def with_headline(finding: Finding, headline: str) -> Finding:
    """Add a headline to a finding. A report starts with the headline if this finding decides the verdict."""
    first, *rest = finding.evidence or [Evidence(finding.summary, ())]
    return replace(finding, evidence=(replace(first, details={**first.details, HEADLINE: headline}), *rest))


@dataclass(frozen=True, slots=True)
class ProgramLosses:
    """Checks the data that a user's program lost against the limit ``acked_lost``.

    The loss is the larger of two counts: the commits that did not survive, and the IDs that the program acknowledged
    but the database lacks.

    Attributes:
        required: Whether the drill sets the limit explicitly and the program is the drill's only workload.
        is_alone: Whether the drill has no other workload.
    """

    workload: str
    limit: int = 0
    required: bool = False
    is_alone: bool = True

    name: ClassVar[str] = "lost_writes"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the lost commits and the missing IDs.

        A commit is *uncertain* if it did not survive and Outlast cannot tell whether it was acknowledged.

        A loss within the limit normally passes. It is ``unknown`` instead if the program reported no IDs and the true
        loss could be higher. That is the case if Outlast may have missed some commits, or if the lost and uncertain
        commits together exceed the limit.
        """
        record = record_of(history, self.workload)
        counts, ids = CommitCounts.of(history, record), record.ids or IdComparison()
        if not (counts.committed or counts.uncertain or ids.acked or record.gaps):
            return self._unmeasured(history, record)
        if history.final is None:
            return no_final_read(self.name, self.limit)
        lost = max(counts.lost, ids.missing)
        # The reported IDs show exactly which commits were acknowledged, which resolves the uncertain ones.
        is_settled = bool(ids.acked) and not ids.is_partial
        is_open = not is_settled and (bool(record.gaps) or lost + counts.uncertain > self.limit)
        finding = Finding(
            self.name,
            Verdict.FAIL if lost > self.limit else Verdict.UNKNOWN if is_open else Verdict.PASS,
            "; ".join([*_loss_clauses(counts, record), *_cause_clause(history, record)]),
            value=lost,
            limit=self.limit,
            anomalies={
                name: count for name, count in (("lost", lost), ("uncertain", counts.uncertain)) if count
            },
            evidence=tuple(_loss_evidence(history, record, deadline)) if counts.lost else (),
        )
        if finding.verdict is Verdict.UNKNOWN and not record.reports_in_batches:
            return replace(finding, summary=f"{finding.summary}; stored_ids with acked_ids can settle this")
        if finding.verdict is not Verdict.FAIL:
            return finding
        finding = _with_window_of_responses(finding, history, ids)
        if record.skips_standby:
            finding = replace(finding, cause=_SKIPS_STANDBY)
        what = f"{plural(lost, 'committed transaction')}, in {listed(list(counts.tables))}"
        if lost > counts.lost + counts.uncertain or not counts.lost:
            what = f"{plural(lost, 'acknowledged ID')}: {listed(ids.first_missing, lost)}"
        return with_headline(
            finding, f"Your program lost {what}{f' (limit: {self.limit:,})' * bool(self.limit)}."
        )

    def _unmeasured(self, history: History, record: ProgramRecord) -> Finding:
        may_have_lost = record.is_measured and self.is_alone and bool(record.unchecked and history.faults)
        if record.is_measured and not record.unchecked:
            summary = "the program committed no change"
        else:
            summary = (
                f"{joined(record.unchecked or ['its writes'])} were not checked; stored_ids can check them"
            )
        verdict = Verdict.UNKNOWN if self.required or may_have_lost else Verdict.PASS
        return Finding(self.name, verdict, summary, limit=self.limit)


def _with_window_of_responses(finding: Finding, history: History, ids: IdComparison) -> Finding:
    """Give a loss the period of the requests without rows, if that is the longer one. An RPO in seconds limits it."""
    if ids.missing_between_ns is None:
        return finding
    first, *rest = finding.evidence or [Evidence(finding.summary, ())]
    from_s, until_s = (round(seconds_in(history, at_ns), 6) for at_ns in ids.missing_between_ns)
    commits_from_s, commits_until_s = first.details.get("lost_from_s"), first.details.get("lost_until_s")
    if (
        isinstance(commits_from_s, float)
        and isinstance(commits_until_s, float)
        and commits_until_s - commits_from_s >= until_s - from_s
    ):
        return finding
    details = {**first.details, "lost_from_s": from_s, "lost_until_s": until_s}
    return replace(finding, evidence=(replace(first, details=details), *rest))


def _loss_clauses(counts: CommitCounts, record: ProgramRecord) -> Iterator[str]:
    total = plural(counts.committed, "committed transaction")
    if record.ids and counts.lost and counts.lost <= record.ids.missing <= counts.lost + counts.uncertain:
        lost = plural(record.ids.missing, "transaction")
        yield f"{lost} lost out of {record.ids.acked:,} acknowledged, in {listed(list(counts.tables))}"
        yield f"missing IDs: {listed(record.ids.first_missing, record.ids.missing)}"
        return
    if counts.lost:
        tables = listed([f"{name} ({count:,})" for name, count in counts.tables.items()])
        yield f"{plural(counts.lost, 'transaction')} lost out of {counts.committed:,} committed, in {tables}"
    elif counts.committed:
        yield f"{total} survived"
    if discarded := counts.uncertain - record.unrecorded:
        yield f"{discarded:,} more {'is' if discarded == 1 else 'are'} uncertain (discarded, and possibly acknowledged)"
    if record.unrecorded:
        yield (
            f"{plural(record.unrecorded, 'transaction is', 'transactions are')} uncertain (finished, but not yet in "
            "the WAL when a server stopped, as with synchronous_commit=off)"
        )
    if (ids := record.ids) and ids.acked:
        which = f" ({listed(ids.first_missing, ids.missing)})" * bool(ids.missing)
        yield f"{ids.missing:,} of {plural(ids.acked, 'acknowledged ID')} missing{which}"
    yield from record.gaps


def _cause_clause(history: History, record: ProgramRecord) -> Iterator[str]:
    function = commit_function(record.workload)
    if lost := np.flatnonzero(acks_of(history, function) & ~durable_acks_of(history, function)).tolist():
        yield f"cause: {LostCause(history, function).counted(lost)}"


def _loss_evidence(history: History, record: ProgramRecord, deadline: int) -> Iterator[Evidence]:
    for piece in LostWrites(commit_function(record.workload)).check(history, deadline).evidence:
        tables = record.tables[history.ops.key[piece.ops[0]]]
        rest = piece.message.removeprefix(f"write {piece.details['value']}")
        details = {**piece.details, "tables": [*tables]}
        yield Evidence(f"a transaction on {listed(tables)}{rest}", piece.ops, details)


@dataclass(frozen=True, slots=True)
class ProgramSplitBrain:
    """Checks for split brain among the primaries on which the program committed."""

    workload: str
    limit: float = 0.0
    required: bool = False

    name: ClassVar[str] = "split_brain"

    def check(self, history: History, deadline: int) -> Finding:
        """Run the ``SplitBrain`` check. If no commit was seen, return ``unknown`` if ``required``, or else a pass."""
        function = commit_function(self.workload)
        if acks_of(history, function).any():
            return SplitBrain(function, self.limit).check(history, deadline)
        verdict = Verdict.UNKNOWN if self.required else Verdict.PASS
        return Finding(
            self.name, verdict, "no commit of the program was seen on the servers", limit=self.limit
        )


@dataclass(frozen=True, slots=True)
class SqlChecks:
    """Reports duplicated IDs and violated invariants in a program's data. ``ProgramLosses`` reports missing IDs."""

    workload: str
    expects_ids: bool = False

    name: ClassVar[str] = "sql_checks"

    def check(self, history: History, deadline: int) -> Finding:
        """Evaluate the recorded results.

        The verdict is ``unknown`` if a query could not be run and none failed its check.
        """
        record = record_of(history, self.workload)
        results = list(self._results(record))
        if not results:
            return no_final_read(self.name)
        verdict = worst(verdict for verdict, _ in results)
        summary = "; ".join(
            text for outcome, text in results if outcome is not Verdict.PASS or verdict is Verdict.PASS
        )
        finding = Finding(self.name, verdict, summary)
        if verdict is not Verdict.FAIL:
            return finding
        cause = released_lock(history, record) or _FAILED_QUERY
        if cause is _FAILED_QUERY and record.ids and record.ids.duplicated and history.faults:
            sentence = "An ID is stored twice. That happens if a commit is retried after its reply was lost."
            cause = cause_in_program(record, "program-retried-commit", sentence)
        return with_headline(replace(finding, cause=cause), f"{summary[0].upper()}{summary[1:]}.")

    def _results(self, record: ProgramRecord) -> Iterator[tuple[Verdict, str]]:
        if (ids := record.ids) is not None:
            if (ids.error and not ids.duplicated) or not (ids.stored or ids.acked):
                yield Verdict.UNKNOWN, f"the query stored_ids failed: {ids.error or 'it returned no rows'}"
            elif ids.duplicated:
                which = listed(ids.first_duplicated, ids.duplicated)
                yield (
                    Verdict.FAIL,
                    f"your program stored {plural(ids.duplicated, 'ID')} more than once: {which}",
                )
            elif self.expects_ids and not ids.acked:
                yield Verdict.UNKNOWN, "acked_ids matches nothing in the program's output"
            else:
                caveat = (
                    "" if ids.acked else " (the program reported no IDs, so missing ones were not checked)"
                )
                yield Verdict.PASS, f"no duplicates among {plural(ids.stored, 'stored ID')}{caveat}"
        for invariant in record.invariants:
            if invariant.holds is None:
                yield (
                    Verdict.UNKNOWN,
                    f'the invariant "{invariant.name}" could not be checked: {invariant.reason}',
                )
            elif invariant.holds:
                yield Verdict.PASS, f'the invariant "{invariant.name}" holds'
            else:
                yield Verdict.FAIL, f'the invariant "{invariant.name}" does not hold: {invariant.reason}'

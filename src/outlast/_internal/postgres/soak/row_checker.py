"""Checks that every row of the soak test's table, on every node, has the contents that were last acknowledged for it.

The checker replays the acknowledged inserts and updates to get each row's expected hashes, and compares them
with the hashes in the final read. Time and memory are linear in the number of operations and rows.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import ClassVar, Final

from outlast._internal.base.wording import plural
from outlast._internal.postgres.workloads.soak_rows import (
    INSERT,
    ROW_FIELDS,
    ROWS,
    UPDATE,
    UPDATE_ROWS,
    row_name,
)
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import (
    EVIDENCE_MAX,
    no_final_read,
    nothing_acknowledged,
)
from outlast._internal.results.checkers.values import acked, attempted, list_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.op import I64, NOT_OURS, Outcome

_NOT_UPDATED: Final = 0


@dataclass(frozen=True, slots=True)
class _Known:
    """The last acknowledged contents of a row.

    Attributes:
        updated: Whether an update of the row was acknowledged.
        first: The row's ``state`` at its insert, or None if the insert was not acknowledged. ``state`` is the hash of
            the columns that an update changes.
    """

    number: int
    fixed: int
    state: int
    updated: bool
    first: int | None = None


@dataclass(frozen=True, slots=True)
class _Row:
    """A row in the final read.

    ``updated_us`` is the row's update time in µs since 1970. It is 0 if the row was never updated, and -1 if the
    row's operation type or update time is invalid.
    """

    number: int
    fixed: int
    state: int
    updated_us: int


@dataclass(frozen=True, slots=True)
class RowsAsAcked:
    """Checks that every row has its last acknowledged contents.

    The contents come from the final read, and from each update, which reports what the row held beforehand.

    The anomalies are:

    - ``altered``: a row has contents that were never acknowledged.
    - ``foreign``: the workload did not write the row.
    - ``stale``: a row lacks an acknowledged update.
    - ``missing``: an acknowledged row is absent from a node.

    An update whose outcome is unknown may have changed up to ``UPDATE_ROWS`` rows that had never been updated, and
    given them all the same update timestamp. Such rows are not anomalies.

    A node whose table has the same hash as the primary's is assumed to have the same rows.

    Attributes:
        open_updates: How many updates may have been running while the rows were read. They skip each other's rows.
    """

    workload: str = INSERT
    limit: int = 0
    open_updates: int = 0

    name: ClassVar[str] = "rows_as_acked"

    def check(self, history: History, deadline: int) -> Finding:
        """Count the anomalous rows on all nodes.

        The verdict is INVALID if nothing was acknowledged, and UNKNOWN without a final read.
        """
        if not len(acked(history.ops, INSERT)):
            return nothing_acknowledged(self.name, self.limit)
        final = history.final
        if final is None or self.workload + ROWS not in final.values:
            return no_final_read(self.name, self.limit)
        known, evidence = _acknowledged(history)
        counts = Counter({"altered": len(evidence)})
        unknown = [
            index
            for index in attempted(history.ops, UPDATE).tolist()
            if history.ops.outcome[index] != int(Outcome.OK)
        ]
        possible = {
            int(history.ops.value[index])
            for index in attempted(history.ops, INSERT).tolist()
            if history.ops.outcome[index] != int(Outcome.OK)
        }
        held = {final.primary: final.values[self.workload + ROWS]}
        held |= {
            node: values[self.workload + ROWS]
            for node, values in final.strays.items()
            if self.workload + ROWS in values
        }
        primary = _rows(held[final.primary])
        alike = [
            content.node
            for content in final.contents
            if content.node not in held or content.node == final.primary
        ]
        for node, values in held.items():
            rows = primary if node == final.primary else _rows(values)
            nodes = ", ".join(alike or [node]) if node == final.primary else node
            judged = _Judge(nodes, rows, known, possible, len(unknown), self.open_updates)
            found = judged.found(None if node == final.primary else primary)
            counts.update(kind for kind, _ in found)
            evidence += [content for _, content in found]
        total = sum(counts.values())
        said = (
            f"checked {len(primary):,} rows on {plural(len(final.contents), 'node')}; "
            f"{plural(total, 'differs', 'differ')} from what was committed"
        )
        if total:
            said += f": {evidence[0].message}"
        return Finding(
            self.name,
            Verdict.FAIL if total > self.limit else Verdict.PASS,
            said,
            value=total,
            limit=self.limit,
            anomalies={name: count for name, count in counts.items() if count},
            evidence=tuple(evidence[: 2 * EVIDENCE_MAX]),
        )


def _acknowledged(history: History) -> tuple[dict[int, _Known], list[Evidence]]:
    """Return each row's last acknowledged contents by ID, and evidence of updates that found unexpected contents."""
    ops = history.ops
    known: dict[int, _Known] = {}
    broken = []
    for index in acked(ops, INSERT, UPDATE).tolist():
        told = list_of(ops, index)
        if ops.f_names[int(ops.f[index])] == INSERT:
            known[int(told[0])] = _Known(
                int(ops.value[index]), int(told[1]), int(told[2]), False, int(told[2])
            )
            continue
        for row_id, number, fixed, before, after in told:
            was = known.get(int(row_id))
            if was is not None and (was.number, was.fixed, was.state) != (
                int(number),
                int(fixed),
                int(before),
            ):
                place = ops.node_name(index) or "the primary"
                message = f"row {row_id} ({row_name(was.number)}) on {place} was changed"
                broken.append(_evidence(f"{message} between its insert and its update", int(row_id), ""))
            known[int(row_id)] = _Known(int(number), int(fixed), int(after), True, was.first if was else None)
    return known, broken


@dataclass(frozen=True, slots=True)
class _Judge:
    """Compares one node's rows with the acknowledged contents.

    Attributes:
        node: The node's name, or the names of all nodes that have these rows.
        possible: The row numbers of the inserts that may have taken effect without being acknowledged.
        unknown_updates: The number of updates that may have taken effect without being acknowledged.
    """

    node: str
    rows: dict[int, _Row]
    known: dict[int, _Known]
    possible: set[int]
    unknown_updates: int
    open_updates: int

    def found(self, primary: dict[int, _Row] | None) -> list[tuple[str, Evidence]]:
        """Return the type and evidence of each anomaly.

        Args:
            primary: The primary's rows, which are the reference for rows that were never acknowledged. It is
                None if this node is the primary.
        """
        wrong: list[tuple[str, Evidence]] = []
        old: list[tuple[str, Evidence]] = []
        doubtful: dict[int, list[int]] = {}
        there: set[int] = set()
        for row_id, row in self.rows.items():
            was = self.known.get(row_id)
            # The row's insert was not acknowledged, although an update of the row may have been.
            if was is None or was.first is None:
                if row.number not in self.possible:
                    wrong.append(self._say("foreign", row_id, row.number, "was not written by the workload"))
                    continue
                if row.number in there:
                    wrong.append(self._say("foreign", row_id, row.number, "is duplicated"))
                    continue
                there.add(row.number)
            if was is None:
                if primary is not None and primary.get(row_id) != row:
                    wrong.append(
                        self._say("altered", row_id, row.number, "differs from the row on the primary")
                    )
            elif (row.number, row.fixed) != (was.number, was.fixed):
                wrong.append(
                    self._say("altered", row_id, was.number, "has a different value or insert timestamp")
                )
            elif row.state != was.state:
                if was.updated and row.state == was.first:
                    old.append(self._say("stale", row_id, was.number, "is missing a committed update"))
                elif was.updated or row.updated_us <= _NOT_UPDATED:
                    wrong.append(
                        self._say(
                            "altered",
                            row_id,
                            was.number,
                            "has a different operation type or update timestamp",
                        )
                    )
                else:
                    doubtful.setdefault(row.updated_us, []).append(row_id)
        wrong += self._unexplained(doubtful.values())
        wrong += old
        wrong += [
            self._say("missing", row_id, self.known[row_id].number, "is missing")
            for row_id in sorted(self.known.keys() - self.rows.keys())
        ]
        return wrong

    def _unexplained(self, groups: Iterable[list[int]]) -> list[tuple[str, Evidence]]:
        """Report updated rows that neither an acknowledged nor an indeterminate update explains.

        An update picks the oldest unlocked rows that have not been updated yet. So an indeterminate update is not
        taken to explain a group of rows that are all newer than some unlocked row that was never updated.

        Args:
            groups: The IDs of the rows without an acknowledged update, grouped by update timestamp.
        """
        wrong = []
        left = self.unknown_updates
        waiting = sorted(
            row_id for row_id, row in self.rows.items() if row_id in self.known and not row.updated_us
        )
        locked_max = UPDATE_ROWS * max(0, self.open_updates - 1)
        oldest = min(waiting[locked_max:], default=None)
        for rows in groups:
            if left and len(rows) <= UPDATE_ROWS and (oldest is None or min(rows) < oldest):
                left -= 1
                continue
            wrong += [
                self._say(
                    "altered",
                    row,
                    self.known[row].number,
                    "is marked as updated, but the workload did not update it",
                )
                for row in rows
            ]
        return wrong

    def _say(self, kind: str, row_id: int, number: int, what: str) -> tuple[str, Evidence]:
        name = row_name(number) if number != NOT_OURS else "unrecognized value"
        return kind, _evidence(f"row {row_id} ({name}) on {self.node} {what}", row_id, self.node)


def _evidence(message: str, row_id: int, node: str) -> Evidence:
    return Evidence(message, (), {"row": row_id, "node": node})


def _rows(values: I64) -> dict[int, _Row]:
    table = values.reshape(-1, len(ROW_FIELDS)).tolist()
    return {row_id: _Row(*rest) for row_id, *rest in table}

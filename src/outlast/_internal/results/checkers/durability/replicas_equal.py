"""Checks that every node has the same data at the end of the run."""

from __future__ import annotations

from dataclasses import dataclass
from typing import ClassVar, Final

from outlast._internal.base.units import format_lsn
from outlast._internal.base.wording import joined, plural
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.writes import no_final_read, nothing_acknowledged
from outlast._internal.results.history.history import NO_TABLE, FinalRead, History, NodeContent, excused_nodes
from outlast._internal.results.history.op import Outcome

_NOT_BACK: Final = "{} did not come back or did not catch up"
_SECOND_PRIMARY: Final = "{} was last seen running as a second primary"


@dataclass(frozen=True, slots=True)
class ReplicasEqual:
    """Compares the content hash of every table on every node with the primary's.

    The anomalies are:

    - ``missing``: A node did not come back or did not catch up.
    - ``behind``: A node was read before it had replayed the primary's last LSN.
    - ``different``: A table on a node differs from the primary's.
    """

    name: ClassVar[str] = "replicas_equal"

    def check(self, history: History, deadline: int) -> Finding:
        """Report whether all nodes have the same data. O(nodes · tables).

        The verdict is ``unknown`` if the nodes' data was not read at the end of the run. It is ``invalid`` if the
        cluster has a single node or no tables, or if nothing was acknowledged. A node that may stay down, for
        example because its fault is never healed, is compared only if it was read.
        """
        final = history.final
        if final is None:
            return no_final_read(self.name, True)
        absent = _absent(history, final)
        rivals = [node for node in absent if node in _other_primaries(history, final)]
        missing = [_missing(node, _NOT_BACK) for node in absent if node not in rivals]
        undemoted = [_missing(node, _SECOND_PRIMARY) for node in rivals]
        behind = [_behind(content, final) for content in final.contents if content.lsn < final.lsn]
        different = _differences(final)
        counts = {"missing": len(absent), "behind": len(behind), "different": len(different)}
        anomalies = {name: count for name, count in counts.items() if count}
        if anomalies:
            parts = {
                "the data on {} differs from the primary's": different,
                "{} had not caught up with the primary": behind,
                _NOT_BACK: missing,
                _SECOND_PRIMARY: undemoted,
            }
            said = "; ".join(
                text.format(joined(list(dict.fromkeys(str(piece.details["node"]) for piece in pieces))))
                for text, pieces in parts.items()
                if pieces
            )
            evidence = (*different, *behind, *missing, *undemoted)
            return Finding(
                self.name,
                Verdict.FAIL,
                said,
                False,
                True,
                anomalies,
                evidence,
            )
        read = {content.node for content in final.contents}
        left_out = ", ".join(sorted(_observed(history, final) - read))
        is_permanent = any(fault.permanent for fault in history.faults)
        if len(final.contents) < 2 and left_out and not is_permanent:
            summary = f"only {final.primary} is in service; {left_out} needs an operator and was not compared"
            return Finding(self.name, Verdict.PASS, summary, limit=True)
        if len(final.contents) < 2 and left_out:
            summary = (
                f"cannot compare the nodes, because the fault on {left_out} is never healed; set replicas_equal: "
                "false"
            )
            return Finding(self.name, Verdict.UNKNOWN, summary, limit=True)
        if len(final.contents) < 2:
            return Finding(
                self.name,
                Verdict.INVALID,
                "cannot compare the nodes, because fewer than two are available",
                limit=True,
            )
        if all(told == NO_TABLE for content in final.contents for told in content.table_hashes.values()):
            return Finding(
                self.name,
                Verdict.INVALID,
                "cannot compare the nodes, because none of them has any tables",
                limit=True,
            )
        if not history.ops.outcome_is(Outcome.OK).any():
            return nothing_acknowledged(self.name, True)
        rows = sum(final.contents[0].row_counts.values())
        said = f"{len(final.contents)} nodes have the same {plural(rows, 'row')}"
        said += f" at {format_lsn(final.lsn)}" if final.lsn else ""
        reason = "heal: never" if is_permanent else "it needs an operator"
        said += f"; {left_out} could not be compared ({reason})" if left_out else ""
        return Finding(self.name, Verdict.PASS, said, value=True, limit=True)


def _observed(history: History, final: FinalRead) -> set[str]:
    return {seen.node for seen in history.observations if seen.source == "node"} - set(final.removed)


def _absent(history: History, final: FinalRead) -> list[str]:
    """Return the nodes that should have been read but were not.

    The result starts with the nodes in ``final.missing``. It adds the primary if that was not read. It also adds
    each unread node that was observed during the run, unless the node was removed or a fault may leave it down.
    """
    seen = _observed(history, final) - excused_nodes(history.faults)
    read = {content.node for content in final.contents}
    return [*final.missing, *sorted((seen | {final.primary}) - read - set(final.missing))]


def _other_primaries(history: History, final: FinalRead) -> set[str]:
    """Return the nodes that were last seen as primaries beside the one that was read."""
    roles = {seen.node: seen.role for seen in history.observations if seen.source == "node"}
    primaries = {node for node, role in roles.items() if role == "primary"}
    return primaries - {final.primary} if final.primary in primaries else set()


def _missing(node: str, template: str) -> Evidence:
    return Evidence(template.format(node), (), {"node": node})


def _behind(content: NodeContent, final: FinalRead) -> Evidence:
    return Evidence(
        f"{content.node} was at {format_lsn(content.lsn)}, behind the primary at {format_lsn(final.lsn)}",
        (),
        {"node": content.node, "lsn": format_lsn(content.lsn)},
    )


def _table_size(rows: int | None) -> str:
    return "no table" if rows is None else plural(rows, "row")


def _differences(final: FinalRead) -> list[Evidence]:
    """Return one piece of evidence for each table on each node that differs from the primary's."""
    if not final.contents:
        return []
    reference = next((c for c in final.contents if c.node == final.primary), final.contents[0])
    differences = []
    for content in final.contents:
        for table in sorted(reference.table_hashes.keys() | content.table_hashes.keys()):
            if content.table_hashes.get(table) != reference.table_hashes.get(table):
                rows, expected = content.row_counts.get(table), reference.row_counts.get(table)
                how = f"expected {_table_size(expected)}, got {_table_size(rows)}"
                if rows == expected and rows is not None:
                    how = f"both have {_table_size(rows)}, but with different contents"
                message = f"{table} on {content.node} differs from {reference.node}: {how}"
                differences.append(Evidence(message, (), {"node": content.node, "table": table}))
    return differences

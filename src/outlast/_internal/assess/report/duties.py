"""Arranges the matrix of hosts and duties, in the same way for every report."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from outlast._internal.assess.report.wording import listed, seconds, sentence
from outlast._internal.results.history.coverage import BY_OPERATOR, NEEDS_HOSTS, WHOLE_CLUSTER, HostDuty
from outlast._internal.results.history.duties import (
    CATCHES_UP,
    FOLLOWS,
    LOSS_SURVIVED,
    REBUILT,
    REJOINS,
    SITE_FOLLOWS,
    SITE_TAKES_OVER,
    TAKES_OVER,
    DutyKind,
)

_FIRST_ROWS: Final = (TAKES_OVER, FOLLOWS, REJOINS, LOSS_SURVIVED, CATCHES_UP, REBUILT)
_LABEL_ENDINGS: Final = {
    DutyKind.TAKEOVER: "as primary",
    DutyKind.FOLLOW: "the new primary",
    DutyKind.REJOIN: "after a failure",
    DutyKind.LOSS: "(writes go on)",
    DutyKind.CATCH_UP: "after a long absence",
    DutyKind.REBUILD: "after losing its data",
    DutyKind.SERVE: "the clients",
    DutyKind.HANDOVER: "when it is down",
    DutyKind.FAILOVER: "a failed primary",
    DutyKind.ARCHIVE: "its WAL",
    DutyKind.SLOT: "after a failover",
}
"""What a table adds to a duty's label. The labels are part of the stored formats, so they stay short."""
_NAMED_CELLS_MAX: Final = 6
"""If more cells than this are untested for one reason, they are counted instead of named."""


@dataclass(frozen=True, slots=True)
class DutyMatrix:
    """The duties of an assessment. The matrix is empty if none of them was tested.

    Attributes:
        rows: For each duty's title, its cells by host.
        shared: The duties that no single host has.
    """

    hosts: list[str]
    rows: dict[str, dict[str, HostDuty]]
    shared: list[HostDuty]


def duty_matrix(coverage: Sequence[HostDuty]) -> DutyMatrix:
    if all(cell.state == "untested" for cell in coverage):
        return DutyMatrix([], {}, [])
    own = [cell for cell in coverage if cell.host != WHOLE_CLUSTER]
    rows: dict[str, dict[str, HostDuty]] = {}
    for cell in sorted(own, key=_row_order):
        rows.setdefault(duty_title(cell), {})[cell.host] = cell
    shared = [cell for cell in coverage if cell.host == WHOLE_CLUSTER]
    return DutyMatrix(sorted({cell.host for cell in own}), rows, shared)


def duty_title(cell: HostDuty) -> str:
    """Return a duty's label, completed so that it needs no explanation."""
    return f"{cell.duty} {_LABEL_ENDINGS.get(cell.kind, '')}".rstrip()


def explain_cells(matrix: DutyMatrix) -> str:
    """Return a sentence for each kind of cell in a matrix that does not explain itself."""
    sentences = []
    cells = [cell for row in matrix.rows.values() for cell in row.values()]
    shown = [*cells, *matrix.shared]
    if any(cell.state == "proved" and cell.downtime_s is not None for cell in shown):
        sentences.append(
            "A time means that the check passed, and that the clients which it watched were down for that long."
        )
    if len(cells) < len(matrix.rows) * len(matrix.hosts):
        sentences.append(
            "A dash means that the check does not apply, or that a similar host was tested instead."
        )
    if any(cell.label == BY_OPERATOR for cell in shown):
        sentences.append(
            f'"{BY_OPERATOR.capitalize()}" means that Outlast ran commands that a person must run.'
        )
    if any(cell.label.startswith(NEEDS_HOSTS) for cell in shown):
        sentences.append(f'"{NEEDS_HOSTS.capitalize()}" names the only hosts that offer the port.')
    return " ".join(sentences)


def _row_order(cell: HostDuty) -> tuple[int, str]:
    """Put the duties of nodes first, and keep those of one program together."""
    rank = _FIRST_ROWS.index(cell.task) if cell.task in _FIRST_ROWS else len(_FIRST_ROWS)
    return rank, cell.duty.partition(" ")[0]


def is_failing(cell: HostDuty) -> bool:
    return cell.state == "failed" and not cell.is_accepted


def state_text(cell: HostDuty) -> str:
    """Return a cell's text, without its label. A proved duty shows its downtime, if that was measured."""
    if cell.state == "proved":
        return "yes" if cell.downtime_s is None else seconds(cell.downtime_s)
    if cell.state == "failed":
        return "accepted" if cell.is_accepted else "FAIL"
    if cell.never_worked:
        return "accepted" if cell.is_accepted else "unusable"
    return "untested"


def labelled_state(cell: HostDuty) -> str:
    return f"{state_text(cell)} {cell.label}".rstrip()


def duty_names(cells: Sequence[HostDuty]) -> str:
    """Name some cells, as in "follows (db1, db2) and rejoins (db3)"."""
    hosts: dict[str, list[str]] = {}
    for cell in cells:
        hosts.setdefault(cell.duty, []).append(cell.host)
    return listed(
        [
            duty if own == [WHOLE_CLUSTER] else f"{duty} ({', '.join(sorted(own))})"
            for duty, own in hosts.items()
        ]
    )


def unproved_duties(coverage: Sequence[HostDuty]) -> list[tuple[HostDuty, str]]:
    """Explain the cells that are not proved, the failed ones first.

    Cells with the same state and reason share an entry, which has the first of them and the explanation.
    """
    groups: dict[tuple[str, str], list[HostDuty]] = {}
    for cell in sorted(coverage, key=lambda cell: (cell.state != "failed", cell.is_accepted)):
        if cell.state != "proved":
            groups.setdefault((state_text(cell), cell.reason), []).append(cell)
    return [(cells[0], _explanation(cells)) for cells in groups.values()]


def _explanation(cells: Sequence[HostDuty]) -> str:
    is_pending = all(cell.state == "untested" and cell.is_testable for cell in cells)
    text = f"{len(cells)} checks" if is_pending and len(cells) > _NAMED_CELLS_MAX else duty_names(cells)
    if reason := cells[0].reason:
        text += f": {sentence(reason)}"
    steps = dict.fromkeys(cell.step for cell in cells if cell.step and cell.state == "failed")
    return f"{text} [test: {', '.join(steps)}]" if steps else text


def _quoted_in(summary: str, coverage: Sequence[HostDuty]) -> list[HostDuty]:
    return [cell for cell in coverage if cell.state == "failed" and cell.reason and cell.reason in summary]


def without_duty_reasons(summary: str, coverage: Sequence[HostDuty]) -> str:
    """Return a finding's summary, or a reference to the failed duties if it only repeats their reasons."""
    cells = _quoted_in(summary, coverage)
    rest = summary
    for cell in cells:
        rest = rest.replace(cell.reason, "")
    if not cells or rest.strip("; "):
        return summary
    return f"This check failed: {duty_names(cells)}. The reason is below the table of checks"


def facts_heading(coverage: Sequence[HostDuty]) -> str:
    has_site = any(cell.facts for cell in coverage if cell.task in (SITE_FOLLOWS, SITE_TAKES_OVER))
    return "WAL, backups and the standby site" if has_site else "WAL and backups"


def recovery_facts(coverage: Sequence[HostDuty]) -> list[tuple[str, bool]]:
    """Return the sentences about WAL and backups, each with whether it is a risk. The risks come first."""
    coverage = [cell for cell in coverage if cell.losses is None]  # the risk of a second loss is a finding
    risks = dict.fromkeys((text for cell in coverage for text in cell.risks), True)
    facts = dict.fromkeys((text for cell in coverage for text in cell.facts if text not in risks), False)
    return [*risks.items(), *facts.items()]


def duty_counts(coverage: Sequence[HostDuty]) -> str:
    """Return a sentence that counts the duties by their state, or "" if there are none."""
    failed = [cell for cell in coverage if cell.state == "failed"]
    untested = [cell for cell in coverage if cell.state == "untested" and not cell.never_worked]
    unusable = [cell for cell in coverage if cell.state == "untested" and cell.never_worked]
    numbers = {
        "passed": sum(cell.state == "proved" for cell in coverage),
        "failed": sum(not cell.is_accepted for cell in failed),
        "unusable": sum(not cell.is_accepted for cell in unusable),
        "accepted": sum(cell.is_accepted for cell in (*failed, *unusable)),
        "untested": len(untested),
    }
    counts = [f"{number} {state}" for state, number in numbers.items() if number]
    if impossible := sum(not cell.is_testable for cell in untested):
        counts[-1] += f" (of which {impossible} cannot be tested on this cluster)"
    return f"The tests also check what each host must do: {', '.join(counts)}." if counts else ""

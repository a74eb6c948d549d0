"""Prints the matrix of hosts and duties on a terminal, with a row for each duty and a column for each host."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from outlast._internal.assess.report.columns import add_columns, table_width
from outlast._internal.assess.report.duties import (
    DutyMatrix,
    duty_matrix,
    duty_title,
    explain_cells,
    is_failing,
    labelled_state,
    state_text,
    unproved_duties,
)
from outlast._internal.assess.report.footnotes import Footnotes
from outlast._internal.results.history.coverage import HostDuty
from outlast._internal.results.report.lines import Lines, Span


def add_duty_table(out: Lines, coverage: Sequence[HostDuty]) -> None:
    """Add the matrix. If it is too wide, its labels become footnotes, and then it is split between hosts."""
    matrix = duty_matrix(coverage)
    notes = Footnotes()
    letters: dict[str, str] = {}
    if table_width(_table(matrix, matrix.hosts, letters)) > out.width:
        labels = [cell.label for cells in matrix.rows.values() for cell in cells.values() if cell.label]
        letters = {label: notes.mark([label]) for label in labels}
    for hosts in _hosts_that_fit(matrix, letters, out.width):
        out.line()
        add_columns(out, _table(matrix, hosts, letters))
    notes.add_to(out)
    if matrix.shared:
        out.line()
        add_columns(out, [[(duty_title(cell), ""), _span(cell, {})] for cell in matrix.shared])
    out.prose(explain_cells(matrix), "dim")


def duty_items(coverage: Sequence[HostDuty]) -> list[tuple[Span, str]]:
    """Return a prefix and a text for each reason why duties are not proved."""
    return [((f"{state_text(cell):10}", _style(cell)), text) for cell, text in unproved_duties(coverage)]


def _hosts_that_fit(matrix: DutyMatrix, letters: Mapping[str, str], width: int) -> Iterator[list[str]]:
    hosts: list[str] = []
    for host in matrix.hosts:
        if hosts and table_width(_table(matrix, [*hosts, host], letters)) > width:
            yield hosts
            hosts = []
        hosts.append(host)
    if hosts:
        yield hosts


def _table(matrix: DutyMatrix, hosts: Sequence[str], letters: Mapping[str, str]) -> list[list[Span]]:
    table = [[(text, "bold") for text in ("Check", *hosts)]]
    for duty, cells in matrix.rows.items():
        if any(host in cells for host in hosts):
            table.append([(duty, ""), *(_span(cells.get(host), letters) for host in hosts)])
    return table


def _span(cell: HostDuty | None, letters: Mapping[str, str]) -> Span:
    if cell is None:
        return "-", "dim"
    if cell.label in letters:
        return f"{state_text(cell)} {letters[cell.label]}", _style(cell)
    return labelled_state(cell), _style(cell)


def _style(cell: HostDuty) -> str:
    if is_failing(cell):
        return "bold red"
    return "green" if cell.state == "proved" else "yellow"

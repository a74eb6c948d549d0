"""The text chart of a run: roles, faults, and kept and lost writes."""

from __future__ import annotations

from pages import partition_history

from outlast._internal.results.history.history import History
from outlast._internal.results.report.picture import picture


def test_the_chart_shows_the_roles_fault_and_lost_writes_of_a_partition() -> None:
    """The old primary acknowledges until 7 s, and all of it since 4 s is lost."""
    lines = dict(line.split("  ", 1) for line in picture(partition_history(), width=32)[:-2])
    assert lines["pg-node-1"].strip().startswith("PPPPPPPP")
    assert lines["pg-node-2"].endswith("P")
    writes = lines["writes"].lstrip()
    assert writes.startswith("#######") and "!!!!" in writes and writes.endswith("#")
    assert writes.index("!") in range(7, 10) and writes.rindex("!") in range(12, 16)
    assert "=" in lines["faults"] and not lines["faults"].strip(" =")


def test_an_empty_history_has_no_chart() -> None:
    from histories import ops

    assert picture(History(ops([]))) == ()

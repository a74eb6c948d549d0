"""Faults are shown, and rejoins are timed, by when a fault really began and ended."""

from __future__ import annotations

from dataclasses import replace

from histories import ops
from pages import partition_history

from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.availability.fault_end_times import healed_at_real_ends
from outlast._internal.results.checkers.availability.rejoin import Rejoin
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.history import Ending, FaultRecord, History, NodeObservation
from outlast._internal.results.report.picture import picture
from outlast._internal.results.report.run_report import _fault


def reboot(zero_ns: int = 0) -> FaultRecord:
    """Off from 3 s to 13 s; its injection returned at 15 s, and the end of the load healed it at 30 s."""
    start, end, returned, healed = (zero_ns + at_s * NS_PER_S for at_s in (3, 13, 15, 30))
    record = FaultRecord("host_restart", ("pg-node-2",), start, start, returned, healed, True, "booted again")
    return replace(record, ended_ns=end, ending=Ending.COMPLETED)


def sixty_seconds() -> History:
    """A load of 60 s whose last reply came long before its end."""
    history = partition_history()
    return replace(history, faults=(reboot(history.start_ns),), end_ns=history.start_ns + 60 * NS_PER_S)


def test_the_text_chart_spans_the_load_and_draws_a_fault_from_its_start_to_its_end() -> None:
    lines = picture(sixty_seconds(), width=60)
    indent = len("pg-node-1  ")
    assert next(line for line in lines if line.startswith("faults"))[indent:] == "   " + "=" * 11
    assert lines[-2].endswith(" 60 s")


def test_a_slow_healing_is_not_shown_as_part_of_the_fault() -> None:
    history = sixty_seconds()
    (off,) = history.faults
    off = replace(off, healing_ns=off.ended_ns, ended_ns=None, ending="")
    assert _fault(off, history).when == "from 3.0 s to 13.0 s (healing took until 30.0 s)"
    assert _fault(replace(off, healed_ns=None), history).when == "from 3.0 s, not healed"
    assert picture(replace(history, faults=(off,)), width=60) == picture(history, width=60)


def test_a_rejoin_is_timed_from_the_real_end() -> None:
    seen = tuple(
        NodeObservation(at_ns=at_s * NS_PER_S, node=node, source="node", role=role, timeline=1, lsn=at_s)
        for at_s in range(1, 33)
        for node, role in (("pg-node-1", "primary"), ("pg-node-2", "" if 3 <= at_s < 18 else "standby"))
    )
    finding = Rejoin(3.0).check(History(ops([]), faults=(reboot(),), observations=seen), 0)
    assert (finding.verdict, finding.value) == (Verdict.FAIL, 5.0)


def test_a_rejoin_is_not_timed_while_another_fault_holds_the_node() -> None:
    cut = FaultRecord("net_partition", ("pg-node-2",), 0, 0, 0, 20 * NS_PER_S, True, "")
    assert healed_at_real_ends([reboot(), cut])[0].healed_ns == 20 * NS_PER_S
    elsewhere = replace(cut, targets=("pg-node-3",))
    assert healed_at_real_ends([reboot(), elsewhere])[0].healed_ns == 13 * NS_PER_S

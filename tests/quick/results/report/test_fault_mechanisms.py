"""A fault's record and the report name the mechanism that injected it."""

from __future__ import annotations

from dataclasses import replace

from histories import Row, Story, fault

from outlast._internal.base.documents import JSON
from outlast._internal.results.history.history import FaultRecord
from outlast._internal.results.report.html.narrative import story


def test_a_fault_record_reports_its_mechanisms() -> None:
    mechanisms: dict[str, JSON] = {
        "mechanisms": ["NFQUEUE target before routing in the receiving host"],
        "rules": [1],
    }
    record = FaultRecord("net_delay", ("n1",), 0, 0, 1, 2, True, "", details=mechanisms)
    assert record.means == ("NFQUEUE target before routing in the receiving host",)


def test_missing_or_malformed_mechanisms_give_an_empty_list() -> None:
    assert FaultRecord("process_kill", ("n1",), 0, 0, 1, 2, True, "").means == ()
    assert FaultRecord("x", ("n1",), 0, 0, 1, 2, True, "", details={"mechanisms": "odd"}).means == ()


def test_the_timeline_names_the_mechanism_of_a_fault() -> None:
    struck = replace(fault(2.0, "net_delay"), details={"mechanisms": ["a queue"]})
    history = Story([Row(1, 1.0)], faults=[struck, fault(3.0)]).history()
    told = [moment.text for moment in story(history, (), (), 10.0) if moment.kind == "fault"]
    assert told == [
        "The fault net_delay on n1 took effect, using a queue.",
        "The fault host_power_off on n1 took effect.",
    ]

"""A fault that Outlast could not heal makes a run invalid, unless the cluster failed in a way that it cannot cause."""

from dataclasses import replace

import pytest

from outlast._internal.drill.run.conclude import RunStart, judge_and_store
from outlast._internal.results.checkers.base import Evidence, Finding, Verdict
from outlast._internal.results.checkers.durability.replicas_equal import ReplicasEqual
from outlast._internal.results.checkers.fault_effects import FaultEffects, unless_unhealed
from outlast._internal.results.history.history import FaultRecord, FinalRead, History
from outlast._internal.results.history.sketch import sketch
from outlast._internal.results.history.store import RunDocument

S = 10**9
STUCK = FaultRecord("net_partition", ("n2",), S, S, S, None, True, "NOT HEALED", healing_ns=10 * S)
FINAL = FinalRead("n1", 1, 0, 0, {}, (), missing=("n2",))
RUN = History(sketch("0 does append 1"), (STUCK,), final=FINAL, start_ns=0, end_ns=20 * S)


@pytest.mark.parametrize(
    ("fault", "verdict"),
    [
        (STUCK, "invalid"),
        (replace(STUCK, healed_ns=11 * S), "fail"),
        (replace(STUCK, permanent=True), "fail"),
    ],
)
async def test_a_node_that_stays_away_fails_the_run_only_if_no_heal_failed(tmp_path, fault, verdict):
    document = RunDocument("d", "patroni", "fast", 1, "", "")
    checkers = [FaultEffects(1), ReplicasEqual()]
    result = await judge_and_store(replace(RUN, faults=(fault,)), document, checkers, RunStart.now(tmp_path))
    assert result.verdict == verdict


def outage(until_s):
    return Finding("outage", Verdict.FAIL, "long", evidence=(Evidence("", details={"until_s": until_s}),))


@pytest.mark.parametrize(
    "finding",
    [
        Finding("lost_writes", Verdict.FAIL, "lost", anomalies={"lost": 1}),
        Finding("split_brain", Verdict.FAIL, "two writers"),
        Finding("replicas_equal", Verdict.FAIL, "unequal", anomalies={"missing": 1, "different": 1}),
        outage(9.0),
    ],
)
def test_what_the_failed_heal_cannot_have_caused_still_fails(finding):
    assert unless_unhealed(finding, RUN) == finding


def test_a_heal_that_failed_after_the_load_excuses_nothing_during_it():
    slow = Finding("availability", Verdict.FAIL, "low")
    assert unless_unhealed(slow, RUN).summary == "Outlast could not heal net_partition on n2: low"
    assert unless_unhealed(slow, replace(RUN, end_ns=10 * S)) == slow
    assert unless_unhealed(outage(15.0), RUN).verdict is Verdict.INVALID

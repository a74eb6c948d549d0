"""A log is down while any of its partitions is down."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import numpy as np
import pytest
from histories import Row, Story, fault, refused, steady

from outlast._internal.results.checkers.availability.outage import Outage
from outlast._internal.results.checkers.base import Finding, Verdict

Sent = tuple[int, int, Sequence[Row]]
"""A process, a partition, and the ops that the process sent to that partition."""

SERVED: Sent = (0, 0, steady(0, 10))


def judge(*sent: Sent) -> Finding:
    rows = sorted(
        ((row, process, key) for process, key, many in sent for row in many), key=lambda one: one[0].at
    )
    numbered = [replace(row, value=value) for value, (row, _, _) in enumerate(rows)]
    history = Story(numbered, faults=[fault(3)]).history()
    assert history.final is not None
    _, processes, keys = zip(*rows, strict=True)
    ops = replace(history.ops, process=np.array(processes, dtype=np.int32), key=np.array(keys))
    final = replace(history.final, values={**history.final.values, "append@1": np.array([], dtype=np.int64)})
    return Outage(limit=2).check(replace(history, ops=ops, final=final), 0)


@pytest.mark.parametrize("tries_until", [3.1, 7], ids=["it looks for a leader", "it is refused"])
def test_one_unavailable_partition_is_an_outage_even_if_another_serves(tries_until: float) -> None:
    found = judge(SERVED, (1, 1, [*steady(0, 3), *refused(3, tries_until), *steady(7, 10)]))
    assert found.verdict is Verdict.FAIL
    assert found.value == pytest.approx(4.001)
    assert "in partition 1 after host_power_off" in found.summary


def test_brief_recoveries_of_one_partition_do_not_end_its_outage() -> None:
    flapping = [*refused(3, 4.5), *steady(4.5, 5), *refused(5, 6.5)]

    found = judge(SERVED, (1, 1, [*steady(0, 3), *flapping, *steady(6.5, 10)]))

    assert found.verdict is Verdict.FAIL
    assert found.value == pytest.approx(3.501)
    assert "in partition 1" in found.summary


@pytest.mark.parametrize(("since", "verdict"), [(3, Verdict.FAIL), (9, Verdict.UNKNOWN)])
def test_a_partition_that_never_comes_back_does_not_pass(since: float, verdict: Verdict) -> None:
    found = judge(SERVED, (1, 1, [*steady(0, since), *refused(since, since + 0.1)]))
    assert found.verdict is verdict
    assert found.value == pytest.approx(10 - since)


def test_one_failing_client_is_not_an_outage_if_the_partition_serves_another() -> None:
    assert judge(SERVED, (1, 0, [*steady(0, 3), *refused(3, 10)])).value == pytest.approx(0.1)


def test_a_partition_is_not_down_while_no_operation_waits_for_it() -> None:
    seldom = [*refused(3.05, 3.15), *refused(6.05, 6.15), *steady(9.05, 9.15)]
    assert judge(SERVED, (0, 1, seldom)).value == pytest.approx(0.051)


def test_unsent_operations_count_against_no_partition() -> None:
    assert judge(SERVED, (8, 1, refused(3, 3.5))).verdict is Verdict.PASS


def test_a_refusal_between_two_ops_of_a_slow_client_leaves_no_outage_open_at_the_end() -> None:
    pinned_to_a_follower = [*steady(0, 0.1), *refused(9.6, 9.7)]
    found = judge(SERVED, (1, 1, steady(0, 10, every=0.5)), (2, 1, pinned_to_a_follower))
    assert found.verdict is Verdict.PASS

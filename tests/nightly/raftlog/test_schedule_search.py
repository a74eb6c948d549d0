"""A long search of fault schedules breaks Raft only if it has a planted bug."""

from __future__ import annotations

import pytest
from tests.ci.raftlog.test_schedule_search import search

from raftlog.core.log import RaftLog
from raftlog.sim.invariants import Violation


@pytest.mark.slow
def test_a_planted_bug_is_found_and_shrunk_to_a_few_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RaftLog, "is_up_to_date", lambda self, index, term: True)
    with pytest.raises(Violation) as raised:
        search(1000)
    steps = [line for line in raised.value.__notes__ if "wait_s=" in line]
    assert 1 <= len(steps) <= 4, steps


@pytest.mark.slow
def test_none_of_many_schedules_breaks_raft() -> None:
    search(1000)

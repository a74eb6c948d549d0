"""The consumer group checker finds violations, both in histories and on a deliberately broken coordinator."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Mapping
from pathlib import Path

import numpy as np
import pytest
from in_process_log import load_one_node

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.base.units import NS_PER_S
from outlast._internal.results.checkers.base import Finding, Verdict
from outlast._internal.results.history.history import FinalRead, History
from outlast._internal.results.history.sketch import sketch
from outlast._internal.systems.kafka.group_client import KafkaMember
from outlast._internal.systems.kafka.group_reads import GroupReads
from raftlog.groups.events import Heartbeat, Reply
from raftlog.groups.rebalance import Rebalance
from raftlog.store import consumer_groups
from raftlog.store.consumer_groups import Committed, ConsumerGroups


def judge(text: str) -> Finding:
    return GroupReads().check(History(sketch(text)), deadline_ns(10))


def test_messages_are_read_exactly_once_across_a_rebalance() -> None:
    found = judge(
        """
        0 does take [0, 0, 2, [1, 2], 1]
        1 does take [1, 0, 1, [9], 1]
        0 maybe take [0, 2, 3, [3], 1]     # committed or not
        1 does take [0, 3, 4, [4], 2]
        0 fails take [0, 3, 4, [4], 1]     # an old owner, refused
        """
    )
    assert found.verdict is Verdict.PASS, found.summary
    assert (
        found.summary == "each message was read exactly once (4 messages, 2 consumers, 2 group generations)"
    )


@pytest.mark.parametrize(
    ("anomalies", "text"),
    [
        ({"twice": 1}, "0 invoke take\n1 does take [0,0,1,[1],2]\n0 ok take [0,0,1,[1],1]"),
        ({"back": 1}, "0 does take [0,0,2,[1,2],1]\n1 does take [0,1,3,[],2]"),
        ({"skipped": 1}, "0 does take [0,0,1,[1],1]\n1 does take [0,2,3,[3],2]"),
        ({"two-owners": 1}, "0 does take [0,0,1,[1],1]\n1 does take [0,1,2,[2],1]"),
    ],
)
def test_each_anomaly_is_named(anomalies: Mapping[str, int], text: str) -> None:
    found = judge(text)
    assert found.verdict is Verdict.FAIL
    assert dict(found.anomalies) == anomalies


def test_a_group_that_read_nothing_is_invalid() -> None:
    assert judge("0 fails take\n1 does take").verdict is Verdict.INVALID


def load(folder: Path) -> Finding:
    """Run a group of three on a one-node cluster, and return the checker's result."""
    params, stop_ns = {"members": 3, "partitions": 6}, now_ns() + 4 * NS_PER_S
    history = load_one_node(
        folder, "log-group", lambda _: False, stop_ns=stop_ns, params=params, pause_s=0.01
    )
    return GroupReads().check(history, deadline_ns(10))


def forget_members(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make every hundredth heartbeat find its member gone, so that partitions are reassigned."""
    heartbeat: Callable[[Rebalance, Heartbeat, float], Reply] = Rebalance._heartbeat
    count = itertools.count(1)

    def forgetful(self: Rebalance, beat: Heartbeat, now: float) -> Reply:
        if not beat.commits and next(count) % 100 == 0:
            self._seats.pop(beat.member, None)
            self._changed(now)
        return heartbeat(self, beat, now)

    monkeypatch.setattr(Rebalance, "_heartbeat", forgetful)


def test_a_group_that_rebalances_constantly_passes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    forget_members(monkeypatch)
    found = load(tmp_path)
    assert found.verdict is Verdict.PASS, found.summary


def test_coordinator_whose_offsets_go_back_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    forget_members(monkeypatch)
    commit = ConsumerGroups._commit

    def late(
        self: ConsumerGroups,
        name: str,
        generation: int,
        member: str,
        offsets: dict[tuple[str, int], Committed],
    ) -> object:
        before = {key: one._replace(offset=max(0, one.offset - 2)) for key, one in offsets.items()}
        return commit(self, name, generation, member, before)

    monkeypatch.setattr(ConsumerGroups, "_commit", late)
    found = load(tmp_path)
    assert found.verdict is Verdict.FAIL
    assert found.anomalies["back"]
    assert found.anomalies["twice"]


def test_coordinator_that_gives_a_partition_to_two_members_is_found(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assign = consumer_groups.assign

    def generous(name: str, generation: int, assignments: dict[str, bytes]) -> bytes:
        return assign(name, generation, dict.fromkeys(assignments, next(iter(assignments.values()))))

    monkeypatch.setattr(consumer_groups, "assign", generous)
    found = load(tmp_path)
    assert found.verdict is Verdict.FAIL
    assert found.anomalies["two-owners"]


@pytest.mark.parametrize(
    ("anomalies", "text"),
    [
        ({"skipped": 1}, "0 does take [0,0,4,[1,3],1]"),
        ({"skipped": 1}, "0 maybe take [0,0,2,[1],1]\n1 does take [0,2,4,[3],2]"),
        ({}, "0 does take [0,0,4,[1,2,3],1]"),
        ({}, "0 maybe take [0,0,2,[1,2],1]\n1 does take [0,2,4,[3],2]"),
        ({}, "0 does take [0,0,1,[1],1]\n0 maybe take [0,1,4,[3],1]"),
    ],
)
def test_a_message_that_a_committed_fetch_omits_is_skipped(anomalies: Mapping[str, int], text: str) -> None:
    # Offset 2 holds no message.
    log = {"log-group@0": np.array([1, 2, 3]), "log-group@0/offsets": np.array([0, 1, 3])}
    history = History(sketch(text), final=FinalRead("n1", 0, 0, 0, log, ()))
    assert dict(GroupReads().check(history, deadline_ns(10)).anomalies) == anomalies


def test_a_fetch_that_omits_messages_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    read = KafkaMember._read

    async def incomplete(self: KafkaMember, partition: int, start: int) -> tuple[list[int], int]:
        values, after = await read(self, partition, start)
        return values[1:], after

    monkeypatch.setattr(KafkaMember, "_read", incomplete)
    assert set(load(tmp_path).anomalies) == {"skipped"}

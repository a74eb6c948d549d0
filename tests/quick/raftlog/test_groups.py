"""Consumer groups on an in-memory log: membership, partition ownership and offset commits."""

from __future__ import annotations

from dataclasses import replace

import pytest
from group_world import NAME, SESSION_S, GroupWorld, Violation, joining, run

from raftlog.groups.events import Heartbeat, Leave, Reply, Sync
from raftlog.groups.rebalance import Rebalance
from raftlog.store import consumer_groups
from raftlog.store.consumer_groups import Committed, ConsumerGroups


def group_of_two() -> GroupWorld:
    """Return a world in which a and b own a partition each, in generation 1."""
    world = GroupWorld(initial_delay_s=1.0)
    first, second = world.send(joining("a")), world.send(joining("b"))
    world.pass_time(1.0)
    assert [member for member, _, _ in world.answers[first].members] == ["a", "b"]
    assert (world.answers[second].leader, world.answers[second].members) == ("a", ())
    waits = world.send(Sync("b", None, 1, {}))
    assert waits not in world.answers
    assert world.ask(Sync("a", None, 1, {"a": b"0", "b": b"1"})).assignment == b"0"
    assert world.answers[waits].assignment == b"1"
    return world


def test_members_that_start_together_join_in_one_rebalance() -> None:
    world = group_of_two()
    assert world.ask(Heartbeat("b", None, 1)) == Reply()


def test_silent_member_loses_its_partitions_after_its_session() -> None:
    world = group_of_two()
    world.pass_time(SESSION_S / 2)
    world.ask(Heartbeat("b", None, 1))
    world.pass_time(SESSION_S / 2)
    assert world.ask(Heartbeat("b", None, 1)).error == "REBALANCE_IN_PROGRESS"
    reply = world.ask(joining("", "b"))
    assert (reply.generation, reply.leader, len(reply.members)) == (2, "b", 1)
    assert world.ask(Heartbeat("a", None, 1)).error == "UNKNOWN_MEMBER_ID"


def test_a_group_survives_a_leader_change_without_a_rebalance() -> None:
    world = group_of_two()
    world.fail_over()
    assert world.ask(Heartbeat("a", None, 1)) == Reply()
    assert world.ask(Sync("b", None, 1, {})).assignment == b"1"
    assert world.answers[world.commit("b", 1, {1: 7})] == Reply()


def test_rebalance_survives_a_leader_that_died_in_it() -> None:
    world = GroupWorld()
    assert world.ask(joining("a")).generation == 1
    world.fail_over()
    assert world.ask(Sync("a", None, 1, {"a": b"0"})).assignment == b"0"


def test_the_same_generation_cannot_be_started_twice() -> None:
    world = GroupWorld(at_once=False)
    world.send(joining("a"))
    ((command, _),) = world.log
    assert world.state.apply(command).error == ""
    assert world.state.apply(command).error == "ILLEGAL_GENERATION"


def test_static_member_that_starts_again_keeps_its_partitions_and_fences_its_old_self() -> None:
    world = GroupWorld()
    world.ask(joining("a1", instance="a"))
    world.ask(Sync("a1", "a", 1, {"a1": b"0"}))
    again = world.ask(joining("a2", instance="a"))
    assert (again.error, again.generation, again.member, again.members) == ("", 1, "a2", ())
    assert world.ask(Sync("a2", "a", 1, {})).assignment == b"0"
    assert world.ask(Heartbeat("a1", "a", 1)).error == "FENCED_INSTANCE_ID"
    world.fail_over()
    assert world.ask(Heartbeat("a2", "a", 1)) == Reply()
    assert world.ask(Leave("", "a")) == Reply()


def test_a_consumer_that_never_rejoins_with_its_id_is_not_a_member() -> None:
    world = GroupWorld()
    assert world.ask(replace(joining("a"), comes_again=True)) == Reply("MEMBER_ID_REQUIRED", member="a")
    assert world.coordinator.active[NAME].members == []
    assert world.ask(joining("", "a")).generation == 1


def test_member_that_leaves_does_not_make_the_others_wait() -> None:
    world = group_of_two()
    assert world.ask(Leave("a", None)) == Reply()
    assert world.ask(joining("", "b")).generation == 2


def test_cooperative_members_keep_what_they_own_and_join_again_for_the_rest() -> None:
    """KIP-429: a revoked partition is reassigned in a second rebalance, which its previous owner triggers."""
    world = GroupWorld()
    world.ask(joining("a", says=b"owns 0 1"))
    world.ask(Sync("a", None, 1, {"a": b"01"}))
    second = world.send(joining("b"))
    assert world.ask(Heartbeat("a", None, 1)).error == "REBALANCE_IN_PROGRESS"
    assert world.answers[world.commit("a", 1, {0: 5})] == Reply(), "what was read may still be committed"
    first = world.ask(joining("", "a", says=b"owns 0 1"))
    assert [metadata for _, _, metadata in first.members] == [b"owns 0 1", b""]
    assert world.answers[second].generation == 2
    world.ask(Sync("a", None, 2, {"a": b"0"}))
    again = world.send(joining("", "a", says=b"owns 0"))
    assert world.ask(Heartbeat("b", None, 2)).error == "REBALANCE_IN_PROGRESS"
    world.send(joining("", "b"))
    assert world.answers[again].generation == 3


def test_a_consumer_with_another_assignment_protocol_is_rejected() -> None:
    world = group_of_two()
    other = joining("c")
    other = replace(other, member=replace(other.member, protocols=(("sticky", b""),)))
    assert world.ask(other).error == "INCONSISTENT_GROUP_PROTOCOL"


def test_only_a_member_of_the_current_generation_can_commit_an_offset() -> None:
    world = group_of_two()
    late = consumer_groups.commit(NAME, 1, "a", {("t", 0): Committed(3, -1, "", 0)})
    nobody = consumer_groups.commit(NAME, -1, "", {("t", 0): Committed(3, -1, "", 0)})
    assert world.state.apply(nobody).error == "UNKNOWN_MEMBER_ID"
    world.ask(Leave("b", None))
    world.ask(joining("", "a"))
    assert world.state.apply(late).error == "ILLEGAL_GENERATION"
    assert world.committed() == {}


def test_offsets_of_an_empty_group_expire_after_their_retention() -> None:
    state = ConsumerGroups()
    for topic in ("t", "u"):
        assert not state.apply(
            consumer_groups.commit(NAME, -1, "", {(topic, 0): Committed(1, -1, None, 1_000)})
        ).error
    assert ConsumerGroups(state.state()).state() == state.state()
    assert state.expired(5_999, 5_000) == {}
    state.topic_deleted("u")
    assert state.apply(consumer_groups.expire(6_000, 5_000)).value == 1
    assert state.groups == {}


def test_group_with_members_is_not_deleted() -> None:
    world = group_of_two()
    assert world.state.apply(consumer_groups.delete(NAME)).error == "NON_EMPTY_GROUP"
    world.ask(Leave("a", None))
    world.ask(Leave("b", None))
    assert world.state.apply(consumer_groups.delete(NAME)).error == ""
    assert world.coordinator.active == {}


@pytest.mark.parametrize("seed", range(5))
def test_no_offset_goes_back_and_no_partition_has_two_owners(seed: int) -> None:
    assert run(seed) > 500


def test_a_planted_bug_that_accepts_a_stale_owners_commit_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(consumer_groups, "may_commit", lambda group, generation, member: "")
    monkeypatch.setattr(Rebalance, "_heartbeat", lambda self, beat, now: Reply())
    with pytest.raises(Violation, match="back to"):
        for seed in range(20):
            run(seed)

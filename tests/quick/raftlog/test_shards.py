"""The rules that hold shards together: placement, the catalog of topics, members, and the number of shards."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from raftlog.config import NodeConfig, SnapshotSettings, parse
from raftlog.core.config_change import Change, Op
from raftlog.core.types import Entry, Membership
from raftlog.errors import ConfigError
from raftlog.node.catalog import comes_true
from raftlog.node.data_folder import DataFolder, format_fields
from raftlog.node.members import next_change
from raftlog.node.node import Node
from raftlog.node.peers import Peers
from raftlog.node.shard import Shard
from raftlog.placement import preference, shard_of
from raftlog.store import commands
from raftlog.store.commands import Listing
from raftlog.store.state_machine import StateMachine
from raftlog.store.versions import NEWEST, ClusterVersion
from raftlog.testing.local_cluster import free_ports


def config(folder: Path, **settings: Any) -> NodeConfig:
    peer = {"id": 1, "kafka": "127.0.0.1:1", "peer": "127.0.0.1:2", "admin": "127.0.0.1:3"}
    return parse({"cluster": "c", "node_id": 1, "data_dir": folder, "peers": [peer], **settings}, "f")


def error_of(machine: StateMachine, command: bytes) -> str:
    return machine.apply(Entry(1, 1, command)).error


def test_a_partitions_shard_never_changes() -> None:
    assert [shard_of(b"123456789", number, 7) for number in range(3)] == [5, 6, 0]  # CRC-32 0xCBF43926


@pytest.mark.parametrize("controller", [2, 5, 9, 11])
def test_leaders_are_spread_evenly_also_without_any_one_node(controller: int) -> None:
    voters = [2, 5, 9, 11]
    orders = [preference(shard, voters, controller) for shard in range(12)]
    assert orders[0][0] == controller
    for dead in (None, *voters):
        led = Counter(next(node for node in order if node != dead) for order in orders)
        assert set(led.values()) == {4 if dead else 3}


def test_shard_takes_a_change_of_the_catalog_only_at_the_version_it_was_made_for(tmp_path: Path) -> None:
    machine = StateMachine(tmp_path, shard=1, shards=3)
    create = commands.follow_catalog(0, 1, {"t": Listing("t", 6, {"retention.ms": 5})})
    assert not error_of(machine, create)
    assert [shard_of(b"t", number, 3) for _, number, _ in machine.each()] == [1, 1]
    again = {"t": Listing("t~2", 9, {})}
    assert not error_of(machine, commands.follow_catalog(1, 3, again))
    assert machine.garbage == [tmp_path / "t"]
    restored = StateMachine(tmp_path, shard=1, shards=3)
    restored.restore(machine.state())
    for one in (machine, restored):
        assert error_of(one, create)
        assert (one.catalog(), one.catalog_version) == (again, 3)


def test_topic_is_not_made_again_while_a_shard_may_still_have_the_deleted_one(tmp_path: Path) -> None:
    before = StateMachine(tmp_path, shards=3)
    assert not error_of(before, commands.create_sharded_topic(b"t", 3, {}, settled=0))
    assert not error_of(before, commands.delete_topic(b"t"))
    machine = StateMachine(tmp_path, shards=3)
    machine.restore(before.state())
    assert "not finished removing" in error_of(machine, commands.create_sharded_topic(b"t", 3, {}, settled=1))
    assert not error_of(machine, commands.create_sharded_topic(b"t", 3, {}, settled=2))


def test_shard_follows_the_members_of_shard_0_one_step_at_a_time() -> None:
    have = Membership((1, 2), stores=((1, "a"), (2, "b")))
    assert next_change(have, have) is None
    assert next_change(Membership((1, 2), founding=True), have) is None
    assert next_change(have, Membership()) is None
    assert next_change(have, Membership((1, 2), stores=((1, "a"), (2, "new")))) == Change(Op.REMOVE, 2)
    assert next_change(have, Membership((1, 3), stores=((1, "a"), (3, "c")))) == Change(Op.ADD_VOTER, 3, "c")
    assert next_change(have, Membership((1,), learners=(2,), stores=have.stores)) == Change(
        Op.ADD_LEARNER, 2, "b"
    )


@pytest.mark.parametrize(("made", "now"), [(1, 4), (4, 1), (4, 5)])
def test_another_number_of_shards_is_refused_by_the_folder_and_by_peers(
    tmp_path: Path, made: int, now: int
) -> None:
    DataFolder(config(tmp_path, shards=made)).close()
    with pytest.raises(
        ConfigError, match=f"created with shards = {made}, but the config file sets shards = {now}"
    ):
        DataFolder(config(tmp_path, shards=now))
    own, other = (
        {"cluster": "c", "node": node, "store": "s", **format_fields(config(tmp_path, shards=shards))}
        for node, shards in ((1, made), (2, now))
    )
    assert f"node 2 has shards = {now}, but node 1 has {made}" in Peers(
        own, None, ClusterVersion(1, 1, print, NEWEST)
    ).greet(other)


def test_bucket_is_refused_with_shards(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="object_store requires shards = 1"):
        config(tmp_path, shards=2, object_store={"backend": "s3", "s3_bucket": "b"})


@asynccontextmanager
async def leader_of_three(tmp_path: Path) -> AsyncIterator[Shard]:
    """Yield the leader of three nodes. Their clocks advance only when the test calls ``tick()``."""
    addresses = (f"127.0.0.1:{port}" for port in free_ports(9))
    peers = [
        {"id": number, "kafka": next(addresses), "peer": next(addresses), "admin": next(addresses)}
        for number in (1, 2, 3)
    ]
    settings = {"peers": peers, "timing": {"tick_ms": 10_000}}
    nodes = [
        Node(config(tmp_path / str(number), node_id=number, **settings), unsafe_no_sync=True)
        for number in (1, 2, 3)
    ]
    for node in nodes:
        await node.start()
    try:
        assert await comes_true(
            lambda: all(link.connected for node in nodes for link in node.peers.links.values()), 20
        )
        shard = nodes[0].controller
        shard.core.campaign()
        shard.ready_loop.drive()
        assert await comes_true(lambda: all(one.match > 1 for one in shard.core.progress().values()), 20)
        nodes[2].controller.halt()  # Node 3 lags from here on.
        assert not (await shard.ready_loop.commit(commands.kv_set(b"k", b"v"))).error
        yield shard
    finally:
        for node in nodes:
            node.controller.step_aside = lambda: False
            await node.stop()


def tick_until_the_quorum_check(leader: Shard) -> None:
    for _ in range(100):
        leader.tick()
        if not leader.core.progress()[2].active:
            return
    pytest.fail("the leader did not check its quorum in 100 ticks")


async def test_a_leader_keeps_entries_for_a_lagging_follower_until_it_falls_silent(tmp_path: Path) -> None:
    async with leader_of_three(tmp_path) as leader:
        await leader.snapshotter.cover_applied()
        needed = leader.core.progress()[3].match + 1
        tick_until_the_quorum_check(leader)
        assert await comes_true(lambda: leader.core.progress()[2].active, 20)
        assert leader.core.first_index <= needed
        tick_until_the_quorum_check(leader)
        assert await comes_true(lambda: leader.core.first_index > needed, 20)


async def test_a_leader_steps_aside_right_after_a_quorum_check(tmp_path: Path) -> None:
    async with leader_of_three(tmp_path) as leader:
        tick_until_the_quorum_check(leader)
        assert leader.step_aside()
        assert await comes_true(lambda: leader.core.leader == 2, 20)


async def test_a_snapshot_that_a_follower_needs_is_taken_with_snapshots_disabled(tmp_path: Path) -> None:
    async with leader_of_three(tmp_path) as leader:
        leader.snapshotter._settings = SnapshotSettings(enabled=False)
        leader.core._raft.snapshot_wanted = True
        leader.tick()
        assert await comes_true(lambda: leader.snapshotter.taken == 1, 10)


def test_deleted_topics_are_remembered_when_a_snapshot_is_installed(tmp_path: Path) -> None:
    machine = StateMachine(tmp_path, shards=3)
    assert not error_of(machine, commands.create_sharded_topic(b"t", 3, {}, settled=0))
    assert not error_of(machine, commands.delete_topic(b"t"))
    machine.become(machine.successor(machine.state()))
    assert b"t" in machine.deleted

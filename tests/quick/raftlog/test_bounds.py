"""What a node holds for its clients and how many files it opens are bounded; peers that are too old are refused."""

from __future__ import annotations

import resource
from dataclasses import dataclass

import pytest

from raftlog.config import KafkaSettings
from raftlog.kafka.backpressure import SMALL_BYTES, Backpressure
from raftlog.node.peers import Peers
from raftlog.store.open_files import RESERVED, file_budget
from raftlog.store.versions import NEWEST, ClusterVersion


@dataclass(eq=False)
class Counted:
    host: str
    unread: int = 0
    arriving: int = 0
    is_aborted: bool = False

    def abort(self) -> None:
        self.is_aborted = True


def test_clients_are_dropped_when_unread_responses_far_exceed_the_total_limit() -> None:
    held, clients = Backpressure(KafkaSettings()), [Counted("a") for _ in range(70)]
    for client in clients:
        held.note_unread(client, 8 << 20)
    assert [client.is_aborted for client in clients] == [True] * 6 + [False] * 64
    assert (held.unread, held.is_full) == (512 << 20, True)


def test_connections_are_limited_per_client_and_in_total() -> None:
    held = Backpressure(KafkaSettings(connections_max=3, connections_per_client_max=2))

    def may_stay(client: Counted) -> bool:
        if not (stays := held.connected(client)):
            held.disconnected(client)
        return stays

    assert [may_stay(Counted(host)) for host in "aaabc"] == [True, True, False, True, False]


@pytest.mark.parametrize(
    ("bound", "admitted"),
    [
        ("per_connection_max", [False, True, True]),
        ("per_client_max", [False, False, True]),
        ("max", [False] * 3),
    ],
)
def test_unread_responses_block_only_the_clients_within_the_exceeded_limit(
    bound: str, admitted: list[bool]
) -> None:
    held = Backpressure(KafkaSettings.model_validate({f"unread_bytes_{bound}": 10}))
    clients = Counted("a"), Counted("a"), Counted("b")
    for client, size in zip(clients, (11, 1, 1), strict=True):
        held.connected(client)
        held.note_unread(client, size)
    assert list(map(held.admits, clients)) == admitted
    assert held.admits(Counted("a")), "one that reads never waits"
    held.disconnected(clients[0])
    assert all(map(held.admits, clients))


def test_large_requests_take_turns_and_small_ones_pass() -> None:
    held = Backpressure(KafkaSettings(arriving_bytes_max=SMALL_BYTES))
    first, second = Counted("a"), Counted("b")
    assert held.lets_arrive(first, 2 * SMALL_BYTES), "alone it may pass the bound"
    assert not held.lets_arrive(second, 2 * SMALL_BYTES)
    assert held.lets_arrive(second, SMALL_BYTES)
    held.arrived(first)
    assert held.lets_arrive(second, 2 * SMALL_BYTES)


def test_the_limit_of_open_files_is_raised_and_leaves_room_for_clients() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard // 2, hard))
    try:
        assert file_budget(hard - RESERVED - 50) == 50
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (hard, hard)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def test_an_older_peer_is_accepted_until_store_ids_are_recorded() -> None:
    earlier = {"cluster": "c", "node": 2, "store": "two", "format": 1}
    peers = Peers(
        {**earlier, "node": 1, "store": "one", "names_stores": True},
        None,
        ClusterVersion(1, 1, print, NEWEST),
    )
    assert not peers.greet(earlier)
    peers.members = {2: "two"}
    assert "upgrade it" in peers.greet(earlier)
    assert not peers.greet({**earlier, "names_stores": True})
    assert "uses format 2" in peers.greet({**earlier, "names_stores": True, "format": 2})

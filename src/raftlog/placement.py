"""Deterministic rules for which shard holds a partition, and which node should lead a shard."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final
from zlib import crc32

CONTROLLER: Final = 0
"""The shard that also holds the topic catalog, consumer groups, registers and the membership."""


def shard_of(topic: bytes, partition: int, shards: int) -> int:
    """Return a partition's shard. A topic's partitions are assigned round-robin, starting at a hash of its name.

    Existing data directories depend on this rule, so it must never change.
    """
    return (crc32(topic) + partition) % shards


def preference(shard: int, voters: Iterable[int], controller: int) -> list[int]:
    """Return the voters in their order of preference as the leader of a shard.

    The shards' preferred leaders are assigned round-robin, starting with the current leader of shard 0. Shards with
    the same preferred leader rotate through the other voters for their second choice. If a node fails, its shards
    therefore move to different nodes.

    Args:
        controller: The voter that leads shard 0.
    """
    order = sorted(voters)
    place = order.index(controller)
    order[0], order[place] = order[place], order[0]
    turn, first = divmod(shard, len(order))
    others = order[first + 1 :] + order[:first]
    skip = turn % len(others) if others else 0
    return [order[first], *others[skip:], *others[:skip]]

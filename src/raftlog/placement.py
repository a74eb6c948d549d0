"""Which shard holds a partition, and which node should lead a shard. Pure rules that all nodes compute alike."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final
from zlib import crc32

CONTROLLER: Final = 0
"""The shard that also decides on topics, consumer groups, registers and members."""


def shard_of(topic: bytes, partition: int, shards: int) -> int:
    """Return a partition's shard: a topic's partitions go round the shards, from one that its name decides.

    Data folders depend on this rule, so it can never change.
    """
    return (crc32(topic) + partition) % shards


def preference(shard: int, voters: Iterable[int], controller: int) -> list[int]:
    """Return the voters in the order in which they should lead a shard. controller: the voter that leads shard 0.

    First choices go round the voters, beginning with the controller, wherever that was elected. Shards with the same
    first choice differ in their second, so that a dead node's shards are spread too.
    """
    order = sorted(voters)
    place = order.index(controller)
    order[0], order[place] = order[place], order[0]
    turn, first = divmod(shard, len(order))
    others = order[first + 1 :] + order[:first]
    skip = turn % len(others) if others else 0
    return [order[first], *others[skip:], *others[:skip]]

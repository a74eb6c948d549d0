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

    First choices are assigned to the voters round-robin, starting with the controller, whichever node that
    is. Among shards with the same first choice, the second choice rotates through the other voters, so that
    a failed node's shards are spread out too.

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

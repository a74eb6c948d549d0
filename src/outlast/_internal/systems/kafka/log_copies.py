"""Encodes the values of the message copies that the ``log-transactions`` workload writes.

Both the workload's client and its checker use this module.
"""

from __future__ import annotations


def copy_of(number: int, partition: int, partitions: int) -> int:
    """Return the value of a message's copy, which encodes the message's number and its partition."""
    return number * partitions + partition


def original_of(copy: int, partitions: int) -> tuple[int, int]:
    """Return the number and the partition of the message that was copied."""
    return divmod(copy, partitions)
